"""The audit's input: a table of offers, and a table of the couriers who were eligible for each offer.

docs/guides/audit.md describes the columns.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field

import polars as pl

TIME = pl.Datetime("us", "UTC")
OFFERS = pl.Schema(
    {
        "offer_id": pl.String(),
        "job_id": pl.String(),
        "courier_id": pl.String(),
        "client_id": pl.String(),
        "make_time": TIME,
        "answer_time": TIME,
        "outcome": pl.String(),
        "pay_minor_units": pl.Float64(),
        "fare_minor_units": pl.Float64(),
        "surcharge_minor_units": pl.Float64(),
        "minimum_top_up_minor_units": pl.Float64(),
        "surge_percent": pl.Float64(),
        "trip_distance_metres": pl.Float64(),
        "trip_duration_s": pl.Float64(),
        "pickup_distance_metres": pl.Float64(),
        "pickup_latitude": pl.Float64(),
        "pickup_longitude": pl.Float64(),
        "vehicle": pl.String(),
        "tariff": pl.String(),
        "fare_tariff": pl.String(),
        "policy_version": pl.String(),
        "excluded": pl.String(),
        "excluded_from_dispatch": pl.String(),
    }
)
CANDIDATES = pl.Schema(
    {
        "offer_id": pl.String(),
        "courier_id": pl.String(),
        "rating": pl.Float64(),
        "pickup_s": pl.Float64(),
        "idle_s": pl.Float64(),
        "extra_trip_s": pl.Float64(),
        "early_s": pl.Float64(),
        "late_s": pl.Float64(),
        "shift_time_s": pl.Float64(),
        "income_gap": pl.Float64(),
    }
)
# The outcomes that count towards an acceptance rate, and those over which the courier had no control.
ANSWERS = ("accepted", "declined", "timed_out")
OUTCOMES = (*ANSWERS, "withdrawn", "taken", "open")
BUNDLED = "bundle or tour"

# Smaller samples produce false alarms.
MIN_OFFERS = 300
MIN_COURIERS = 10
# A courier's acceptance rate starts at the market average, which has the weight of this many offers.
PRIOR_OFFERS = 2


@dataclass(frozen=True, slots=True)
class Observations:
    """What a platform was seen to do.

    Attributes:
        offers: One row per offer, with the columns of ``OFFERS``. Unknown values are null.
        candidates: One row per offer and eligible courier, including its recipient, with the columns of ``CANDIDATES``.
        has_all_offers: False if declined offers may be missing, as in a list of completed trips.
        is_simulated: Whether the data are known to come from a replay or a demo.
    """

    offers: pl.DataFrame
    candidates: pl.DataFrame = field(default_factory=CANDIDATES.to_frame)
    has_all_offers: bool = False
    is_simulated: bool = False


@dataclass(frozen=True, slots=True)
class Sample:
    """The offers that a test uses, and the number that it has excluded for each reason."""

    offers: pl.DataFrame
    excluded: Mapping[str, int] = field(default_factory=dict)

    def exclude(self, reason: str, condition: pl.Expr) -> Sample:
        """Return the sample without the offers that meet a condition."""
        kept = self.offers.remove(condition)
        count = len(self.offers) - len(kept)
        return Sample(kept, _add_counts(self.excluded, {reason: count}))

    def exclude_marked(self, column: str) -> Sample:
        """Return the sample without the offers that have a reason in this column."""
        counts = dict(self.offers[column].drop_nulls().value_counts().sort(column).iter_rows())
        return Sample(self.offers.filter(pl.col(column).is_null()), _add_counts(self.excluded, counts))

    def find_shortfall(self, min_couriers: int = MIN_COURIERS) -> str:
        """Return what the sample needs in order to be large enough, or an empty string."""
        if len(self.offers) < MIN_OFFERS:
            return f"{MIN_OFFERS} comparable offers, but has {len(self.offers)}"

        couriers = self.offers["courier_id"].n_unique()
        return f"{min_couriers} couriers, but has {couriers}" if couriers < min_couriers else ""


def _add_counts(first: Mapping[str, int], second: Mapping[str, int]) -> dict[str, int]:
    return dict(Counter(first) + Counter(second))


def add_history(rows: pl.DataFrame, offers: pl.DataFrame) -> pl.DataFrame:
    """Add ``acceptance_rate`` and ``decline_time`` to rows with a ``courier_id`` and a ``make_time``.

    Only earlier answers count, because the answer to an offer depends on its pay. The result is sorted by time.
    """
    time = pl.coalesce("answer_time", "make_time")
    answers = offers.filter(pl.col("outcome").is_in(ANSWERS)).sort(time, "offer_id")
    is_accepted = pl.col("outcome") == "accepted"
    market_rate = answers.select(is_accepted.mean()).item() or 0.0
    rate = (is_accepted.cum_sum() + PRIOR_OFFERS * market_rate) / (is_accepted.cum_count() + PRIOR_OFFERS)

    history = answers.select(
        "courier_id",
        make_time=time,
        acceptance_rate=rate.over("courier_id"),
        decline_time=pl.when(outcome="declined").then(time).forward_fill().over("courier_id"),
    )
    joined = rows.sort("make_time", "offer_id", "courier_id").join_asof(
        history, on="make_time", by="courier_id", allow_exact_matches=False, check_sortedness=False
    )
    return joined.with_columns(pl.col("acceptance_rate").fill_null(market_rate))
