"""The couriers in a round and their plans (the stops they have already accepted)."""

from dataclasses import dataclass
from functools import lru_cache
from typing import Any

import numpy as np

from geo.units import Bools, Floats, Ints
from matching.loads import AMOUNTS
from matching.problem.columns import MISSING, Capabilities


@dataclass(frozen=True, slots=True, kw_only=True)
class Plans:
    """The S stops that couriers have accepted but not yet served, grouped by courier in visiting order.

    Attributes:
        first_stop (couriers + 1,): Courier c has stops first_stop[c] to first_stop[c + 1] - 1.
        earliest_s, latest_s (S,): The hard time window. All times are in seconds from now.
        due_s (S,): The promised time.
        pickup_stop (S,): A drop-off's corresponding pickup. MISSING for other stops and for jobs already on board.
        previous_stop (S,): The same job's preceding stop, or MISSING.
        ride_limit_s (S,): The maximum ride time, measured from the pickup, or from now if the job is on board.
        is_pickup (S,): Whether this is the job's first stop.
        service_s (S,): As in ``JobStops``.
        is_parcel (S,): As in ``OpenJobs``.
        ready_spread_s (S,): For a pickup, as in ``OpenJobs``.
        load (S, AMOUNTS): The load change at the stop, negative for a drop-off.
        aboard (couriers, AMOUNTS): Each vehicle's current load.
        reorder (couriers,): Whether the stops may be resequenced.
    """

    first_stop: Ints
    latitude: Floats
    longitude: Floats
    earliest_s: Floats
    latest_s: Floats
    due_s: Floats
    pickup_stop: Ints
    previous_stop: Ints
    ride_limit_s: Floats
    is_pickup: Bools
    is_parcel: Bools
    ready_spread_s: Floats
    service_s: Floats
    load: Ints
    aboard: Ints
    reorder: Bools

    @classmethod
    @lru_cache(maxsize=128)  # most rounds have no plans
    def none(cls, couriers: int) -> Plans:
        """Return an empty plan for each courier. The result is cached, so do not modify it."""
        floats = np.zeros(0)
        ints = np.zeros(0, np.int64)

        return cls(
            first_stop=np.zeros(couriers + 1, np.int64),
            latitude=floats,
            longitude=floats,
            earliest_s=floats,
            latest_s=floats,
            due_s=floats,
            pickup_stop=ints,
            previous_stop=ints,
            ride_limit_s=floats,
            is_parcel=np.zeros(0, bool),
            ready_spread_s=np.zeros(0),
            is_pickup=np.zeros(0, bool),
            service_s=floats,
            load=np.zeros((0, AMOUNTS), np.int64),
            aboard=np.broadcast_to(np.int64(0), (couriers, AMOUNTS)),  # takes no memory in the cache
            reorder=np.zeros(couriers, bool),
        )

    def __len__(self) -> int:
        return int(self.latitude.size)

    @property
    def lengths(self) -> Ints:
        """The number of stops per courier, shape (couriers,)."""
        return self.first_stop[1:] - self.first_stop[:-1]


@dataclass(frozen=True, slots=True, kw_only=True)
class Couriers:
    """The couriers considered in a round. Each column has shape (n,).

    Attributes:
        latitude, longitude: The start location.
        starts_in_s: The start time, in seconds from now.
        pace: A multiplier on travel times, such as 2 for a courier who is half as fast.
        profile: The routing profile (``geo.travel.models.Profile``). Always 0 without a road network.
        free_later: Whether the courier is still on a job. Such couriers count as supply but cannot get offers yet.
        idle_s: How long the courier has been idle.
        shift_left_s: The time until the shift ends, or infinity.
        income_gap: How far the courier's hourly earnings fall below the market average, from 0 to 1.
        destination_latitude, destination_longitude: Where the courier wants to end up, or NaN.
        reserved_in_s: The time until the courier's next reserved job starts, or infinity.
        reserved_latitude, reserved_longitude: That job's pickup location.
        queue_zone: The index of the zone where the courier is queuing, or MISSING.
        queue_rank: The courier's zero-based position in that queue.
    """

    latitude: Floats
    longitude: Floats
    idle_s: Floats
    shift_left_s: Floats
    capabilities: Capabilities
    starts_in_s: Floats
    pace: Floats
    profile: Ints
    free_later: Bools
    income_gap: Floats
    destination_latitude: Floats
    destination_longitude: Floats
    reserved_in_s: Floats
    reserved_latitude: Floats
    reserved_longitude: Floats
    queue_zone: Ints
    queue_rank: Ints
    plans: Plans

    @classmethod
    def build_unrestricted(
        cls, latitude: Floats, longitude: Floats, capabilities: Capabilities, **columns: Any
    ) -> Couriers:
        """Build couriers who are available now and have no restrictions. ``columns`` overrides the defaults."""
        count = latitude.size
        defaults: dict[str, Any] = {
            "idle_s": np.zeros(count),
            "shift_left_s": np.full(count, np.inf),
            "starts_in_s": np.zeros(count),
            "pace": np.ones(count),
            "profile": np.zeros(count, np.int64),
            "free_later": np.zeros(count, bool),
            "income_gap": np.zeros(count),
            "destination_latitude": np.full(count, np.nan),
            "destination_longitude": np.full(count, np.nan),
            "reserved_in_s": np.full(count, np.inf),
            "reserved_latitude": np.zeros(count),
            "reserved_longitude": np.zeros(count),
            "queue_zone": np.full(count, MISSING),
            "queue_rank": np.zeros(count, np.int64),
            "plans": Plans.none(count),
        }

        return cls(latitude=latitude, longitude=longitude, capabilities=capabilities, **(defaults | columns))

    @property
    def idle(self) -> Bools:
        """Whether each courier is available now and has no accepted stops, shape (n,)."""
        is_idle: Bools = (self.plans.lengths == 0) & ~self.free_later
        return is_idle

    @property
    def profiles(self) -> list[int]:
        """The routing profiles in use, in ascending order."""
        return np.flatnonzero(np.bincount(self.profile)).tolist()

    def __len__(self) -> int:
        return int(self.latitude.size)
