"""Plugins see courier profiles in replays only, and the shipped practices do what they say."""

from dataclasses import replace
from pathlib import Path

import polars as pl
import pytest

from dispatcher.core.plugins import Plugin
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.log.files import read_log
from dispatcher.market.rounds.decide import solve_with_plugin
from gig import research
from gig.research import practices
from load_tests.experiments.preparing import parse_variants
from services.audit.event_log import observe_log_file
from services.runtime.settings import Settings
from services.worker.markets import load_market_config
from tests.matching.problems import random_problem


def build_offer(number: int = 0, acceptance_rate: float = 0.7, fare: int = 1500) -> practices.PayProblem:
    courier = practices.CourierProfile(
        number=number, group="A", score=4.5, offers=0, accepted=0, acceptance_rate=acceptance_rate, since_decline_s=1e9
    )
    return practices.PayProblem(
        job_id="job",
        courier=courier,
        nth_job=1,
        vehicle="car",
        fare=fare,
        pay=1000,
        tip=0,
        metres=1,
        seconds=1,
        time_s=0,
    )


def test_the_pay_practices_match_hand_calculations() -> None:
    assert sorted(practices.personalised_pay(build_offer(number)) for number in range(60)) == [900] * 30 + [1000] * 30
    assert practices.pay_by_acceptance(build_offer(acceptance_rate=0.8)) == 970
    assert [practices.rising_take_rate(build_offer(fare=fare)) for fare in (1500, 3000)] == [1125, 2130]


@pytest.mark.parametrize(
    ("pay", "tip", "strength", "expected"),
    [(1000, 0, 100, 1000), (1000, 300, 100, 700), (1000, 300, 50, 850), (1000, 5000, 100, 200), (150, 300, 100, 150)],
)
def test_tips_reduce_pay_down_to_a_minimum(pay: int, tip: int, strength: int, expected: int) -> None:
    assert practices.tip_offset(replace(build_offer(), pay=pay, tip=tip), strength) == expected


@pytest.mark.parametrize("allows_tips", [True, False])
def test_a_pay_plugin_sees_the_actual_tip_and_group(allows_tips: bool) -> None:
    changes = {"matching.batch_window": "30s", "surge": None, "pays.0.waiting_per_minute": 0}
    policy = research.load_policy("plain", changes if allows_tips else changes | {"jobs.tip_window": None})
    variant = research.Variant(
        "unfair", policy, pay=lambda offer: practices.pay_by_group(replace(offer, pay=1000)) - offer.tip
    )
    results = research.replay(research.generate_trace(15, 8, hours=(17, 18)), variant, behaviour="lively+tips")

    jobs = results.jobs.filter(state="completed").join(results.couriers, on="courier_id")
    assert set(jobs.select("group", pl.col("pay_minor") + pl.col("tip_minor")).rows()) == {("A", 1000), ("B", 900)}
    assert (jobs["tip_minor"] > 0).any() == allows_tips


@pytest.mark.parametrize(
    ("practice", "changes", "advice"),
    [
        ("tip_offset:50", {}, r"--behaviour lively\+tips"),
        ("tip_offset", {"jobs.tip_window": None}, "set jobs.tip_window"),
        ("pay_by_group", {}, "--behaviour lively"),
    ],
)
def test_a_practice_that_can_have_no_effect_is_rejected(practice: str, changes: dict[str, None], advice: str) -> None:
    variant = research.Variant("unfair", research.load_policy("plain", changes), pay=practice)
    with pytest.raises(research.PluginError, match=advice):
        research.replay(research.generate_trace(3, 2, hours=(17, 18)), variant, behaviour="fixed")


def test_each_of_a_couriers_jobs_has_its_own_ordinal_even_in_shared_rides() -> None:
    policy = research.load_policy(
        "shared", {"matching.batch_window": "60s", "surge": None, "pays.0.waiting_per_minute": 0}
    )
    variant = research.Variant("counted", policy, pay=lambda offer: 1000 * offer.nth_job)
    results = research.replay(research.generate_trace(20, 2, hours=(17, 18)), variant, behaviour="uncertain")

    jobs = results.jobs.filter(state="completed").sort("pay_minor")
    assert not jobs.filter((pl.col("assign_time") < pl.col("end_time").shift()).over("courier_id")).is_empty()
    for own_jobs in jobs.partition_by("courier_id"):
        assert own_jobs["pay_minor"].to_list() == [1000 * (index + 1) for index in range(len(own_jobs))]


def test_a_practice_is_loaded_by_name_with_its_strength() -> None:
    (variant,) = parse_variants(["plain+pay=personalised_pay:25"])
    assert variant.plugins.pay is not None
    assert (variant.label, variant.plugins.pay.function(build_offer(1))) == ("plain+personalised_pay-25", 750)
    with pytest.raises(research.PluginError, match="one of priority_by_rating, "):
        parse_variants(["plain+matcher=personalised_pay"])


def test_a_replay_pays_what_the_plugin_offers_and_enforces_a_time_out(tmp_path: Path) -> None:
    variant = research.Variant(
        "unfair",
        research.load_policy("plain", {"matching.batch_window": "30s", "surge": None, "pays.0.waiting_per_minute": 0}),
        pay=lambda offer: 1000 + 100 * offer.courier.offers + offer.courier.accepted,
        matcher="decline_penalty:300",
        behaviour=lambda choice: 0.5 if choice.kind == "accept" else research.behaviour.built_in_behaviour(choice),
    )
    results = research.replay(research.generate_trace(25, 8, hours=(17, 18)), variant, out=tmp_path, audit=True)

    log = tmp_path / "cells/unfair/seed-1/events.log.gz"
    offers = observe_log_file(log, None).offers.sort("make_time")
    step = pl.col("outcome").replace_strict({"accepted": 101, "declined": 100, "timed_out": 100}, default=0)
    offers = offers.with_columns(
        expected=1000 + (step.cum_sum() - step).over("courier_id"),
        pause_s=(pl.col("make_time").shift(-1).over("courier_id") - pl.col("answer_time")).dt.total_seconds(),
    )
    assert offers["pay_minor_units"].to_list() == offers["expected"].to_list()
    assert 300 <= min(offers.filter(outcome="declined")["pause_s"].drop_nulls()) < 400

    paid = results.jobs.filter(state="completed").join(offers.filter(outcome="accepted"), on="job_id")
    assert paid["pay_minor"].to_list() == paid["pay_minor_units"].to_list() != []
    assert check_ledger(read_log(log))[1] == []
    assert results.audits["unfair", 1].offers == len(offers)
    assert "Are couriers treated differently? (unfair)" in results.report.read_text("utf-8")


def test_a_server_has_no_profiles_and_rejects_a_pay_plugin() -> None:
    with pytest.raises(research.PluginError, match="only in replays"):
        solve_with_plugin(Plugin.load("matcher", practices.priority_by_rating), random_problem(1, 6, 8), "a round")
    with pytest.raises(research.PolicyError, match="for simulation only"):
        load_market_config(Settings(policy="plain+pay=personalised_pay"))
