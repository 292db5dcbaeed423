"""The open jobs in a round, with their stops and ride times."""

from dataclasses import dataclass
from functools import reduce
from typing import Any

import numpy as np

from geo.travel.models import TravelTime
from geo.travel.roads.model import by_profile
from geo.units import Bools, Floats, Ints
from matching.problem.columns import ANY_VEHICLE, MISSING, Capabilities, Masks
from matching.problem.couriers import Couriers

# Every job has a pickup and a drop-off.
MIN_STOPS = 2


@dataclass(frozen=True, slots=True, kw_only=True)
class JobStops:
    """The S stops of all open jobs, grouped by job in visiting order.

    Attributes:
        first_stop (jobs + 1,): Job j has stops first_stop[j] to first_stop[j + 1] - 1.
        earliest_s, latest_s, due_s (S,): As in ``Plans``.
        service_s (S,): The time from arrival to departure, or NaN to use the travel model's service time.
        load (S, AMOUNTS): The load change at the stop.
    """

    first_stop: Ints
    latitude: Floats
    longitude: Floats
    earliest_s: Floats
    latest_s: Floats
    due_s: Floats
    service_s: Floats
    load: Ints

    @property
    def lengths(self) -> Ints:
        """The number of stops per job, shape (jobs,)."""
        return np.diff(self.first_stop)

    def shapes(self, jobs: Ints) -> Ints:
        """Return a grouping key for each set of jobs (P, m). Sets share a key if their stop counts match job by job."""
        lengths = self.lengths
        if not lengths.size or lengths.max() == MIN_STOPS:
            return np.zeros(len(jobs), np.int64)

        _, keys = np.unique(lengths[jobs], axis=0, return_inverse=True)
        return keys.reshape(-1)


@dataclass(frozen=True, slots=True)
class RideTimes:
    """Stop times for jobs served directly, without pooling. Each array has one value per job-courier pair.

    Attributes:
        stops: One (ride_s, earliest_s, due_s, latest_s) tuple per stop. ``ride_s`` is the time from the pickup until
            the stop is served, excluding waits. The rest are in seconds from now: the earliest time allowed by the time
            windows after the pickup, the promised time and the hard deadline. Shorter jobs are padded by repeating
            their drop-off with no promised time.
    """

    stops: list[tuple[Floats, Floats, Floats, Floats]]

    @property
    def ride_s(self) -> Floats:
        """The time from the pickup until the drop-off is served, without waits."""
        return self.stops[-1][0]

    def pickup_by_s(self, *, hard: bool = False) -> Floats:
        """Return the latest pickup time that keeps every stop on time, in seconds from now, or -infinity.

        If ``hard`` is true, use the hard deadlines instead of the promised times.
        """
        latest_pickups_s = []
        for ride_s, earliest_s, due_s, latest_s in self.stops:
            deadline_s = latest_s if hard else due_s
            latest_pickups_s.append(np.where(earliest_s <= deadline_s, deadline_s - ride_s, -np.inf))
        return reduce(np.minimum, latest_pickups_s)

    def waits_s(self, pickup_s: Floats) -> Floats:
        """Return how long a courier waits at the stops after the pickup. Shapes broadcast."""
        ride_s, earliest_s, *_ = self.stops[-1]
        return np.maximum(earliest_s - (pickup_s + ride_s), 0)

    def late_s(self, pickup_s: Floats) -> list[Floats]:
        """Return the lateness of each stop. Shapes broadcast."""
        lateness_s: list[Floats] = []
        for ride_s, earliest_s, due_s, _ in self.stops:
            served_s = np.maximum(pickup_s + ride_s, earliest_s)
            lateness_s.append(np.maximum(served_s - due_s, 0))
        return lateness_s


@dataclass(frozen=True, slots=True)
class Rides:
    """The direct ride through each job's ``stops``, according to the travel model.

    Attributes:
        leg_s (profiles, S): The travel time from the job's previous stop, per routing profile; 0 for a pickup.
        leaves_s (S,): The dwell time between serving a stop and departing.
        service_s: The time between arriving at a stop and serving it.
    """

    stops: JobStops
    couriers: Couriers
    leg_s: Floats
    leaves_s: Floats
    service_s: float

    @classmethod
    def from_stops(cls, stops: JobStops, travel: TravelTime, couriers: Couriers, at_s: float) -> Rides:
        """Compute the rides through ``stops`` for a round at Unix time ``at_s``."""
        is_pickup = mark_pickups(stops)
        later_stops = np.flatnonzero(~is_pickup)
        origins = stops.latitude[later_stops - 1], stops.longitude[later_stops - 1]
        destinations = stops.latitude[later_stops], stops.longitude[later_stops]

        profile_count = couriers.profile.max(initial=0) + 1
        leg_s = np.zeros((profile_count, stops.latitude.size))
        for profile in range(profile_count):
            _, seconds = by_profile(travel, profile).legs(*origins, *destinations, at_s)
            leg_s[profile, later_stops] = seconds

        return cls(
            stops=stops,
            couriers=couriers,
            leg_s=leg_s,
            leaves_s=compute_stay_s(stops.service_s, is_pickup, travel),
            service_s=travel.half_dropoff_service_s,
        )

    @property
    def stay_s(self) -> Floats:
        """The time from the drop-off until the courier leaves, shape (jobs,)."""
        return self.leaves_s[self.stops.first_stop[1:] - 1]

    @property
    def trip_s(self) -> Floats:
        """The travel time from pickup to drop-off via any intermediate stops, shape (profiles, jobs)."""
        return np.add.reduceat(self.leg_s, self.stops.first_stop[:-1], axis=1)

    def for_couriers(self, job: Ints, courier: Ints) -> RideTimes:
        """Return the ride times for the given jobs and couriers. Shapes broadcast."""
        return self.at_pace(job, self.couriers.pace[courier], self.couriers.profile[courier])

    def at_pace(self, job: Ints, pace: Floats, profile: Ints | int = 0) -> RideTimes:
        """Return the ride times for the given jobs, paces and routing profiles. Shapes broadcast.

        A stop is served at max(t + c, e), where t is when the previous stop is served, c is the time between the two,
        and e is the start of its time window. Unrolling this recurrence gives max(pickup + ride_s, earliest_s).
        """
        stops = self.stops
        pickup = stops.first_stop[job]
        lengths = stops.lengths[job]

        ride_s = np.zeros(())
        earliest_s = np.full((), -np.inf)
        times = [(ride_s, earliest_s, stops.due_s[pickup], stops.latest_s[pickup])]
        for index in range(1, int(lengths.max(initial=MIN_STOPS))):
            # Jobs with fewer stops repeat their drop-off.
            exists = lengths > index
            stop = pickup + np.minimum(index, lengths - 1)
            step_s = np.where(exists, self.leaves_s[stop - 1] + self.leg_s[profile, stop] * pace + self.service_s, 0)
            ride_s = ride_s + step_s
            earliest_s = np.maximum(earliest_s + step_s, stops.earliest_s[stop])
            due_s = np.where(exists, stops.due_s[stop], np.inf)
            times.append((ride_s, earliest_s, due_s, stops.latest_s[stop]))

        return RideTimes(times)


def mark_pickups(stops: JobStops) -> Bools:
    """Return a mask that selects each job's first stop, its pickup, shape (S,)."""
    is_pickup = np.zeros(stops.latitude.size, bool)
    is_pickup[stops.first_stop[:-1]] = True
    return is_pickup


def compute_stay_s(service_s: Floats, is_pickup: Bools, travel: TravelTime) -> Floats:
    """Return the dwell time after each stop is served. ``service_s`` is defined as in ``JobStops``."""
    half_service_s = np.where(is_pickup, travel.half_pickup_service_s, travel.half_dropoff_service_s)
    return np.where(np.isnan(service_s), half_service_s, np.maximum(service_s - half_service_s, 0.0))


@dataclass(frozen=True, slots=True, kw_only=True)
class OpenJobs:
    """Jobs waiting for a courier. Each column has shape (n,), and times are in seconds from now.

    Attributes:
        latitude, longitude: The pickup location.
        to_latitude, to_longitude: The drop-off location.
        age_s: How long the job has waited for a courier. A negative age gives the job lower priority.
        ready_in_s: The requested pickup time, negative if it has passed.
        ready_spread_s: The typical error in the ready time if it is an estimate, otherwise 0.
        due_in_s: The promised arrival time, or infinity.
        latest_pickup_s: The hard pickup deadline, or infinity.
        ride_limit_s: The maximum ride time from pickup to drop-off, or infinity.
        barred: A bit mask of the vehicle types excluded by geofences.
        queue_zone: The index of the pickup's queue zone, or MISSING.
        unmet_skills: The number of required skills that no courier in the problem has. These are not encoded in
            ``needs``, and a job that requires one has no candidates.
        is_parcel: Whether the job only has to arrive by its promised time. Until then, only driving incurs a cost.
        stops: None if every job is a plain pickup and drop-off with no per-stop times. In that case ``needs`` contains
            the load between the two; otherwise it contains the peak load.
    """

    latitude: Floats
    longitude: Floats
    to_latitude: Floats
    to_longitude: Floats
    age_s: Floats
    ready_in_s: Floats
    ready_spread_s: Floats
    needs: Capabilities
    due_in_s: Floats
    latest_pickup_s: Floats
    ride_limit_s: Floats
    barred: Masks
    queue_zone: Ints
    unmet_skills: Ints
    is_parcel: Bools
    stops: JobStops | None = None

    @classmethod
    def build_unrestricted(
        cls, latitude: Floats, longitude: Floats, to_latitude: Floats, to_longitude: Floats, **columns: Any
    ) -> OpenJobs:
        """Build jobs that any courier can serve at any time. ``columns`` overrides the defaults."""
        count = latitude.size
        defaults: dict[str, Any] = {
            "age_s": np.zeros(count),
            "ready_in_s": np.zeros(count),
            "ready_spread_s": np.zeros(count),
            "needs": Capabilities.build_uniform(count, vehicles=ANY_VEHICLE),
            "due_in_s": np.full(count, np.inf),
            "latest_pickup_s": np.full(count, np.inf),
            "ride_limit_s": np.full(count, np.inf),
            "barred": np.zeros(count, np.int64),
            "queue_zone": np.full(count, MISSING),
            "is_parcel": np.zeros(count, bool),
            "unmet_skills": np.zeros(count, np.int64),
        }

        return cls(
            latitude=latitude,
            longitude=longitude,
            to_latitude=to_latitude,
            to_longitude=to_longitude,
            **(defaults | columns),
        )

    def __len__(self) -> int:
        return int(self.latitude.size)

    def all_stops(self) -> JobStops:
        """Return the stops of all jobs."""
        return self.ends() if self.stops is None else self.stops

    def ends(self) -> JobStops:
        """Return just the pickup and drop-off of each job, without intermediate stops."""
        forever = np.full(len(self), np.inf)
        load = self.needs.load

        return JobStops(
            first_stop=MIN_STOPS * np.arange(len(self) + 1),
            latitude=_interleave(self.latitude, self.to_latitude),
            longitude=_interleave(self.longitude, self.to_longitude),
            earliest_s=_interleave(self.ready_in_s, -forever),
            latest_s=_interleave(self.latest_pickup_s, forever),
            due_s=_interleave(forever, self.due_in_s),
            service_s=np.full(MIN_STOPS * len(self), np.nan),
            load=np.stack([load, -load], axis=1).reshape(-1, load.shape[1]),
        )


def _interleave(pickup: Floats, dropoff: Floats) -> Floats:
    """Interleave the values: the pickup and drop-off of the first job, then of the second, and so on."""
    return np.stack([pickup, dropoff], axis=1).reshape(-1)
