"""A comparison changes what the user asked for, says what that is, and applies a law that did not exist yet."""

import json
from dataclasses import replace

import numpy as np
import polars as pl
import pytest
from hypothesis import given
from hypothesis import strategies as st
from scipy import stats
from typer.testing import CliRunner

from dispatcher.policy.statutes import statutes
from dispatcher.pricing.floors import AMOUNTS, get_rates_on, get_terms_on
from gig import research
from gig.v1 import pb
from load_tests.experiments.changes import list_policy_changes
from load_tests.experiments.floor_rates import describe_floor_rates, require_covered_jobs, use_nearest_rates
from load_tests.traces.writing import write_trace
from services.cli.main import app

TRACE = research.generate_trace(requests=6, couriers=3, hours=(17, 18))
LOW_PAY = 'extends = "plain"\npays = [{ kind = "JOB_KIND_RIDE", base = 50 }, { kind = "JOB_KIND_DELIVERY", base = 50 }]'


def move(trace, *days):
    """Return the trace repeated on each of the days, which count from its own."""

    def repeat(table, times, key):
        moved = (
            pl.DataFrame(table).with_columns(pl.col(times) + pl.duration(days=day), pl.col(key) + str(day))
            for day in days
        )
        return pl.concat(moved).to_arrow().cast(table.schema)

    requests = repeat(trace.requests, ["request_time"], "request_id")
    return replace(trace, requests=requests, shifts=repeat(trace.shifts, ["online_time", "offline_time"], "courier_id"))


def test_a_law_applies_to_a_trace_before_its_time_and_changes_nothing_else(tmp_path) -> None:
    (tmp_path / "city.toml").write_text(LOW_PAY)
    variants = [f"{tmp_path}/city.toml", f"{tmp_path}/city.toml+statute=nyc-tlc"]
    with pytest.warns(UserWarning, match="prices or pay vary"):
        results = research.compare(move(TRACE, -4000), variants, seeds=1, behaviour="fixed", out=tmp_path)

    earned = dict(results.couriers.group_by("policy").agg(pl.sum("earned_minor")).rows())
    assert earned["city+nyc-tlc"] > 2 * earned["city"]
    assert results.changes == {"city+nyc-tlc": ["floors (added)"]}
    assert json.loads((tmp_path / "summary.json").read_text())["changes"] == results.changes
    for text in (str(results), results._repr_html_(), results.report.read_text("utf-8")):
        assert "city+nyc-tlc differs from city in: floors (added)." in text
        assert "applies the rates of 2019-02-01 to work on 2015" in text

    hours = results.couriers.filter(policy="city").select("p1_s", "p2_s", "p2w_s", "p3_s").to_numpy().sum() / 3600
    assert results.summary.filter(policy="city", measure="online_hours")["mean"].item() == pytest.approx(hours, 1e-3)


@given(st.sampled_from([name for name, law in statutes().items() if law.floors]), st.dates().map(str))
def test_every_law_has_rates_on_a_trace_of_any_date_unless_it_was_logged(name, day) -> None:
    policy = pb.Policy(floors=statutes()[name].tables()["floors"])
    adapted = use_nearest_rates(policy, day)

    assert use_nearest_rates(policy, day, logged=list(policy.floors)) == policy
    if any(get_rates_on(floor, day) for floor in policy.floors):
        assert adapted == policy
    else:
        for floor, original in zip(adapted.floors, policy.floors, strict=True):
            amounts = {name for name in AMOUNTS for rate in original.rates if rate.HasField(name)}
            assert get_rates_on(floor, day).keys() == amounts

    caveat, *assumptions = describe_floor_rates("law", adapted, day, day)
    assert statutes()[name].omits in caveat
    assert statutes()[name].overstates in caveat
    assert assumptions or all(get_rates_on(floor, day) for floor in policy.floors)


def test_the_user_can_choose_the_date_of_the_rates() -> None:
    (floor,) = research.load_policy("plain+statute=nyc-tlc+rates_on=2024-06-01").floors
    for day in ("2013-01-01", "2026-06-01"):
        terms = get_terms_on(floor, day)
        assert (terms.per_mile_thousandths, terms.per_minute_thousandths) == (136_000, 58_300)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("plain+statute=mars", "must be a law in USD"),
        ("plain+rates_on=2024-06-01", "needs a pay floor"),
        ("nyc-tlc+rates_on=2013-01-01", "the earliest start on 2019-02-01"),
        ("nyc-tlc+rates_on=2025-05-01", "the previous ones end on 2025-02-28"),
        ("nyc-tlc+rates_on=June", "must be a date"),
    ],
)
def test_an_invalid_option_is_explained(text, message) -> None:
    with pytest.raises(research.PolicyError, match=message):
        research.load_policy(text)


@pytest.mark.parametrize("changes", [{"name": "other"}, {"travel.straight_line.circuity": 2}])
def test_a_variant_that_changes_nothing_is_rejected(changes) -> None:
    with pytest.raises(research.ExperimentError, match="'same' changes nothing"):
        research.compare(TRACE, ["plain", research.Variant("same", research.load_policy("plain", changes))])


def test_a_law_that_would_reject_some_of_the_jobs_is_not_compared() -> None:
    baseline, changed = map(research.load_policy, ("plain", "plain+statute=massachusetts"))
    require_covered_jobs("law", baseline, changed, [pb.JOB_KIND_RIDE])
    for kinds in ([pb.JOB_KIND_DELIVERY], [pb.JOB_KIND_RIDE, pb.JOB_KIND_DELIVERY]):
        with pytest.raises(research.PolicyError, match="allows only one kind of job"):
            require_covered_jobs("law", baseline, changed, kinds)


def test_a_few_parameters_are_listed_with_their_values() -> None:
    changed = research.load_policy("plain", {"pays.0.base": 123, "surge": None})
    assert list_policy_changes(research.load_policy("plain"), changed) == [
        "pays[0].base ($2.00 to $1.23)",
        "surge (removed)",
    ]


def test_daily_replays_give_the_mean_effect_with_its_interval(tmp_path) -> None:
    write_trace(move(TRACE, -4000, -2000, 0).source(), tmp_path / "days")
    (tmp_path / "city.toml").write_text(LOW_PAY)
    policies = ["--policy", f"{tmp_path}/city.toml", "--policy", f"{tmp_path}/city.toml+statute=nyc-tlc"]
    options = ["--daily", "--behaviour", "fixed", "--processes", "1", "--out", str(tmp_path / "out")]
    done = CliRunner().invoke(app(), ["replay", str(tmp_path / "days"), *policies, *options])
    assert "mean of 3 days" in done.stdout
    assert "is not in force before 2019-02-01" in done.stdout

    measure = "Hourly earnings, online: mean"
    days = pl.read_parquet(tmp_path / "out/*/differences.parquet").filter(measure=measure)["difference"].to_numpy()
    rows = json.loads((tmp_path / "out/days.json").read_text())["differences"]
    (row,) = (row for row in rows if row["measure"] == measure)
    expected = (np.mean(days), *stats.ttest_1samp(days, 0).confidence_interval())
    assert (row["difference"], row["low"], row["high"]) == pytest.approx(expected)


@pytest.mark.parametrize(("length", "is_rejected"), [("1209600s", True), (None, True), ("86400s", False)])
def test_daily_replays_do_not_split_a_pay_period(tmp_path, length, is_rejected) -> None:
    write_trace(TRACE.source(), tmp_path / "day")
    period = f'pay_period = {{ length = "{length}" }}' if length else ""
    floor = '{ counts = "COUNTED_WORK_ENGAGED", settled = "SETTLED_BY_PAY_PERIOD", rates = [{ per_hour = 1800 }] }'
    (tmp_path / "law.toml").write_text(f'extends = "plain"\n{period}\nfloors = [{floor}]')
    options = ["--daily", "--policy", f"{tmp_path}/law.toml", "--processes", "1", "--out", str(tmp_path / "out")]

    done = CliRunner().invoke(app(), ["replay", str(tmp_path / "day"), *options])

    assert done.exit_code == (2 if is_rejected else 0)
    assert ("Leave out --daily" in done.stderr) == is_rejected


@pytest.mark.parametrize(
    ("kind", "law", "covered"), [("ride", "seattle", "deliveries"), ("delivery", "nyc-tlc", "rides")]
)
def test_a_law_for_another_kind_of_job_is_rejected(tmp_path, kind, law, covered) -> None:
    requests = pl.DataFrame(TRACE.requests).with_columns(kind=pl.lit(kind)).to_arrow().cast(TRACE.requests.schema)
    trace = replace(TRACE, requests=requests)
    with pytest.raises(research.PolicyError, match=f"covers only {covered}"):
        research.compare(trace, ["plain", f"plain+statute={law}"], behaviour="fixed+reactions")

    research.compare(trace, ["plain"], seeds=1, behaviour="fixed", out=tmp_path, logs=True)
    log = tmp_path / "cells/plain/seed-1/events.log.gz"
    options = ["--policy", f"plain+statute={law}", "--out", str(tmp_path / "what-if")]
    done = CliRunner().invoke(app(), ["counterfactual", str(log), *options])
    assert done.exit_code
    assert f"covers only {covered}" in done.stderr
