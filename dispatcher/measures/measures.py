"""Compute a market's measures from its event log, and save or restore their state as JSON snapshots.

Each event is applied to the shared records first, and then to each measure's accumulator.

Closing a week visits every courier several times, which is too slow for one turn of a server's event loop. It is
therefore written as a generator, which a server runs in slices. Later events wait behind it in a backlog, so the order
of the work, and with it every result, is the same however it is sliced.
"""

import zlib
from collections import Counter, deque
from collections.abc import Iterable, Iterator
from dataclasses import fields, is_dataclass
from functools import cache
from itertools import islice
from types import MethodType
from typing import Any, get_args, get_type_hints

from pydantic import BaseModel, ConfigDict, create_model

from dispatcher.core.times import event_time_us
from dispatcher.measures.accumulators import ACCUMULATORS, STATE_HANDLERS, WEEK_ENDED, StoresPeople, iter_handlers
from dispatcher.measures.recording import calendar, legs
from dispatcher.measures.recording.handlers import RECORDING, leave_out_outage
from dispatcher.measures.recording.outcomes import FOLLOW_UPS
from dispatcher.measures.records.paced_time import PacedTime
from dispatcher.measures.records.past import OCCASION_BY_STATE
from dispatcher.measures.records.records import Records
from dispatcher.measures.records.window import Window
from gig.v1 import pb

# Bump this when the counting logic of a record or accumulator changes but its fields do not.
VERSION = 9
# The log can contain NaN and infinite values.
CONFIG = ConfigDict(ser_json_inf_nan="constants")
# The number of steps in a slice. A step handles one courier, job or reminder, and takes up to about 30 µs.
SLICE_STEPS = 200


# --- Snapshots


@cache
def _build_schema(version: int) -> tuple[str, type[BaseModel]]:
    """Return the snapshot's schema ID and pydantic model.

    The ID changes whenever the version does, or the name, type or order of any accumulator or field.
    """
    parts: dict[str, type[Any]] = {"records": Records, **ACCUMULATORS}
    shapes = [(name, _describe_type(part)) for name, part in parts.items()]
    checksum = zlib.crc32(repr(shapes).encode())

    model_fields: dict[str, Any] = {name: (part, ...) for name, part in parts.items()}
    model = create_model("Stored", __config__=CONFIG, form=(str, ...), **model_fields)
    return f"{version}-{checksum:08x}", model


def _describe_type(annotation: Any) -> Any:
    """Describe a type by its field names and types, recursing into nested dataclasses."""
    if is_dataclass(annotation):
        types = get_type_hints(annotation)
        return [(field.name, _describe_type(types[field.name])) for field in fields(annotation)]
    return str(annotation), [_describe_type(inner) for inner in get_args(annotation)]


# --- Market measures


class Measures:
    """A market's records and accumulators. Index by class to get an accumulator's state, as in ``measures[Nudges]``.

    Each event is applied in constant time, except that a revision of an ended job searches the records. Memory use
    grows with the number of live jobs and of couriers active in the last five weeks, plus one integer per entry in
    ``Records.milestones``. ``Records.past`` has a fixed limit.

    Attributes:
        sequence: The sequence number of the last event passed to ``apply``, which may still be in the backlog.
        is_sliced: Whether long work is left in the backlog, for the owner to complete with ``run_slice``. Until then,
            ``records`` and the accumulators lag behind. Readings and snapshots never do, because they call ``finish``.
        is_provisional: Whether the measures lack the market's history, so that only live counts may be shown.
    """

    is_provisional = False

    def __init__(self, parts: dict[str, Any] | None = None, *, window: Window | None = None) -> None:
        """Create empty measures, or resume from existing state.

        Args:
            parts: The records and accumulators to resume from, by name.
            window: A fixed period for all measures to cover. Memory use then also grows with every courier, and with
                every job. By default, each measure covers its own period, as on a live server.
                If the log may end before the window's jobs do, wrap the measures in ``WindowMeasures``.
        """
        if not parts:
            parts = {"records": Records()} | {name: accumulator() for name, accumulator in ACCUMULATORS.items()}

        self.records: Records = parts["records"]
        if window is not None:
            self.records.window = window
            self.records.is_weekly = False

        self.sequence: int = self.records.sequence
        self.is_sliced = False
        self._backlog: deque[Iterator[None]] = deque()

        # Excluded from snapshots, because it depends on when the measures are read.
        self.paced_time = PacedTime()
        self._parts = parts
        self._accumulators = {accumulator: parts[name] for name, accumulator in ACCUMULATORS.items() if name in parts}

        self._handlers: dict[str, list[MethodType]] = {}
        for accumulator, state in self._accumulators.items():
            for kind, method in iter_handlers(accumulator):
                self._handlers.setdefault(kind, []).append(MethodType(method, state))

    def __getitem__[Accumulator](self, accumulator: type[Accumulator]) -> Accumulator:
        state: Accumulator = self._accumulators[accumulator]
        return state

    @property
    def is_behind(self) -> bool:
        """Whether the backlog contains any work."""
        return bool(self._backlog)

    def apply(self, event: pb.Event) -> None:
        """Apply the next event from the log, or queue it if the measures are behind.

        Raises:
            ValueError: The event's time is out of range.
        """
        now_us = event_time_us(event.time)
        self.sequence = event.sequence
        if self._backlog or now_us >= self.records.next_due_us:
            self._submit(self._catch_up_and_record(event, now_us))
        else:
            self._record(event, now_us)

    def foresee(self, event: pb.Event) -> None:
        """Take note of an outage that the next event ends, before closing any day or week that ended during it."""
        if event.HasField("market_resumed"):
            leave_out_outage(event.market_resumed, self.records, event_time_us(event.time))

    def advance_to(self, now_us: int, courier_ids: Iterable[str] | None = None) -> None:
        """Accrue time up to ``now_us`` for the given couriers (default: all). Like an event, this may be queued."""
        self._submit(self._catch_up_and_accrue(now_us, courier_ids))

    def run_slice(self) -> None:
        """Run a slice of the oldest work in the backlog, which must not be empty. Work that raises is dropped."""
        work = self._backlog.popleft()
        if len(list(islice(work, SLICE_STEPS))) == SLICE_STEPS:
            self._backlog.appendleft(work)

    def finish(self) -> None:
        """Run the whole backlog without a pause."""
        while self._backlog:
            self.run_slice()

    def _submit(self, work: Iterator[None]) -> None:
        """Add work to the backlog, and start it if nothing is ahead of it. A small market needs only that one slice."""
        self._backlog.append(work)
        if not self.is_sliced:
            self.finish()
        elif len(self._backlog) == 1:
            self.run_slice()

    def _catch_up_and_record(self, event: pb.Event, now_us: int) -> Iterator[None]:
        self.foresee(event)
        yield from self._catch_up(now_us)
        self._record(event, now_us)

    def _record(self, event: pb.Event, now_us: int) -> None:
        records = self.records
        kind = event.WhichOneof("body") or ""
        records.now_us = now_us
        records.sequence = event.sequence

        if not records.is_weekly:
            records.is_in_window = calendar.assign_to_window(event, kind, records)
            records.events_outside += not records.is_in_window

        # Update the records first, because the accumulators read them.
        if kind in legs.LEG_END_EVENTS or event.HasField("driven"):
            legs.count_leg(event, kind, records)
        body = getattr(event, kind, None)
        if kind in RECORDING:
            RECORDING[kind](body, records)
        if kind in FOLLOW_UPS:
            FOLLOW_UPS[kind](body, records)

        for handle in self._handlers.get(kind, ()):
            if records.is_in_window or (handle.__func__ in STATE_HANDLERS and not records.is_after_window):
                handle(body, records)

        while records.past.counts:
            count = records.past.counts.pop(0)
            for handle in self._handlers.get(OCCASION_BY_STATE[count.job.state], ()):
                handle(count, records)

        while records.ended:
            records.jobs.pop(records.ended.pop(), None)

    def _catch_up_and_accrue(self, now_us: int, courier_ids: Iterable[str] | None) -> Iterator[None]:
        yield from self._catch_up(now_us)

        couriers = self.records.couriers
        known_ids = couriers if courier_ids is None else filter(couriers.__contains__, courier_ids)
        calendar.count_couriers_time(self.records, known_ids, now_us)
        self.records.now_us = now_us

    def _catch_up(self, now_us: int) -> Iterator[None]:
        """Process the reminders, new rates and week rollovers that have fallen due by ``now_us``."""
        records = self.records
        if now_us < records.next_due_us:
            return

        records.opened_us = records.opened_us or now_us
        for kind, reminder in records.pop_due_reminders(now_us):
            for handle in self._handlers.get(kind, ()):
                handle(reminder, records)
            yield

        while now_us >= min(records.week_end_us, records.next_rate_us):
            if records.next_rate_us < records.week_end_us:
                calendar.start_rates(records)
                continue

            if records.week_end_us:
                week = yield from calendar.end_week(records)
                for handle in self._handlers.get(WEEK_ENDED, ()):
                    yield from handle(week, records)
            if records.is_weekly:
                yield from calendar.forget_couriers(records)
            # If there are no couriers, skip straight to the current week.
            from_us = records.week_end_us if records.couriers else now_us
            records.week_start_us, records.week_end_us = calendar.find_week(records, from_us)

        records.set_next_due()

    def count_jobs_by_state(self) -> Counter[str]:
        """Return job counts by state. Provisional measures count only live jobs."""
        counts = self.records.count_jobs_by_state()
        return counts - self.records.count_outcomes() if self.is_provisional else counts

    def with_records(self, records: Records) -> Measures:
        """Return measures that share these accumulators, but have other records."""
        return Measures(self._parts | {"records": records})

    def rename(self, person_id: str, pseudonym: str) -> None:
        """Replace an erased person's ID with their pseudonym."""
        self.finish()
        for part in self._parts.values():
            if isinstance(part, StoresPeople):
                part.rename(person_id, pseudonym)

    def to_json(self) -> str:
        """Serialise the records and accumulators to a JSON snapshot."""
        self.finish()
        self.records.distances.update()  # drops the positions of couriers who have gone offline
        schema_id, model = _build_schema(VERSION)
        return model.model_construct(form=schema_id, **self._parts).model_dump_json()

    @classmethod
    def from_json(cls, text: str) -> Measures:
        """Restore measures from a snapshot written by ``to_json``.

        Raises:
            ValueError: The snapshot has a different schema or version.
        """
        schema_id, model = _build_schema(VERSION)
        if not text.startswith(f'{{"form":"{schema_id}",'):
            raise ValueError("incompatible measures snapshot format")

        snapshot = model.model_validate_json(text)
        return cls({name: getattr(snapshot, name) for name in model.model_fields if name != "form"})

    def pack(self) -> bytes:
        """Return a compressed snapshot."""
        return zlib.compress(self.to_json().encode(), 1)

    @classmethod
    def unpack(cls, packed: bytes | None) -> Measures | None:
        """Restore a compressed snapshot, or return None if it is missing, corrupt or incompatible."""
        try:
            return cls.from_json(zlib.decompress(packed or b"").decode())
        except zlib.error, ValueError:
            return None
