"""The state of a simulated courier: position, destination and shift."""

from __future__ import annotations

from dataclasses import dataclass
from typing import NamedTuple

from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb


class Stop(NamedTuple):
    """A stop of a courier's plan. ``kind``: a value of StopKind. ``number``: as in ``PlanStop``."""

    job_id: str
    kind: int
    number: int = 0

    @classmethod
    def of(cls, planned: job_pb.PlanStop) -> Stop:
        """Return a stop of the market's plan."""
        return cls(planned.job_id, planned.kind, planned.number)


@dataclass(slots=True)
class SimulatedCourier:
    """A courier's state in a replay. Times in microseconds of the market.

    ``number`` comes from the trace and is the same under every policy. While the courier is on the way, ``latitude``
    and ``longitude`` are where they left at ``left_us``.
    """

    courier_id: str
    number: int
    vehicle: types_pb.VehicleType = types_pb.VEHICLE_TYPE_CAR
    shift_end_us: int = 0
    on_shift: bool = False
    online: bool = False
    # The shift is over; the courier goes offline after the present jobs.
    leaving: bool = False
    latitude: float = 0.0
    longitude: float = 0.0
    to_latitude: float = 0.0
    to_longitude: float = 0.0
    left_us: int = 0
    arrive_us: int = 0
    heading: Stop | None = None
    # Counts departures, so that an arrival is ignored if the courier has been sent elsewhere since.
    departure: int = 0
    # At a stop, handing over.
    serving: bool = False
    # Row and kind of the stop that the courier has just left.
    came_from: tuple[int, int] | None = None
    # Where the shift began.
    base: tuple[float, float] = (0.0, 0.0)
    free_us: int = 0
    # Counts the periods without a job since the day began.
    idle_period: int = 0

    def stand(self, latitude: float, longitude: float) -> None:
        """Stop at a position."""
        self.latitude = self.to_latitude = latitude
        self.longitude = self.to_longitude = longitude
        self.left_us = self.arrive_us = 0

    def leave_for(self, stop: Stop | None, latitude: float, longitude: float, now: int, arrive_us: int) -> None:
        """Leave for a position; ``stop`` is None without a job."""
        self.heading, self.to_latitude, self.to_longitude = stop, latitude, longitude
        self.left_us, self.arrive_us = now, arrive_us
        self.departure += 1

    def at(self, now: int) -> tuple[float, float]:
        """Return the position, on a straight line between the last departure and the destination."""
        if now >= self.arrive_us:
            return self.to_latitude, self.to_longitude
        share = (now - self.left_us) / (self.arrive_us - self.left_us)
        return (
            self.latitude + share * (self.to_latitude - self.latitude),
            self.longitude + share * (self.to_longitude - self.longitude),
        )
