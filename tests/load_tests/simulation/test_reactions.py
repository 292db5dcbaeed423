"""People react to prices and pay, and a plug-in can make their choices."""

import math
import tomllib
from collections.abc import Callable
from dataclasses import replace
from functools import cache
from typing import Any

import pyarrow as pa
import pytest

from dispatcher import policy as policies
from dispatcher.core.plugins import PluginError
from dispatcher.measures import Window
from load_tests.experiments.design import Variant
from load_tests.experiments.parameters import with_values
from load_tests.experiments.reactions import (
    describe_reactions,
    find_reaction_warnings,
    find_varied_fields,
    list_reactions,
)
from load_tests.simulation.behaviour import settings
from load_tests.simulation.behaviour.protocol import Choice, built_in_behaviour
from load_tests.simulation.behaviour.settings import Behaviour
from load_tests.simulation.replay.outcome import Record
from load_tests.simulation.replay.practices import load_plugins
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import replay_day
from load_tests.traces.errors import TraceError
from load_tests.traces.generated import generate_day
from load_tests.traces.reading import Trace
from tests.support.floors import shift_floor_toml

DAY = generate_day(50, 14, seed=2, all_day=True, hours=(17, 18))
PLAIN = with_values(policies.load("plain"), {"matching.batch_window": "30s", "surge": None})


def times(field: str, factor: float) -> dict[str, Any]:
    rates = ("base", "per_km", "per_minute", "minimum", "waiting_per_minute")
    return {f"{field}.0.{rate}": round(factor * getattr(getattr(PLAIN, field)[0], rate)) for rate in rates}


def replayed(
    changes: dict[str, Any],
    behaviour: str | Behaviour = "reactions",
    plugin: Callable[[Choice], Any] | None = None,
    trace: Trace = DAY,
) -> Record:
    people = settings.load(behaviour) if isinstance(behaviour, str) else behaviour
    plugins = load_plugins(behaviour=plugin)
    return replay_day(
        prepare_scenario(trace, with_values(PLAIN, changes), people, 1, plugins=plugins, window=Window())
    )[0]


def count_hours(record: Record) -> float:
    couriers = record.couriers()
    return sum(couriers[phase].to_numpy().sum() for phase in ("p1_s", "p2_s", "p2w_s", "p3_s")) / 3600


@cache
def usual_hours() -> float:
    return count_hours(replayed({}))


def test_at_ten_times_the_fares_few_clients_order_and_the_others_are_no_failures() -> None:
    service = replayed(times("fares", 10), settings.parse('name = "x"\n[clients.demand]', "")).service()
    assert service["requests"] <= 3
    assert service["not_ordered_share"] == pytest.approx(1 - service["requests"] / 50)
    assert not service["expired_share"]


@pytest.mark.full
def test_a_whole_replay_keeps_the_elasticities_within_the_ranges_that_the_preset_cites() -> None:
    trace = generate_day(1200, 200, seed=2, all_day=True, hours=(17, 19))
    usual = replayed({}, trace=trace)
    dearer = replayed(times("fares", 1.25), trace=trace)
    poorer = replayed(times("pays", 0.7), trace=trace)

    orders = dearer.jobs().num_rows / usual.jobs().num_rows
    assert -0.6 <= math.log(orders) / math.log(1.25) <= -0.4

    hours = count_hours(poorer) / count_hours(usual)
    pay = poorer.couriers()["earned_minor"].to_numpy().sum() / usual.couriers()["earned_minor"].to_numpy().sum()
    assert 0.6 <= math.log(hours) / math.log(pay / hours) <= 1.9


def test_at_a_tenth_of_the_pay_couriers_work_far_less() -> None:
    assert count_hours(replayed(times("pays", 0.1))) < 0.4 * usual_hours()


@pytest.mark.sampled
@pytest.mark.parametrize(
    "changes",
    [
        times("pays", 2),
        tomllib.loads(shift_floor_toml(6000)),
        {
            "floors": [
                {"counts": "COUNTED_WORK_ENGAGED", "settled": "SETTLED_BY_PAY_PERIOD", "rates": [{"per_hour": 12_000}]}
            ],
            "pay_period.length": "604800s",
        },
    ],
    ids=["pay", "online floor", "engaged floor"],
)
def test_more_pay_or_a_floor_brings_more_hours(changes: dict[str, Any]) -> None:
    assert count_hours(replayed(changes)) > 1.2 * usual_hours()


def test_without_couriers_the_announced_wait_deters_clients() -> None:
    def nobody_works(choice: Choice) -> float:
        return 0.0 if choice.kind == "work" else built_in_behaviour(choice)

    assert replayed({}, plugin=nobody_works).not_ordered > 3


def test_clients_compare_with_the_recorded_fare_or_with_the_tariff_of_the_behaviour() -> None:
    column = DAY.requests.schema.get_field_index("recorded_fare_minor")
    fares = pa.array([20_000, None] * 25, pa.int64())
    dear = replace(DAY, requests=DAY.requests.set_column(column, "recorded_fare_minor", fares))
    text = 'name = "x"\n[clients.demand]\n[usual]\nfare = {base = 50000}'
    assert replayed(times("fares", 5), trace=dear).not_ordered <= 2
    assert replayed(times("fares", 5), settings.parse(text, "")).not_ordered == 0


def test_usual_fares_in_another_currency_are_refused_with_advice() -> None:
    euros = settings.parse('name = "x"\n[clients.demand]\n[usual]\ncurrency = "EUR"\nfare = {}\npay = {}', "")
    with pytest.raises(TraceError, match=r"baseline fares are in EUR.*set \[usual\]"):
        replayed({}, euros)


@pytest.mark.sampled
@pytest.mark.parametrize("behaviour", ["lively", "lively+reactions"])
def test_a_plug_in_that_calls_the_built_in_behaviour_gives_the_same_log(behaviour: str) -> None:
    asked = set()

    def same(choice: Choice) -> float:
        asked.add(choice.kind)
        return built_in_behaviour(choice)

    scarce = replace(DAY, shifts=DAY.shifts.slice(0, 5))
    without = replayed({}, behaviour, trace=scarce)
    assert without.states["cancelled"]
    assert replayed({}, behaviour, same, scarce).sha256 == without.sha256
    assert asked == {"accept", "work", "order", "cancel"}


def test_a_plug_in_decides_when_clients_cancel_and_couriers_log_off() -> None:
    def own(choice: Choice) -> float:
        if choice.kind == "work":
            return choice.hours < 0.5
        return choice.waited_s >= 70 if choice.kind == "cancel" else choice.kind == "order"

    record = replayed({}, "fixed", own)
    assert count_hours(record) == pytest.approx(14 * 0.5)
    assert {(job["end_time"] - job["request_time"]).total_seconds() for job in record.jobs().to_pylist()} == {70}


@pytest.mark.parametrize("result", [1.5, -0.1, float("nan"), None, "yes"])
def test_a_result_that_is_no_probability_names_the_plug_in_and_the_choice(result: object) -> None:
    def wrong(choice: Choice) -> object:
        return result if choice.kind == "order" else 1.0

    with pytest.raises(PluginError, match=r'behaviour wrong .* "order" of request 0: return a probability'):
        replayed({}, "fixed", wrong)


def test_presets_that_are_joined_keep_the_models_of_both() -> None:
    taxi = settings.load("taxi")
    both = settings.load("taxi+reactions")
    assert (both.name, both.couriers.shifts) == ("taxi+reactions", taxi.couriers.shifts)
    assert (list_reactions(taxi, []), list_reactions(both, [])) == (["cancel"], ["order", "cancel", "work"])


@pytest.mark.parametrize(
    ("changes", "behaviour", "warning"),
    [
        (times("fares", 2), "lively", "but clients order at any price, so"),
        (tomllib.loads(shift_floor_toml(1)), "lively", "but couriers work the same hours at any pay, so"),
        (times("fares", 2), "lively+reactions", None),
        ({"matching.batch_window": "5s"}, "lively", None),
    ],
)
def test_a_comparison_warns_if_nobody_reacts_to_what_varies(changes, behaviour, warning) -> None:
    variants = [Variant("a", PLAIN), Variant("b", with_values(PLAIN, changes))]
    found = find_reaction_warnings(settings.load(behaviour), variants, find_varied_fields(variants))
    assert [warning in text for text in found] == [True] if warning else not found


@pytest.mark.parametrize(("own", "where"), [("a", " under b, c"), ("bc", " under a"), ("", ""), ("abc", None)])
def test_a_behaviour_plug_in_silences_the_warning_only_for_its_own_variant(own: str, where: str | None) -> None:
    plugins = {label: load_plugins(behaviour=built_in_behaviour if label in own else None) for label in "abc"}
    variants = [Variant(label, PLAIN, plugins[label]) for label in "abc"]
    lively = settings.load("lively")
    found = find_reaction_warnings(lively, variants, ["fares"])
    text = describe_reactions(lively, variants)
    if where is None:
        assert (found, "do not depend" in text) == ([], False)
    else:
        assert f"clients order at any price{where}, so" in found[0]
        assert f"do not depend on prices and pay{where}:" in text


def test_a_plugin_sees_the_time_completed_jobs_and_utilisation() -> None:
    seen: list[Choice] = []

    def observe(choice: Choice) -> float:
        seen.append(choice)
        return built_in_behaviour(choice)

    jobs = replayed({}, "fixed", observe).jobs().to_pylist()
    trips = [
        (job["courier_id"], job["assign_time"].timestamp(), job["end_time"].timestamp())
        for job in jobs
        if job["state"] == "completed"
    ]

    decisions = [choice for choice in seen if choice.kind == "work" or choice.kind == "accept"]
    assert {choice.kind for choice in decisions if choice.completed_jobs} == {"work", "accept"}
    for choice in decisions:
        ends_s = [end_s for courier_id, _, end_s in trips if courier_id == f"courier-{choice.courier}"]
        assert choice.completed_jobs == sum(end_s <= choice.time_s for end_s in ends_s)
        if choice.kind == "work" and choice.is_working:
            busy_count = sum(start_s < choice.time_s < end_s for _, start_s, end_s in trips)
            assert choice.fleet_utilisation == pytest.approx(busy_count / 14)
