"""On generated days, the documents agree with an oracle that does not share their code."""

from datetime import UTC, datetime, timedelta

import numpy as np
import pytest

from dispatcher.core.times import SECOND
from office.reports.request import ReportKind
from tests.office.reports.markets import report
from tests.support.measures import oracle
from tests.support.measures.days import SEEDS, find_week_end, generate_day


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("days", ["both", "Sunday", "Monday"])
def test_documents_have_the_hours_and_the_pay_of_their_local_days(seed: int, days: str) -> None:
    day = oracle.as_posted(generate_day(seed))
    midnight_us = find_week_end(seed)
    sunday = datetime.fromtimestamp(day.start_us / SECOND, UTC).date()
    period, part = {
        "both": ({}, oracle.select_period(day)),
        "Sunday": ({"until": sunday}, oracle.select_period(day, 0, midnight_us)),
        "Monday": ({"since": sunday + timedelta(1)}, oracle.select_period(day, midnight_us)),
    }[days]
    part = oracle.without_accruals(part)
    hours = oracle.sum_hours(part.spans)
    pay = oracle.sum_pay_lines(part)

    evaluation = report(day.log, **period).figures
    total = evaluation.total
    assert report(day.log, ReportKind.AUTHORITY, **period).figures.total == total
    assert (total.people, total.jobs) == (len(hours), len(part.completed))
    assert total.online_hours == pytest.approx(hours.total())
    assert total.offers_an_hour == pytest.approx(len(part.offers) / hours.total())

    # A step that is reported after midnight, and a wait at a pickup that ends after it, count for the later day.
    tolerance = 0.02 if period else 1e-9
    assert total.engaged_hours == pytest.approx(oracle.sum_hours(part.spans, oracle.ENGAGED).total(), rel=tolerance)
    assert total.unpaid_share == pytest.approx(oracle.compute_unpaid_time(part)["all"], rel=tolerance)

    # Each courier's wages and top-ups are rounded.
    assert evaluation.counts["pay"] == pytest.approx({line: pay[line] for line in pay if pay[line]}, abs=len(hours))
    assert total.income == pytest.approx(pay.total(), abs=len(hours))
    assert sum(report(day.log, ReportKind.NOTICE, **period).figures.pay.values()) == total.income
    assert total.hourly_earnings == pytest.approx(oracle.compute_hourly_earnings(part)["mean"], abs=1)
    assert evaluation.take_rate == pytest.approx(oracle.compute_take_rate(part)["all"], abs=0.001)

    spread = evaluation.spread
    quartiles = np.percentile(list(oracle.compute_rates(part, min_h=1).values()), (25, 50, 75))
    assert [spread.lower_quartile, spread.median, spread.upper_quartile] == pytest.approx(quartiles, abs=2)
    assert spread.gini == pytest.approx(oracle.compute_inequality(part)["gini"], abs=0.001)
    assert sum(evaluation.counts["ratings"].values()) == len(oracle.list_stars(part))


@pytest.mark.parametrize("seed", SEEDS)
def test_the_effect_of_a_policy_is_the_change_of_a_ratio_of_sums(seed: int) -> None:
    day = generate_day(seed)
    truth = oracle.compute_policy_losers(day)
    everyone = report(day.log).figures.changes[0].effects[0]
    assert everyone.lost / everyone.people == truth["share"]
    assert everyone.after - everyone.before == pytest.approx(truth["mean change"], abs=2)
