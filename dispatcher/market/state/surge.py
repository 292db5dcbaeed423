"""Surge pricing state: the current multipliers and the nudges sent to couriers."""

from dataclasses import dataclass, field
from itertools import takewhile
from typing import Self

from dispatcher.core.messages import copy_messages
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.core.times import timestamp, timestamp_us
from dispatcher.market.state.demand import is_advice
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
    rename_key_in_order,
)
from dispatcher.pricing import surge
from dispatcher.pricing.surge import SurgeField
from geo.positions.cells import CellCache
from gig.v1 import pb


@dataclass(slots=True, kw_only=True)
class SurgeState(FeatureState):
    """The result of the last surge tick, and the inputs to the next.

    Attributes:
        grid: Demand, supply and multipliers per H3 cell.
        departed: The H3 cells of couriers who have gone offline since the last tick, keyed by courier number.
        cell_cache: A cache of the couriers' H3 cells. It is not derived from the event log.
    """

    grid: SurgeField = field(default_factory=SurgeField)
    departed: dict[int, int] = field(default_factory=dict)
    cell_cache: CellCache = field(default_factory=CellCache)

    def update(self, grid: SurgeField) -> None:
        """Replace the multipliers, and start a new tick."""
        self.grid = grid
        self.departed.clear()

    def save(self, saved: pb.MarketSnapshot) -> None:
        saved.surge.CopyFrom(surge.save(self.grid))
        saved.surge_time.CopyFrom(timestamp(self.grid.time_us))
        saved.surge_sequence = self.grid.sequence
        for number, cell in self.departed.items():
            saved.departed.add(courier_number=number, cell=cell)

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        return cls(
            grid=surge.restore_field(saved.surge, timestamp_us(saved.surge_time), saved.surge_sequence),
            departed={row.courier_number: row.cell for row in saved.departed},
        )

    def rename(self, _erased: Erased, _touched: TouchedRecords) -> None:
        """Do nothing, because this state refers to couriers only by number."""


@dataclass(slots=True, kw_only=True)
class Nudges(FeatureState):
    """Repositioning suggestions, keyed by courier ID.

    Attributes:
        open: Open surge nudges.
        last_sent_us: When each courier last received a surge nudge, in market time, oldest first.
        advice: Open advice on where to wait, tracked separately so that it never delays a surge nudge.
    """

    open: dict[str, pb.Nudge] = field(default_factory=dict)
    last_sent_us: dict[str, int] = field(default_factory=dict)
    advice: dict[str, pb.Nudge] = field(default_factory=dict)

    def add(self, nudge: pb.Nudge, now_us: int, rest_us: int) -> None:
        """Record a nudge or advice. Forget send times older than ``rest_us``, the minimum gap between nudges."""
        if is_advice(nudge):
            self.advice[nudge.courier_id] = nudge
            return

        self.open[nudge.courier_id] = nudge
        self.last_sent_us.pop(nudge.courier_id, None)
        self.last_sent_us[nudge.courier_id] = now_us

        # Collect the IDs first, because looking up the first entry after each deletion would take quadratic time.
        old_entries = list(takewhile(lambda entry: entry[1] < now_us - rest_us, self.last_sent_us.items()))
        for courier_id, _ in old_entries:
            del self.last_sent_us[courier_id]

    def close(self, courier_id: str, nudge_id: str) -> None:
        """Remove an open nudge or advice."""
        advice = self.advice.get(courier_id)
        if advice is not None and advice.nudge_id == nudge_id:
            del self.advice[courier_id]
        else:
            self.open.pop(courier_id, None)

    def save(self, saved: pb.MarketSnapshot) -> None:
        saved.nudges.extend(self.open.values())
        saved.advice.extend(self.advice.values())
        for courier_id, at_us in self.last_sent_us.items():
            saved.last_nudges.add(courier_id=courier_id, time=timestamp(at_us))

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        return cls(
            open={nudge.courier_id: nudge for nudge in copy_messages(saved.nudges)},
            last_sent_us={row.courier_id: timestamp_us(row.time) for row in saved.last_nudges},
            advice={nudge.courier_id: nudge for nudge in copy_messages(saved.advice)},
        )

    def rename(self, erased: Erased, _touched: TouchedRecords) -> None:
        for nudges in self.open, self.advice:
            if erased.person_id in nudges:
                redact_record(nudges[erased.person_id], erased)
            rename_key_in_order(nudges, erased)
        rename_key_in_order(self.last_sent_us, erased)
