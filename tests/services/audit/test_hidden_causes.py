"""Gaps and errors in real data neither accuse an honest platform nor clear an unfair one."""

import numpy as np
import polars as pl
import pytest

from gig import research
from tests.support.audit import simulate

PAY = pl.col("pay_minor_units")
IS_IN_GROUP = pl.col("courier_id") % 2 == 1


@pytest.fixture(scope="module")
def offers() -> pl.DataFrame:
    return simulate("noise", count=500)[0].drop("fare_minor_units")


@pytest.mark.parametrize(("factor", "verdict"), [(1, "too little data"), (0.7, "found")])
def test_badly_paid_jobs_that_come_back_are_not_a_lower_repeat_offer(offers, factor: float, verdict: str) -> None:
    first = offers.with_columns((PAY * np.tile([0.7, 1, 1, 1], 125)).round(), job_id="offer_id")
    repeats = first.gather_every(4).with_columns(
        (PAY * factor).round(), pl.col("offer_id") + 1000, pl.col("make_time") + pl.duration(seconds=10)
    )
    assert research.audit(pl.concat([first, repeats])).findings["pay:attempt"].verdict == verdict


@pytest.mark.parametrize(
    ("column", "test", "missing"),
    [
        (pl.col("make_time").dt.date(), "pay:courier", "time of day"),
        (pl.when(outcome="accepted").then(PAY), "pay:courier", "declined offers and their pay"),
        ((PAY // 5).alias("tip_minor_units"), "pay:tip_minor_units", "the fares"),
    ],
)
def test_the_audit_says_what_it_needs_instead_of_accusing(offers, column: pl.Expr, test: str, missing: str) -> None:
    finding = research.audit(offers.with_columns(column), by="tip").findings[test]
    assert finding.verdict == "too little data"
    assert missing in finding.summary


@pytest.mark.parametrize(
    ("name", "column"),
    [
        ("tip_minor_units", pl.when(IS_IN_GROUP).then(200)),
        ("origin", pl.when(IS_IN_GROUP).then(pl.lit("NA")).otherwise(pl.lit("EU"))),
    ],
)
def test_blank_cells_and_a_typing_error_do_not_hide_a_pay_cut(offers, name: str, column: pl.Expr) -> None:
    unfair = offers.with_columns((PAY * (1 - 0.2 * IS_IN_GROUP)).round(), column.alias(name))
    unfair[7, "pay_minor_units"] *= 100

    finding = research.audit(unfair, by=name).findings[f"pay:{name}"]

    assert (finding.verdict, finding.effect) == ("found", pytest.approx(-20, abs=3))


@pytest.mark.parametrize("sign", [1, -1])
def test_a_commission_is_deducted_whichever_sign_it_has(sign: int) -> None:
    trips = pl.DataFrame({"fare": [10, 20], "commission": [2.5 * sign, 5 * sign]})
    assert research.audit(trips).description.overall["take_rate_on_trips"] == 0.25
