"""A market's state is read through dispatcher.market.queries, and changed by events only."""

import ast

import pytest

from tests.support.sources import PACKAGES, nodes_of, sources

# The package that owns the state.
OWNER = "dispatcher/market/"


def reads_of_state(nodes: list[ast.AST]) -> list[int]:
    """Return the lines that read ``state`` from a market."""
    return [
        node.lineno
        for node in nodes
        if isinstance(node, ast.Attribute) and node.attr == "state" and _is_market(node.value)
    ]


def _is_market(node: ast.expr) -> bool:
    if isinstance(node, ast.Call):
        return _is_market(node.func)
    if isinstance(node, ast.Attribute):
        return node.attr.strip("_") == "market" or _is_class(node.value)
    return isinstance(node, ast.Name) and node.id.strip("_") == "market"


def _is_class(node: ast.expr) -> bool:
    return isinstance(node, ast.Name) and node.id == "Market"


@pytest.mark.parametrize(
    ("code", "lines"),
    [
        ("market.state.jobs", [1]),
        ("self._host.market.state", [1]),
        ("Market.restore(saved).state", [1]),
        ("queries.job(market, name).state", []),
        ("courier.state", []),
    ],
)
def test_reads_of_the_state_are_found(code: str, lines: list[int]) -> None:
    assert reads_of_state(nodes_of(code)) == lines


def test_only_its_own_package_reads_the_state_of_a_market() -> None:
    files = [(name, nodes) for name, nodes in sources(*PACKAGES, "tests") if not name.startswith(OWNER)]
    found = {f"{name}:{line}" for name, nodes in files for line in reads_of_state(nodes)}
    assert found == set(), "use a function of dispatcher.market.queries"


def test_only_orders_and_series_know_the_fields_of_the_first_and_the_last_stop() -> None:
    found = {
        name
        for name, nodes in sources("dispatcher")
        if name.startswith((OWNER, "dispatcher/ledger/", "dispatcher/pricing/"))
        for node in nodes
        if isinstance(node, ast.Attribute) and node.attr.startswith(("pickup", "dropoff"))
        if ast.unparse(node.value).endswith(("spec", "content"))
    }
    # A series keeps an order, from which it places its jobs.
    assert found <= {f"{OWNER}job_model/orders.py", f"{OWNER}series/recurrence.py"}, "use Job.stops or build_visits"
