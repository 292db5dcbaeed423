"""First-in, first-out courier queues for zones such as taxi ranks, with a history of each courier's place in line.

The history is derived rather than stored. Each departure is recorded once, and a courier's place is calculated from
where they joined and who has since left ahead of them. Joining or leaving takes logarithmic time plus a small copy, so
draining a queue of n couriers takes O(n log n) steps.
"""

from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from itertools import accumulate
from typing import Self

from dispatcher.core.redaction import Erased
from dispatcher.core.times import timestamp, timestamp_us
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
    rename_key,
)
from gig.v1 import pb

# (market time in microseconds, couriers ahead)
Rank = tuple[int, int]
# Remove old departures once there are this many.
PRUNE_THRESHOLD = 64
# A courier who leaves a queue for this reason keeps their place.
TOOK_JOB = "took a job"


@dataclass(frozen=True, slots=True, kw_only=True)
class QueuePlace:
    """A courier's place in a queue.

    Attributes:
        joined_us: When the courier joined, in market time.
        no_shows: The number of consecutive unanswered offers.
        ranks: The courier's rank history before departure number ``since``.
        ticket: The queue's sort key, which increases with each courier who joins at the back.
        since: The number of the first departure that is not reflected in ``ranks``.
        declines: How many offers for the zone's jobs the courier has declined since joining.
    """

    joined_us: int
    no_shows: int
    ranks: tuple[Rank, ...]
    ticket: int
    since: int
    declines: int = 0


@dataclass(frozen=True, slots=True)
class Departure:
    """A courier's departure from the queue, which moves up everyone then queued with a later ticket.

    If ``is_return`` is set, the courier regained their place instead, and those behind them moved down.
    """

    number: int
    time_us: int
    ticket: int
    is_return: bool = False


@dataclass(slots=True, kw_only=True)
class ZoneQueue:
    """The couriers' places in one zone's queue, keyed by courier ID, in rank order."""

    _places: dict[str, QueuePlace] = field(default_factory=dict)
    # The tickets of all queued couriers, sorted.
    _tickets: list[int] = field(default_factory=list)
    _departures: list[Departure] = field(default_factory=list)
    _next_departure: int = 0
    _prune_at: int = PRUNE_THRESHOLD

    def __len__(self) -> int:
        return len(self._places)

    def __iter__(self) -> Iterator[str]:
        return iter(self._places)

    def __contains__(self, courier_id: object) -> bool:
        return courier_id in self._places

    def __getitem__(self, courier_id: str) -> QueuePlace:
        return self._places[courier_id]

    def rank(self, courier_id: str) -> int:
        """Return how many couriers are ahead of this one."""
        return self.count_ahead(self._places[courier_id].ticket)

    def count_ahead(self, ticket: int) -> int:
        """Return how many couriers have an earlier ticket."""
        return bisect_left(self._tickets, ticket)

    def ranks(self, courier_id: str) -> list[Rank]:
        """Return a courier's rank history, ending with their current rank."""
        place = self._places[courier_id]
        ranks = list(place.ranks)
        for departure in self._departures[self._find_departure_index(place.since) :]:
            if departure.ticket < place.ticket:
                ranks.append((departure.time_us, ranks[-1][1] + (1 if departure.is_return else -1)))
        return ranks

    def join(self, courier_id: str, now_us: int, ticket: int) -> None:
        """Insert a courier behind everyone with an earlier ticket. ``now_us`` is the market time."""
        rank = self.count_ahead(ticket)
        self._move_those_behind(ticket, now_us, is_return=True)

        insort(self._tickets, ticket)
        self._places[courier_id] = QueuePlace(
            joined_us=now_us, no_shows=0, ranks=((now_us, rank),), ticket=ticket, since=self._next_departure
        )
        if ticket < self._tickets[-1]:
            self._places = dict(sorted(self._places.items(), key=lambda item: item[1].ticket))

    def leave(self, courier_id: str, now_us: int) -> None:
        """Remove a courier, moving up everyone behind them."""
        ticket = self._places.pop(courier_id).ticket
        del self._tickets[self.count_ahead(ticket)]
        self._move_those_behind(ticket, now_us, is_return=False)

    def _move_those_behind(self, ticket: int, now_us: int, *, is_return: bool) -> None:
        if not self._tickets or ticket > self._tickets[-1]:
            return  # nobody is behind

        self._departures.append(Departure(self._next_departure, now_us, ticket, is_return))
        self._next_departure += 1

        if len(self._departures) >= self._prune_at:
            self._departures = self._find_needed_departures()
            self._prune_at = max(PRUNE_THRESHOLD, 2 * len(self._departures))

    def record_answer(self, courier_id: str, *, silent: bool = False, declined: bool = False) -> None:
        """Count an unanswered (``silent``) or declined offer. Any answer resets the no-show count."""
        place = self._places[courier_id]
        no_shows = place.no_shows + 1 if silent else 0
        declines = place.declines + 1 if declined else place.declines
        self._places[courier_id] = replace(place, no_shows=no_shows, declines=declines)

    def rename(self, erased: Erased) -> None:
        """Replace an erased courier's ID with their pseudonym."""
        self._places = {erased.rename(courier_id): place for courier_id, place in self._places.items()}

    def save_places(self) -> dict[str, QueuePlace]:
        """Return the places in order, with ``since`` renumbered to match ``save_departures``."""
        numbers = [departure.number for departure in self._find_needed_departures()]
        return {
            courier_id: replace(place, since=bisect_left(numbers, place.since))
            for courier_id, place in self._places.items()
        }

    def save_departures(self) -> list[Departure]:
        """Return the departures that are still needed, renumbered from zero."""
        return [replace(departure, number=number) for number, departure in enumerate(self._find_needed_departures())]

    @classmethod
    def restore(cls, places: dict[str, QueuePlace], departures: list[Departure]) -> ZoneQueue:
        """Rebuild a queue from the output of ``save_places`` and ``save_departures``."""
        return cls(
            _places=places,
            _tickets=[place.ticket for place in places.values()],
            _departures=departures,
            _next_departure=len(departures),
            _prune_at=max(PRUNE_THRESHOLD, 2 * len(departures)),
        )

    def _find_departure_index(self, number: int) -> int:
        return bisect_left(self._departures, number, key=lambda departure: departure.number)

    def _find_needed_departures(self) -> list[Departure]:
        """Return the departures that changed the rank of a courier who is still in the queue."""
        # For each rank, the earliest departure that affects that courier or anyone behind them.
        since = list(accumulate((place.since for place in reversed(self._places.values())), min))[::-1]

        departures = []
        for departure in self._departures:
            first_behind = bisect_right(self._tickets, departure.ticket)
            if first_behind < len(since) and since[first_behind] <= departure.number:
                departures.append(departure)
        return departures


@dataclass(slots=True, kw_only=True)
class ZoneQueues(FeatureState):
    """The courier queues for all zones.

    Attributes:
        by_zone: The queues, keyed by zone name.
        zone_of: The zone in which each queued courier is waiting, keyed by courier ID.
    """

    by_zone: dict[str, ZoneQueue] = field(default_factory=dict)
    zone_of: dict[str, str] = field(default_factory=dict)

    def save(self, saved: pb.MarketSnapshot) -> None:
        for zone, queue in self.by_zone.items():
            saved.queue_members.extend(_save_members(zone, queue))
            saved.queue_departures.extend(_save_departures(zone, queue))

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        return cls(
            by_zone=_restore_queues(saved.queue_members, saved.queue_departures),
            zone_of={member.courier_id: member.zone for member in saved.queue_members},
        )

    def rename(self, erased: Erased, _touched: TouchedRecords) -> None:
        if erased.person_id in self.zone_of:
            self.by_zone[self.zone_of[erased.person_id]].rename(erased)
            rename_key(self.zone_of, erased)


def _save_members(zone: str, queue: ZoneQueue) -> list[pb.QueueMember]:
    return [
        pb.QueueMember(
            zone=zone,
            courier_id=courier_id,
            join_time=timestamp(place.joined_us),
            no_shows=place.no_shows,
            ranks=[pb.QueueRank(time=timestamp(time_us), ahead=ahead) for time_us, ahead in place.ranks],
            departures_before=place.since,
            declines=place.declines,
            ticket=place.ticket,
        )
        for courier_id, place in queue.save_places().items()
    ]


def _save_departures(zone: str, queue: ZoneQueue) -> list[pb.QueueDeparture]:
    return [
        pb.QueueDeparture(
            zone=zone, time=timestamp(departure.time_us), ticket=departure.ticket, is_return=departure.is_return
        )
        for departure in queue.save_departures()
    ]


def _restore_queues(members: Iterable[pb.QueueMember], departures: Iterable[pb.QueueDeparture]) -> dict[str, ZoneQueue]:
    """Rebuild each zone's queue from a snapshot. Raise ValueError if a place has no ticket."""
    places: dict[str, dict[str, QueuePlace]] = {}
    for member in members:
        if not member.ticket:  # the migration cannot recognise a snapshot of 0.3.0 in a later version's backup
            raise ValueError("a queue place has no ticket")

        queue = places.setdefault(member.zone, {})
        ranks = tuple((timestamp_us(rank.time), rank.ahead) for rank in member.ranks)
        place = QueuePlace(
            joined_us=timestamp_us(member.join_time),
            no_shows=member.no_shows,
            ranks=ranks,
            ticket=member.ticket,
            since=member.departures_before,
            declines=member.declines,
        )
        queue[member.courier_id] = place

    departures_by_zone: dict[str, list[Departure]] = {}
    for departure in departures:
        zone_departures = departures_by_zone.setdefault(departure.zone, [])
        zone_departures.append(
            Departure(len(zone_departures), timestamp_us(departure.time), departure.ticket, departure.is_return)
        )

    return {zone: ZoneQueue.restore(queue, departures_by_zone.get(zone, [])) for zone, queue in places.items()}


def build_queue_place(zone: str, courier_id: str, queue: ZoneQueue) -> pb.QueuePlace:
    """Build a ``QueuePlace`` message for a courier, including their rank history."""
    place = queue[courier_id]
    return pb.QueuePlace(
        zone=zone,
        courier_id=courier_id,
        join_time=timestamp(place.joined_us),
        no_shows=place.no_shows,
        declines=place.declines,
        ranks=[pb.QueueRank(time=timestamp(at_us), ahead=ahead) for at_us, ahead in queue.ranks(courier_id)],
    )
