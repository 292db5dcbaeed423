"""Trips as the audit reads them from every source: in batches, so that their number does not matter."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal, NamedTuple

import numpy as np
import polars as pl

from services.audit.outliers import find_impossible_amounts

# Trips that are paid by different rules. A trip belongs to the first group that applies.
SHARED = "shared"
FROM_OUTSIDE = "from outside"
OUT_OF_TOWN = "out of town"
ACCESSIBLE = "accessible"
STANDARD = "standard"
GROUP_FLAGS = {
    SHARED: "is_shared",
    FROM_OUTSIDE: "starts_outside",
    OUT_OF_TOWN: "ends_outside",
    ACCESSIBLE: "is_accessible",
}
GROUPS = pl.Enum([STANDARD, *reversed(GROUP_FLAGS)])

# Times are local, amounts are in minor units and can be negative, and unknown values are null.
TRIPS = pl.Schema(
    {
        "company": pl.Categorical(),
        "kind": pl.Enum(["ride", "delivery"]),
        "group": GROUPS,
        "time": pl.Datetime("us"),
        "pay": pl.Int64(),
        "fare": pl.Int64(),
        "tip": pl.Int64(),
        "metres": pl.Float64(),
        "seconds": pl.Float64(),
        # How much of the duration may not be paid time, beyond rounding.
        "doubtful_seconds": pl.Float64(),
    }
)
AMOUNTS = ("fare", "pay", "tip")
PAY = pl.col("pay")
FARE = pl.col("fare")
TIP = pl.col("tip")
METRES = pl.col("metres")
SECONDS = pl.col("seconds")
TIME = pl.col("time")
DAY = TIME.dt.date()
# Exports write year 1, 1970 or 9999 for "never".
IS_DATED = TIME.is_between(datetime(1971, 1, 1), datetime(2200, 1, 1), closed="left")

# Each batch has a fixed cost of several milliseconds, and needs about 300 bytes per trip.
BATCH_ROWS = 500_000
NOT_COMPLETED = "not completed"

DistanceUnit = Literal["m", "km", "mi"]


class Rounding(NamedTuple):
    """The steps in which a source records distances and durations."""

    metres: float
    seconds: float


@dataclass(frozen=True, slots=True, kw_only=True)
class TripSource:
    """The trips of one file or market.

    Attributes:
        batches: Frames with any of the columns of ``TRIPS``, and with the flags of ``GROUP_FLAGS`` instead of the
            group. Times may have a time zone. A row that is not to be counted has the reason in the column
            ``left_out``. The frames are read only once.
        name: The file's name, if there are several.
        has_offers: Whether the audit's table of offers includes these trips.
        distance_unit: The unit in which to show rates.
        rounding: The source's precision, or None to infer it from the values.
        priced: A frame like the batches, with the distance and duration that were priced, if the trips have others.
        unread_rows: The number of rows that are in no batch, by reason. It is complete once the batches have been read.
        list_notes: Returns what was ignored or assumed, once the batches have been read.
    """

    batches: Iterable[pl.DataFrame]
    time_zone: str
    name: str = ""
    has_offers: bool = False
    distance_unit: DistanceUnit = "km"
    rounding: Rounding | None = None
    priced: pl.DataFrame | None = None
    unread_rows: Mapping[str, int] = field(default_factory=dict)
    list_notes: Callable[[], Sequence[str]] = tuple

    def read(self) -> Iterator[tuple[pl.DataFrame, pl.DataFrame]]:
        """Yield batches of trips with the columns of ``TRIPS``, each with the reason and pay of the rows left out."""
        for batch in _merge_small_batches(self.batches):
            if "left_out" not in batch:
                yield self.convert(batch), pl.DataFrame(schema={"left_out": pl.String, "pay": pl.Int64})
            else:
                left_out = batch.drop_nulls("left_out").select("left_out", _select(batch, "pay"))
                yield self.convert(batch.filter(pl.col("left_out").is_null())), left_out

    def convert(self, batch: pl.DataFrame) -> pl.DataFrame:
        """Return a batch with exactly the columns of ``TRIPS``."""
        if getattr(batch.schema.get("time"), "time_zone", None):
            batch = batch.with_columns(TIME.dt.convert_time_zone(self.time_zone).dt.replace_time_zone(None))

        group = pl.lit(STANDARD, GROUPS)
        for name, flag in reversed(GROUP_FLAGS.items()):
            if flag in batch:
                group = pl.when(flag).then(pl.lit(name, GROUPS)).otherwise(group)

        batch = batch.with_columns(group=group)
        trips = batch.with_columns(_select(batch, name) for name in TRIPS).select(TRIPS.names())
        return trips.with_columns(
            pl.when(IS_DATED).then(TIME),
            pl.when(METRES > 0).then(METRES),
            pl.when(SECONDS > 0).then(SECONDS),
            TIP.fill_null(0) if trips["tip"].count() else TIP,  # the cell is often empty if there was no tip
        )


def _select(batch: pl.DataFrame, name: str) -> pl.Expr:
    return (pl.col(name) if name in batch else pl.lit(None).alias(name)).cast(TRIPS[name])


def _merge_small_batches(batches: Iterable[pl.DataFrame]) -> Iterator[pl.DataFrame]:
    waiting: list[pl.DataFrame] = []
    for batch in batches:
        waiting.append(batch)
        if sum(map(len, waiting)) >= BATCH_ROWS:
            merged = pl.concat(waiting, how="diagonal_relaxed", rechunk=True)
            waiting = []
            yield merged

    if waiting:
        yield pl.concat(waiting, how="diagonal_relaxed", rechunk=True)


def split_impossible_amounts(trips: pl.DataFrame) -> tuple[pl.DataFrame, pl.DataFrame]:
    """Return the trips without their impossible amounts, and the trips that had one, with only those amounts."""
    seconds = trips["seconds"].to_numpy()
    masks = {name: find_impossible_amounts(trips[name].to_numpy(), seconds) for name in AMOUNTS}
    rows = np.flatnonzero(np.any(list(masks.values()), axis=0))
    if not rows.size:
        return trips, trips.clear()

    possible = trips.with_columns(pl.when(pl.Series(~mask)).then(name) for name, mask in masks.items())
    return possible, trips[rows].with_columns(pl.when(pl.Series(mask[rows])).then(name) for name, mask in masks.items())


def mark_overlaps(trips: pl.DataFrame) -> pl.DataFrame:
    """Set ``is_shared`` for each trip that overlaps another with the same ``courier_id``, from ``time`` to ``end``."""
    end = pl.when(pl.col("left_out").is_null()).then("end")
    overlaps_earlier = end.cum_max().forward_fill().shift() > TIME
    overlaps_later = end > pl.when(end.is_not_null()).then(TIME).backward_fill().shift(-1)
    overlaps = (overlaps_earlier | overlaps_later).over("courier_id", order_by="time")
    return trips.with_columns(is_shared=overlaps & pl.col("courier_id").is_not_null())


class Reservoir:
    """A uniform random sample of all the rows that were added, or all of them if there are few enough."""

    def __init__(self, max_rows: int) -> None:
        self.max_rows = max_rows
        self.rows_added = 0
        self._random = np.random.default_rng(0)
        self._parts: list[pl.DataFrame] = []
        # Each row has a random rank from 0 to 1, and the sample is the rows with the lowest ranks.
        self._max_rank = 1.0

    def add(self, rows: pl.DataFrame) -> None:
        """Offer more rows to the sample."""
        self.rows_added += len(rows)
        ranks = self._random.random(len(rows))
        if len(rows) > self.max_rows:
            self._max_rank = min(self._max_rank, 1.1 * self.max_rows / len(rows))

        chosen = np.flatnonzero(ranks < self._max_rank)
        self._parts.append(rows[chosen].with_columns(rank=ranks[chosen]))
        if sum(map(len, self._parts)) > 1.5 * self.max_rows:
            self.shrink(self.max_rows)

    def shrink(self, max_rows: int) -> None:
        """Keep at most this many rows from now on."""
        self.max_rows = max_rows
        if sum(map(len, self._parts)) > max_rows:
            kept = pl.concat(self._parts).bottom_k(max_rows, by="rank")
            self._parts = [kept]
            self._max_rank = kept.select(pl.max("rank")).item()

    def build(self) -> pl.DataFrame:
        """Return the sample. Rows must have been added, even if the frame was empty."""
        self.shrink(self.max_rows)
        return pl.concat(self._parts).drop("rank")
