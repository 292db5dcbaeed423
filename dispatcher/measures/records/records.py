"""The container for the records shared by all measures, including area lookup and scheduled reminders."""

from collections import Counter, deque
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cached_property
from typing import Annotated

from pydantic import PlainSerializer, PlainValidator

from dispatcher.core.times import LATEST_US
from dispatcher.measures.records.couriers import STATES, Corrections, CourierRecord
from dispatcher.measures.records.distance_tracker import DistanceTracker
from dispatcher.measures.records.jobs import LiveJob, MoneyTotals, Offers
from dispatcher.measures.records.past import Past
from dispatcher.measures.records.policy_parameters import PolicyParameters
from dispatcher.measures.records.price_history import PriceHistory, Prices
from dispatcher.measures.records.window import WHOLE_LOG, Window
from dispatcher.measures.records.work_time import WorkTime
from geo.positions.cells import AREA_RESOLUTION, cell_at, cell_centre
from geo.zones.geojson import is_default_name, zones_from_log
from geo.zones.zone_set import Rule, ZoneSet

# Zone classes are looked up at the centre of a position's H3 cell at this resolution (about 0.1 km²).
FINE_RESOLUTION = 9
# The width of the grid squares used for planar positions, in metres.
SQUARE_M = 2_000


class AreaLookup:
    """Maps a position to its zone class, falling back to its grid cell. ``geojson`` defines the market's zones."""

    def __init__(self, geojson: str = "") -> None:
        self.geojson = geojson
        self._has_classes = '"class"' in geojson
        self._classes: dict[int, str] = {}
        self._names: dict[int, str] = {}

    @cached_property
    def zones(self) -> ZoneSet:
        return zones_from_log(self.geojson)

    def _find_cell(self, latitude: float, longitude: float, planar: bool) -> str:
        if planar:
            return f"{latitude // SQUARE_M:.0f},{longitude // SQUARE_M:.0f}"
        return str(cell_at(latitude, longitude, AREA_RESOLUTION))

    def find_area(self, latitude: float, longitude: float, planar: bool) -> str:
        if not self._has_classes or planar:
            return self._find_cell(latitude, longitude, planar)

        fine_cell = cell_at(latitude, longitude, FINE_RESOLUTION)
        zone_class = self._classes.get(fine_cell)
        if zone_class is None:
            zone_class = self.zones.find_class(*cell_centre(fine_cell))
            self._classes[fine_cell] = zone_class

        return zone_class or self._find_cell(latitude, longitude, planar)

    def find_zone_name(self, cell: int) -> str:
        """Return the name of the smallest named zone at a cell's centre, or "". A sole service area says nothing."""
        if cell not in self._names:
            is_divided = sum(zone.rule is Rule.SERVICE_AREA for zone in self.zones.zones) > 1
            zones = [
                zone
                for zone in self.zones.at(*cell_centre(cell))
                if (is_divided or zone.rule is not Rule.SERVICE_AREA) and not is_default_name(zone.name)
            ]
            self._names[cell] = min(zones, key=lambda zone: zone.polygon.area).name if zones else ""
        return self._names[cell]


# Snapshots store only the GeoJSON, and the zones are rebuilt from it on load.
StoredAreaLookup = Annotated[AreaLookup, PlainValidator(AreaLookup), PlainSerializer(lambda areas: areas.geojson)]


@dataclass(slots=True)
class Reminder:
    """A timer associated with a courier.

    Attributes:
        due_us: When the timer fires, in Unix microseconds.
        group: A label passed to the handler, such as the courier's cohort.
        number: A value passed to the handler, such as the courier's earnings when the timer was set.
    """

    due_us: int
    courier_id: str
    group: str
    number: int


@dataclass(slots=True, kw_only=True)
class Records:
    """The state and running totals shared by all measures. Timestamps are in Unix microseconds.

    Attributes:
        window: The time window that the totals cover.
        is_weekly: Whether earnings cover only the current week, as on a server. If so, the window is the whole log.
        is_in_window: Whether the current event belongs to the window.
        outside_ids: The IDs of jobs, reviews and pay adjustments that started outside the window.
        events_outside: The number of events that do not belong to the window.
        opened_us: The time of the first event.
        next_due_us: When the week ends, a rate starts or the next reminder is due, whichever comes first.
        next_rate_us: When the next rate of a shift's pay floor takes effect.
        jobs_ended: The number of endings as they were logged, by state. See ``count_outcomes`` for the jobs.
        ended: The IDs of the jobs ended by the current event. Their records are deleted once it has been handled.
        couriers: The records of couriers who have been online in the last five weeks.
        online: Maps each online courier's ID to the start of their shift.
        week_adjustments: The decision IDs of this week's pay adjustments.
        open_reviews: Maps each open review's ID to the time it was opened.
        last_review: The ID and opening time of the most recently decided review.
        reminders: The pending reminders of each kind, in chronological order.
        milestones: The sequence numbers of events that a report needs even if they fall outside its period: the
            market's opening, policies, profiles, and the shift that created each courier's record.
    """

    window: Window = WHOLE_LOG
    is_weekly: bool = True
    is_in_window: bool = True
    outside_ids: set[str] = field(default_factory=set)
    events_outside: int = 0

    sequence: int = 0
    opened_us: int = 0
    now_us: int = 0
    next_due_us: int = 0
    next_rate_us: int = LATEST_US
    week_start_us: int = 0
    week_end_us: int = 0
    policy: PolicyParameters = field(default_factory=PolicyParameters)
    jobs: dict[str, LiveJob] = field(default_factory=dict)
    jobs_placed: Counter[str] = field(default_factory=Counter)
    jobs_ended: Counter[str] = field(default_factory=Counter)
    ended: list[str] = field(default_factory=list)
    past: Past = field(default_factory=Past)
    couriers: dict[str, CourierRecord] = field(default_factory=dict)
    online: dict[str, int] = field(default_factory=dict)
    work: WorkTime = field(default_factory=WorkTime)
    offers: Offers = field(default_factory=Offers)
    money: MoneyTotals = field(default_factory=MoneyTotals)
    price_history: PriceHistory = field(default_factory=PriceHistory)
    distances: DistanceTracker = field(default_factory=DistanceTracker)
    areas: StoredAreaLookup = field(default_factory=AreaLookup)
    corrections: Corrections = field(default_factory=Corrections)
    week_adjustments: list[str] = field(default_factory=list)
    open_reviews: dict[str, int] = field(default_factory=dict)
    last_review: tuple[str, int] = ("", 0)
    reminders: dict[str, deque[Reminder]] = field(default_factory=dict)
    milestones: list[int] = field(default_factory=list)

    @property
    def is_after_window(self) -> bool:
        """Whether the current event is too late to affect scores or standings as of the end of the window."""
        return not self.is_in_window and self.now_us > self.window.end_us

    @property
    def floor_per_hour(self) -> int:
        """The hourly pay floor in minor units, as of now or the end of the window, whichever is earlier."""
        return self.policy.get_floor_per_hour(min(self.now_us, self.window.end_us))

    @property
    def prices_as_of_us(self) -> int:
        """The time that decides which price changes are recent. A window compares all its jobs with one baseline."""
        return self.now_us if self.is_weekly else min(self.now_us, self.window.start_us)

    def list_price_changes(self) -> list[Prices]:
        return self.price_history.list_changes(self.prices_as_of_us)

    def count_jobs_by_state(self) -> Counter[str]:
        """Return job counts by state, covering both live jobs and all the jobs in the window that have ended."""
        return Counter(job.state for job in self.jobs.values()) + self.count_outcomes()

    def count_outcomes(self) -> Counter[str]:
        """Return the number of the window's ended jobs, by the state in their latest record."""
        return self.jobs_ended + self.past.revised_ends

    def find_courier(self, number: int) -> CourierRecord | None:
        """Search for the courier with a number, and return None if they have been forgotten."""
        return next((courier for courier in self.couriers.values() if courier.number == number), None)

    def count_couriers_by_state(self) -> Counter[str]:
        return Counter([STATES[self.couriers[courier_id].phase] for courier_id in self.online])

    def review_opened_us(self, review_id: str) -> int | None:
        """Return when a review was opened, or None unless it is still open or is the most recently decided one."""
        last_id, opened_us = self.last_review
        if review_id and review_id == last_id:
            return opened_us
        return self.open_reviews.get(review_id)

    def remind(self, kind: str, reminder: Reminder) -> None:
        """Schedule a reminder for the handlers of ``kind``. Reminders of one kind must be added in due order."""
        self.reminders.setdefault(kind, deque()).append(reminder)
        self.next_due_us = min(self.next_due_us, reminder.due_us)

    def pop_due_reminders(self, now_us: int) -> Iterator[tuple[str, Reminder]]:
        """Remove the reminders that are due, and yield them as (kind, reminder) pairs."""
        for kind, reminders in list(self.reminders.items()):
            while reminders and reminders[0].due_us <= now_us:
                yield kind, reminders.popleft()

    def set_next_due(self) -> None:
        reminder_times_us = [reminders[0].due_us for reminders in self.reminders.values() if reminders]
        self.next_due_us = min([self.week_end_us, self.next_rate_us, *reminder_times_us])

    def rename(self, person_id: str, pseudonym: str) -> None:
        """Replace an erased person's ID with their pseudonym, preserving the order of all entries."""
        self.couriers = {pseudonym if key == person_id else key: record for key, record in self.couriers.items()}
        self.online = {pseudonym if key == person_id else key: since for key, since in self.online.items()}

        client_fares = self.price_history.client_fares
        if person_id in client_fares:
            client_fares[pseudonym] = client_fares.pop(person_id)

        for job in self.jobs.values():
            if job.courier_id == person_id:
                job.courier_id = pseudonym

        for reminders in self.reminders.values():
            for reminder in reminders:
                if reminder.courier_id == person_id:
                    reminder.courier_id = pseudonym
