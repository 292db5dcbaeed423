"""Regular expressions match whole texts: in Python `$` accepts a trailing newline, and `match` reads only a prefix."""

import ast
from collections.abc import Iterator

import pytest

from tests.support.sources import PACKAGES, ROOT, nodes_of, sources


def violations(nodes: list[ast.AST]) -> Iterator[tuple[int, str]]:
    """Yield (line, violation) for each call that can match only a part of a text."""
    for node in nodes:
        if isinstance(node, ast.ImportFrom) and node.module == "re":
            yield node.lineno, "import re as a module, so that its calls can be checked"
        if not isinstance(node, ast.Call) or not isinstance(node.func, ast.Attribute):
            continue
        of_re = isinstance(node.func.value, ast.Name) and node.func.value.id == "re"
        if node.func.attr == "match":
            yield node.lineno, "use fullmatch, or search where a part is wanted"
        elif of_re and node.args and _ends_in_dollar(node.args[0]) and "MULTILINE" not in ast.unparse(node):
            yield node.lineno, r"use fullmatch without $, or \Z"


def _ends_in_dollar(pattern: ast.expr) -> bool:
    if isinstance(pattern, ast.JoinedStr):
        pattern = pattern.values[-1]
    text = pattern.value if isinstance(pattern, ast.Constant) else None
    if isinstance(text, bytes):
        text = text.decode("latin-1")
    return isinstance(text, str) and text.endswith("$") and not text.endswith("\\$")


def test_every_regular_expression_matches_the_whole_text() -> None:
    build_hook = "hatch_build.py", nodes_of((ROOT / "hatch_build.py").read_text("utf-8"))
    found = [
        f"{name}:{line}: {violation}"
        for name, nodes in [*sources(*PACKAGES, "tests"), build_hook]
        for line, violation in violations(nodes)
    ]
    assert found == []


@pytest.mark.parametrize(
    "code",
    [
        're.match("a", text)',
        "PATTERN.match(text)",
        'self._pattern.match(text) or "x"',
        're.compile(r"^a$")',
        're.search(rf"{part}a$", text)',
        're.compile(b"a$")',
        "from re import match",
    ],
)
def test_each_match_of_a_part_of_a_text_is_found(code) -> None:
    assert list(violations(nodes_of(code)))


@pytest.mark.parametrize(
    "code", ['re.fullmatch("a", text)', 're.compile("^a$", re.MULTILINE)', r're.compile("a\\$")', "match(text)"]
)
def test_whole_matches_pass(code) -> None:
    assert not list(violations(nodes_of(code)))
