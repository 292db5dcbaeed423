"""The audit's input: completed trips, and tables of offers and of the couriers who were eligible for each offer.

docs/guides/audit.md describes the columns.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

import polars as pl

from dispatcher.core.money import format_money
from services.audit.trips import TripSource

TIME = pl.Datetime("us", "UTC")
# The columns that describe an offer's trip, and their names in ``trips.TRIPS``.
TRIP_NAMES = {
    "make_time": "time",
    "pay_minor_units": "pay",
    "fare_minor_units": "fare",
    "tip_minor_units": "tip",
    "trip_distance_metres": "metres",
    "trip_duration_s": "seconds",
}
OFFERS = pl.Schema(
    {
        "offer_id": pl.String(),
        "job_id": pl.String(),
        "courier_id": pl.String(),
        "client_id": pl.String(),
        "make_time": TIME,
        "pay_minor_units": pl.Float64(),
        "fare_minor_units": pl.Float64(),
        "tip_minor_units": pl.Float64(),
        "trip_distance_metres": pl.Float64(),
        "trip_duration_s": pl.Float64(),
        "answer_time": TIME,
        "outcome": pl.String(),
        "surcharge_minor_units": pl.Float64(),
        "surge_percent": pl.Float64(),
        "pickup_distance_metres": pl.Float64(),
        "pickup_latitude": pl.Float64(),
        "pickup_longitude": pl.Float64(),
        "vehicle": pl.String(),
        "tariff": pl.String(),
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
# Only ANSWERS count towards an acceptance rate. The other outcomes are outside the courier's control.
DECLINES = ("declined", "timed_out")
ANSWERS = ("accepted", *DECLINES)
OUTCOMES = (*ANSWERS, "withdrawn", "taken", "open", "cancelled")
BUNDLED = "bundle or tour"

# Smaller samples produce false alarms.
MIN_OFFERS = 300
MIN_COURIERS = 10
MAX_CATEGORIES = 12
# The standard columns that users can test. A model does not control for a column that it tests.
LABELS = ("vehicle", "tariff", "policy_version", "client_id")
TESTABLE = (*LABELS, "tip_minor_units", "rating", "idle_s", "income_gap")
NO_DECLINES = "declined offers and their pay. Without them, selective couriers appear to be treated differently"

PAY = pl.col("pay_minor_units")
FARE = pl.col("fare_minor_units")
TIP = pl.col("tip_minor_units")


class AuditError(ValueError):
    """A table or column cannot be audited. The message identifies it and suggests a fix."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Observations:
    """A platform's observed trips, offers and candidates. Unknown values are null.

    Attributes:
        trips: The trips of each file or market.
        offers: One row per offer, with the columns of ``OFFERS`` and any extra attributes. Empty for a source that
            lists only trips.
        candidates: One row per offer and eligible courier (the recipient included), with the columns of ``CANDIDATES``.
        has_all_offers: False if declined offers may be missing, as in a list of completed trips.
        is_simulated: Whether the data are known to come from a replay or a demo.
        currency: An ISO 4217 code, or empty if it is unknown.
        take_rate: The measure "Take rate", which includes wages and top-ups, or None without a whole event log.
    """

    trips: Sequence[TripSource]
    offers: pl.DataFrame = field(default_factory=OFFERS.to_frame)
    candidates: pl.DataFrame = field(default_factory=CANDIDATES.to_frame)
    has_all_offers: bool = False
    is_simulated: bool = False
    currency: str
    take_rate: float | None = None

    def write_tables(self, folder: Path) -> None:
        """Write the offers and candidates as Parquet files that the audit can read back."""
        self.offers.write_parquet(folder / "audit-offers.parquet")
        self.candidates.write_parquet(folder / "audit-candidates.parquet")


def combine(parts: Mapping[str, Observations]) -> Observations:
    """Merge the observations of several files, keyed by name. Raise AuditError if their currencies differ."""
    if len(parts) == 1:
        return next(iter(parts.values()))

    currencies = {part.currency: name for name, part in parts.items()}
    if len(currencies) > 1:
        listed = ", ".join(f"{name} is in {code or 'an unknown currency'}" for code, name in currencies.items())
        raise AuditError(f"the files must have one currency, but {listed}")

    # Files may number their offers independently, whereas a courier keeps their ID.
    ids = pl.selectors.by_name("offer_id", "job_id", require_all=False)
    offers = [part.offers.with_columns(ids + f" of file {n}") for n, part in enumerate(parts.values(), 1)]
    candidates = [part.candidates.with_columns(ids + f" of file {n}") for n, part in enumerate(parts.values(), 1)]
    return Observations(
        trips=[replace(source, name=name) for name, part in parts.items() for source in part.trips],
        offers=pl.concat(offers, how="diagonal_relaxed"),
        candidates=pl.concat(candidates, how="diagonal_relaxed"),
        has_all_offers=all(part.has_all_offers for part in parts.values()),
        is_simulated=any(part.is_simulated for part in parts.values()),
        currency=next(iter(currencies)),
    )


def share_columns(observations: Observations, names: Iterable[str]) -> Observations:
    """Copy attributes between the offer and candidate tables where possible, or raise AuditError if any is invalid."""
    # A tip belongs to the job, even if it was recorded only for the accepted offer.
    offers = observations.offers.with_columns(TIP.max().over(pl.coalesce("job_id", "offer_id")))
    candidates = observations.candidates

    for name in names:
        _check_attribute(name, [table[name] for table in (offers, candidates) if name in table])
        if name not in offers:
            pair = ["offer_id", "courier_id"]
            offers = offers.join(candidates.select(*pair, name), on=pair, how="left")
        elif name not in candidates or not candidates[name].count():
            values = offers.select("courier_id", name).drop_nulls().unique()
            if len(values) and values["courier_id"].is_unique().all():
                candidates = candidates.drop(name, strict=False).join(values, on="courier_id", how="left")
    return replace(observations, offers=offers, candidates=candidates)


def _check_attribute(name: str, columns: Sequence[pl.Series]) -> None:
    if name not in TESTABLE and name in (*OFFERS, *CANDIDATES, "courier", "declined_earlier", "recipient_id", "*"):
        raise AuditError(
            f"cannot group by {name}: the models already use this column. Choose an attribute such as a group or tip"
        )
    if not columns:
        raise AuditError(
            f"cannot group by {name}: there is no such column. Run the audit without it to list the unused columns"
        )

    for column in columns:
        if not column.dtype.is_numeric() and (count := column.drop_nulls().n_unique()) > MAX_CATEGORIES:
            raise AuditError(
                f"cannot group by {name}: it has {count:,} categories. Merge them into at most {MAX_CATEGORIES}"
            )


@dataclass(frozen=True, slots=True)
class Sample:
    """The offers that a test uses, with a count of excluded offers by reason."""

    offers: pl.DataFrame
    excluded: Mapping[str, int] = field(default_factory=dict)

    def exclude(self, reason: str, condition: pl.Expr) -> Sample:
        """Return the sample without the offers that meet a condition."""
        kept = self.offers.remove(condition)
        count = len(self.offers) - len(kept)
        return Sample(kept, _add_counts(self.excluded, {reason: count}))

    def exclude_marked(self, column: str) -> Sample:
        """Return the sample without the offers that have an exclusion reason in ``column``."""
        counts = dict(self.offers[column].drop_nulls().value_counts().sort(column).iter_rows())
        return Sample(self.offers.filter(pl.col(column).is_null()), _add_counts(self.excluded, counts))

    def exclude_unknown(self, *columns: str) -> Sample:
        """Return the sample without the offers that are null in any of ``columns``."""
        sample = self
        for column in columns:
            sample = sample.exclude(f"no {column}", pl.col(column).is_null())
        return sample

    def find_shortfall(self) -> str:
        """Describe the data that the sample is missing, or return an empty string if it is sufficient."""
        if len(self.offers) < MIN_OFFERS:
            return f"{MIN_OFFERS} comparable offers (found {len(self.offers)})"

        if self.offers["make_time"].dt.time().n_unique() <= 2:  # dates only: midnight in summer or winter time
            return "the time of day of each offer. Without it, a night rate looks like unequal treatment"

        couriers = self.offers["courier_id"].n_unique()
        return f"{MIN_COURIERS} couriers (found {couriers})" if couriers < MIN_COURIERS else ""


def _add_counts(first: Mapping[str, int], second: Mapping[str, int]) -> dict[str, int]:
    return dict(Counter(first) + Counter(second))


def format_counts(counts: Mapping[str, int]) -> str:
    """Format exclusion counts, for example as "no pay (3), hourly pay (20)"."""
    return ", ".join(f"{reason} ({count:,})" for reason, count in counts.items())


def format_amount(minor_units: float, currency: str) -> str:
    """Format an amount of money. The currency may be empty."""
    return format_money(round(minor_units), currency).strip()
