"""A policy file is either read completely or refused with the field and the error."""

from contextlib import suppress
from datetime import date, time
from operator import attrgetter
from typing import Any

import pytest
import tomli_w
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import PolicyError
from dispatcher.market import queries
from gig.v1 import pb
from tests.support.fuzz.contract import paths_of
from tests.support.kit import MarketHarness


@pytest.mark.parametrize("name", policy.preset_names())
def test_every_preset_is_a_valid_policy(name: str) -> None:
    assert policy.load(name).name == name


@pytest.mark.parametrize(
    ("change", "message"),
    [
        (('batch_window = "2s"', 'batch_window = "0s"'), "matching.batch_window"),
        (('batch_window = "2s"', "batch_window = 2"), "batch_window"),
        (("max_reach", "max_reech"), "matching.max_reech: is not a field of MatchingPolicy; did you mean max_reach?"),
        (('currency_code = "USD"', 'currency_code = "dollars"'), "currency_code"),
        (('currency_code = "USD"', 'currency_code = "ZZZ"'), "currency_code: ZZZ is not an ISO 4217 currency code"),
        (("speeds_mps = [5.5]", "speeds_mps = [5.5, 6.0]"), "speeds_mps"),
        (("[matching]", "[matching"), "plain.toml"),
        (("tax_basis_points = 887", f"tax_basis_points = {'9' * 5000}"), "plain.toml"),
        *(
            (("pickup_time = 1.0", f"pickup_time = {value}"), "matching.weights.pickup_time: must be a finite number")
            for value in ("nan", "inf", "-inf", "1e999", '"NaN"', '"-Infinity"', '"1e999"', "9" * 400)
        ),
    ],
)
def test_an_invalid_value_is_refused_with_its_field(tmp_path, change, message) -> None:
    from importlib import resources

    text = resources.files("dispatcher.policy").joinpath("presets", "plain.toml").read_text("utf-8")
    path = tmp_path / "plain.toml"
    path.write_text(text.replace(*change), "utf-8")
    with pytest.raises(PolicyError) as refused:
        policy.load(str(path))
    assert message in str(refused.value)


def test_a_market_keeps_a_currency_that_no_file_can_choose() -> None:
    """Logs of older versions contain any three letters, and a market's currency never changes."""
    chosen = policy.load("plain")
    chosen.currency_code = "ZZZ"
    harness = MarketHarness(chosen)
    chosen.offers.time_to_answer.seconds += 1
    harness.do(Command(pb.SetPolicyRequest(policy=policy.validate_policy(chosen), operator_id="op")))
    assert queries.policy(harness.market).offers == chosen.offers


def test_each_list_of_rows_has_a_key_or_allows_equal_rows() -> None:
    lists = {
        ".".join(field.name for field in path.fields[: depth + 1])
        for path in paths_of(pb.Policy.DESCRIPTOR)
        for depth, field in enumerate(path.fields[:-1])
        if field.is_repeated
    }
    converted = {"fares.zone_prices", "pays.zone_prices"}
    assert lists == {
        *policy.ROW_KEYS,
        *converted,
        "sources",
        "surge.emergency_caps",
        "floors",
        "floors.rates",
        "floor.per_job",
    }


@pytest.mark.parametrize("name", policy.ROW_KEYS)
def test_two_rows_of_a_list_never_have_the_same_key(name: str) -> None:
    outer, _, inner = name.rpartition(".")
    top = outer if outer in policy.ROW_KEYS else name
    chosen = max(map(policy.load, policy.preset_names()), key=lambda preset: len(attrgetter(top)(preset)))
    rows = attrgetter(top)(chosen)
    if top != name:
        name = rf"{outer}\[0\].{inner}"
        rows = getattr(rows[0], inner)
    if not rows:
        rows.add()
    rows.add().CopyFrom(rows[0])
    with pytest.raises(PolicyError, match=rf"{name}\[{len(rows) - 1}\]: must not have the same"):
        policy.validate_policy(chosen)


def test_a_rate_cannot_end_before_it_begins() -> None:
    chosen = policy.load("city")
    chosen.floors[0].rates.add(per_hour=1, first_day="2026-02-01", last_day="2026-01-31")
    with pytest.raises(PolicyError, match=r"rates\[1\].last_day: must not be before"):
        policy.validate_policy(chosen)


WEIRD = st.sampled_from(
    [
        date(1979, 5, 27),
        time(1, 2),
        float("nan"),
        float("inf"),
        -1,
        2**63 - 1,
        10**30,
        True,
        "x",
        "\0",
        "9" * 50 + "s",
        "nans",
        "-1s",
        "1e5s",
        "0.0000000001s",
        [1],
        [[1]],
        {"a": 1},
    ]
)


@given(path=st.sampled_from(list(paths_of(pb.Policy.DESCRIPTOR))), value=WEIRD)
def test_a_policy_file_with_any_value_is_read_or_refused(path, value) -> None:
    document: dict[str, Any] = {"extends": "plain"}
    table = document
    for field in path.fields[:-1]:
        inner: dict[str, Any] = {}
        table[field.name] = [inner] if field.is_repeated else inner
        table = inner
    table[path.last.name] = [value] if path.last.is_repeated else value
    with suppress(PolicyError):  # anything else that is raised is a failure
        policy.parse(tomli_w.dumps(document), "a file")


def test_the_error_for_an_unknown_policy_lists_the_presets() -> None:
    with pytest.raises(PolicyError, match="plain"):
        policy.load("no-such-policy")


def test_jobs_per_courier_is_at_least_jobs_per_offer() -> None:
    chosen = policy.load("shared")
    chosen.matching.sharing.jobs_per_courier = 1
    with pytest.raises(PolicyError, match="jobs_per_courier: must not be below jobs_per_offer"):
        policy.validate_policy(chosen)


def test_one_pickup_allows_no_offers_under_way() -> None:
    under_way = policy.load("mdrp")
    under_way.matching.sharing.under_way = True
    with pytest.raises(PolicyError, match="under_way: must be false if one_pickup is true"):
        policy.validate_policy(under_way)


def test_a_straight_line_needs_one_speed_or_24() -> None:
    chosen = policy.load("plain")
    chosen.travel.straight_line.speeds_mps.append(6.0)
    with pytest.raises(PolicyError, match=r"travel\.straight_line\.speeds_mps"):
        policy.validate_policy(chosen)


def test_a_file_that_extends_a_preset_only_needs_the_differences() -> None:
    text = (
        'extends = "plain"\nname = "mine"\n[offers]\ntime_to_answer = "45s"\n[[cancellations]]\nfee_minor_units = 7\n'
    )
    mine = policy.parse(text, "mine")
    plain = policy.load("plain")
    assert mine.offers.time_to_answer.seconds == 45
    assert mine.offers.reoffer_after == plain.offers.reoffer_after
    assert [row.fee_minor_units for row in mine.cancellations] == [7]
    assert mine.matching == plain.matching
    with pytest.raises(PolicyError, match=r"presets are .*plain"):
        policy.parse('extends = "plainer"\n', "mine")


@pytest.mark.parametrize("path", ["matching.widest_reach", "matching.sharing.pickup_spread", "travel.learned"])
def test_a_file_with_a_removed_parameter_is_refused_with_advice(path: str) -> None:
    with pytest.raises(PolicyError, match="no longer exists: delete it") as refused:
        policy.parse(f'extends = "plain"\n{path} = 1', "mine")
    assert [field for field, _ in refused.value.violations] == [path]


def test_a_file_that_bundles_by_the_flow_loads_with_the_route_search() -> None:
    text = 'extends = "plain"\n[matching.sharing]\njobs_per_offer = 2\njobs_per_courier = 2'
    assert policy.parse(text, "mine").matching.solver == pb.SOLVER_ROUTE_SEARCH
