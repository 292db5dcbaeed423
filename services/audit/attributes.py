"""The attributes that the audit tests, and how each is split into levels that can be compared."""

from collections.abc import Sequence
from dataclasses import dataclass

import numpy as np
import polars as pl

from geo.units import Bools, Floats, Ints
from services.audit.observations import ANSWERS, MAX_CATEGORIES, format_amount
from services.audit.statistics import RIDGE, encode

# The built-in courier attributes, which ``add_history`` derives from earlier answers.
HISTORY = ("acceptance_rate", "just_declined", "decline_streak")
# A courier's acceptance rate is shrunk towards the market average, which counts as this many offers.
PRIOR_OFFERS = 2
JUST_DECLINED_S = 180
DECLINED_EARLIER_S = 900
STREAK_S = 1800
# How sentences refer to the derived attributes and controls.
NOUNS = {
    "acceptance_rate": "acceptance rate",
    "just_declined": "having declined in the last 3 min",
    "decline_streak": "having declined twice in a row",
    "attempt": "being asked first",
    "tip_minor_units": "tips",
    "pickup_s": "time to the pickup",
    "idle_s": "time spent waiting for a job",
    "extra_trip_s": "time added to other trips",
    "early_s": "early arrival",
    "late_s": "late arrival",
    "shift_time_s": "time on shift",
    "income_gap": "earnings so far",
}
WORDING = {
    "acceptance_rate": "with an acceptance rate",
    "just_declined": "who declined in the last 3 min",
    "decline_streak": "who recently declined twice in a row",
    "attempt": "who weren't asked first",
    "rating": "rated",
    "tip_minor_units": "who are tipped",
    "group": "in group",
}
# The narrow bins between the quartiles help to locate a threshold in that range.
QUANTILES = (0.1, 0.25, 0.35, 0.45, 0.55, 0.65, 0.75, 0.9)
# With fewer couriers than this, the bins would be too small, so only quartiles are used.
MIN_COURIERS_FOR_DECILES = 50
# The minimum sample size for each side of a comparison.
MIN_ROWS = 30
MIN_COURIERS = 3
# Two attributes count as collinear if including one inflates the variance of the other's effect by over this factor.
MAX_VARIANCE_INFLATION = 20


def describe_attribute(name: str) -> str:
    """Return the words for an attribute or a control. A user's own column keeps its name."""
    return NOUNS.get(name, name)


def add_history(rows: pl.DataFrame, offers: pl.DataFrame) -> pl.DataFrame:
    """Add the ``HISTORY`` and ``declined_earlier`` columns by ``courier_id`` and ``make_time``, and sort by time.

    Only earlier answers count, because the answer to an offer depends on its pay. User-supplied columns are kept as is.
    """
    time = pl.coalesce("answer_time", "make_time")
    answers = offers.filter(pl.col("outcome").is_in(ANSWERS), time.is_not_null()).sort(time, "offer_id")
    is_accepted = pl.col("outcome") == "accepted"
    market_rate = answers.select(is_accepted.mean()).item() or 0.0
    rate = (is_accepted.cum_sum() + PRIOR_OFFERS * market_rate) / (is_accepted.cum_count() + PRIOR_OFFERS)

    history = answers.select(
        "courier_id",
        make_time=time,
        rate=rate.over("courier_id"),
        decline_time=pl.when(outcome="declined").then(time).forward_fill().over("courier_id"),
        twice=(~is_accepted & ~is_accepted.shift()).over("courier_id"),
    )
    rows = rows.sort("make_time", "offer_id", "courier_id")
    joined = rows.select("courier_id", "make_time").join_asof(
        history, on="make_time", by="courier_id", allow_exact_matches=False, check_sortedness=False
    )

    since_s = (pl.col("make_time") - pl.col("decline_time")).dt.total_seconds()
    derived = joined.select(
        acceptance_rate=pl.col("rate").fill_null(market_rate),
        just_declined=since_s < JUST_DECLINED_S,
        decline_streak=pl.col("twice") & (since_s < STREAK_S),
        # This control variable stops a longer-lasting penalty from biasing the other estimates.
        declined_earlier=since_s.is_between(JUST_DECLINED_S, DECLINED_EARLIER_S),
    )
    return rows.hstack(derived.fill_null(value=False).drop(rows.columns, strict=False))


@dataclass(frozen=True, slots=True)
class Side:
    """One side of a comparison: a label that can start a sentence, and a mask of its rows, shape (n,)."""

    label: str
    rows: Bools


@dataclass(frozen=True, slots=True)
class Comparison:
    """Two sets of rows that differ in an attribute. Unless ``is_required``, it is reported only if significant."""

    subject: Side
    reference: Side
    is_required: bool = True


class Design:
    """The design matrix and comparisons for one model's attributes.

    Attributes:
        matrix (n, k): An indicator column for each level of each attribute. Missing values form their own level.
        owners (k,): The attribute that each column belongs to.
        couriers (n,): Each row's courier, encoded as an integer.
        comparisons: The comparisons that have enough data, keyed by attribute.
        untested: Labels for the categories with too little data and for any missing values, keyed by attribute.
    """

    def __init__(self, rows: pl.DataFrame, names: Sequence[str], currency: str) -> None:
        self.couriers = encode(rows, "courier_id")
        self.comparisons: dict[str, list[Comparison]] = {}
        self.untested: dict[str, list[str]] = {}

        blocks = []
        for name in names:
            is_continuous = rows[name].dtype.is_numeric() and rows[name].drop_nulls().n_unique() > MAX_CATEGORIES
            if is_continuous:
                levels, comparisons = _split_numbers(rows[name], currency, int(self.couriers.max()) + 1)
            else:
                levels, comparisons = _split_categories(rows[name], currency)
            blocks.append(levels[:, None] == np.unique(levels))
            self.comparisons[name] = [pair for pair in comparisons if self._has_data(pair)]
            self.untested[name] = [
                pair.subject.label for pair in comparisons if pair.is_required and not self._has_data(pair)
            ]
            if unknown := rows[name].null_count():
                self.untested[name].append(f"{unknown:,} rows without a value")

        self.matrix: Floats = np.hstack(blocks, dtype=np.float64)
        self.owners = np.repeat(names, [block.shape[1] for block in blocks])

    def _has_data(self, pair: Comparison) -> bool:
        rows = min(np.count_nonzero(pair.subject.rows), np.count_nonzero(pair.reference.rows))
        return bool(rows >= MIN_ROWS) and self.count_couriers(pair) >= MIN_COURIERS

    def count_couriers(self, pair: Comparison) -> int:
        """Return the number of couriers on the smaller side, which limits the degrees of freedom."""
        return min(np.unique(self.couriers[side.rows]).size for side in (pair.subject, pair.reference))

    def build_contrast(self, name: str, pair: Comparison, gram: Floats) -> Floats:
        """Return the contrast (k,) that maps the level coefficients to the difference between the two sides.

        ``gram`` (k, k) is the Gram matrix of ``matrix`` after partialling out the controls. Levels are weighted by
        their residual variation, so that a level with no overlap with the others cannot distort the comparison.
        """
        variation = (gram.diagonal() + RIDGE) * (self.owners == name)
        subject, reference = (variation * (side.rows @ self.matrix > 0) for side in (pair.subject, pair.reference))
        return np.asarray(subject / subject.sum() - reference / reference.sum())

    def find_confounder(self, name: str, pair: Comparison, gram: Floats) -> str | None:
        """Return the attribute or variables that a comparison is confounded with, or None."""
        contrast = self.build_contrast(name, pair, gram)

        def compute_variance(*names: str) -> float:
            used = np.isin(self.owners, names)
            block = gram[np.ix_(used, used)] + RIDGE * np.eye(used.sum())
            return float(contrast[used] @ np.linalg.solve(block, contrast[used]))

        alone = compute_variance(name)
        if alone > 1:  # less information than in a single row
            return "the control variables"

        closest = max(self.comparisons, key=lambda other: compute_variance(name, other))
        if compute_variance(name, closest) > MAX_VARIANCE_INFLATION * alone:
            return closest
        return "a combination of the other attributes" if compute_variance(*self.comparisons) > 1 else None


def _split_categories(column: pl.Series, currency: str) -> tuple[Ints, list[Comparison]]:
    """Compare each category with a reference: the first in sort order that is not much rarer than the most common."""
    levels = column.rank("dense").fill_null(0).to_numpy().astype(np.int64)
    values = column.drop_nulls().unique().sort()
    sides = [Side(_label(column.name, value, currency), levels == level) for level, value in enumerate(values, 1)]
    if not sides:
        return levels, []

    min_rows = max(side.rows.sum() for side in sides) / 3 if len(sides) > 2 else 0
    reference = next(side for side in sides if side.rows.sum() >= min_rows)
    return levels, [Comparison(side, reference) for side in sides if side is not reference]


def _split_numbers(column: pl.Series, currency: str, couriers: int) -> tuple[Ints, list[Comparison]]:
    """Compare the top and bottom quartiles. Given enough couriers, also test the outer deciles and the middle band."""
    values = column.cast(pl.Float64).to_numpy()
    known = values[~np.isnan(values)]
    # Ensure that some values are above every bin edge, even if most are tied at the maximum.
    edges = np.minimum(np.quantile(known, QUANTILES, method="lower"), np.unique(known)[-2])
    edge_at = dict(zip(QUANTILES, edges, strict=True))

    def compare(upper: float, lower: float, *, is_required: bool = False) -> Comparison:
        above = Side(_label(column.name, edge_at[upper], currency, "above "), values > edge_at[upper])
        below = Side(_label(column.name, edge_at[lower], currency, "up to "), values <= edge_at[lower])
        return Comparison(above, below, is_required)

    def to_levels(cuts: Sequence[float]) -> Ints:
        levels: Ints = np.where(np.isnan(values), -1, np.searchsorted(cuts, values))
        return levels

    quartiles = compare(0.75, 0.25, is_required=True)
    if couriers < MIN_COURIERS_FOR_DECILES:
        return to_levels(sorted([edge_at[0.25], np.median(known), edge_at[0.75]])), [quartiles]

    is_middle = (values > edge_at[0.35]) & (values <= edge_at[0.65])
    is_outer = (values <= edge_at[0.25]) | (values > edge_at[0.75])
    middle = Side(_label(column.name, np.median(known), currency, "around "), is_middle)
    band = Comparison(middle, Side("those with much higher or lower values", is_outer), is_required=False)
    return to_levels(edges.tolist()), [quartiles, compare(0.9, 0.55), compare(0.45, 0.1), band]


def _label(name: str, value: object, currency: str, relation: str = "") -> str:
    """Return a phrase such as "couriers in group B" or "couriers who are tipped above $2.00"."""
    couriers = f"couriers {WORDING.get(name, f'with {name}')}"
    match value:
        case bool():
            return couriers if value else "the others"
        case float() if name.endswith("_minor_units"):
            value = format_amount(value, currency)
        case float():
            value = f"{value:.0f}" if abs(value) >= 100 else f"{value:.3g}"
    return f"{couriers} {relation}{value}"
