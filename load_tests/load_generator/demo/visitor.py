"""Drive the car for a demo visitor who plays a courier. The visitor answers offers and reports progress by hand."""

import asyncio
from contextlib import suppress

from dispatcher.core.times import timestamp_us
from dispatcher.market.job_model.stops import get_stop, to_point
from gig.client import AsyncCourierClient, CallError
from gig.v1 import pb
from load_tests.cities.city import CityPoint, Traffic
from load_tests.cities.routes import Routers
from load_tests.load_generator.people.clock import MarketClock
from load_tests.load_generator.people.driving import Drive

# Wall-clock seconds between location updates.
STEP_S = 0.5
# A visitor who leaves the car at a stop for this many market seconds is considered absent.
MAX_STOP_S = 1200.0


def add_car_to_link(invitation: str, start: CityPoint) -> str:
    """Return a link to a courier page that goes online at ``start`` and ignores the device's location."""
    return invitation.replace("#", f"?car={start.latitude:.4f},{start.longitude:.4f}#")


class VisitorCar:
    """Drives to the courier's next stop, and takes an absent visitor offline so that they do not hold up jobs.

    It polls with unary RPCs, because each courier is limited to one stream and the courier page is using it.
    """

    def __init__(self, courier: AsyncCourierClient, city: Traffic, routers: Routers | None = None) -> None:
        self._routers = routers
        self._courier = courier
        self._city = city
        self._drive: Drive | None = None
        self._offer_expires_us = 0

    async def run(self, clock: MarketClock) -> None:
        """Drive until cancelled."""
        while True:
            # Requests fail before the first shift starts, and whenever the visitor goes offline mid-step.
            with suppress(CallError):
                await self.step(clock, clock.seconds())
            await asyncio.sleep(STEP_S)

    async def step(self, clock: MarketClock, now_s: float) -> None:
        """Report the car's position at ``now_s`` (in market seconds) if the courier is online."""
        work = await self._courier.state()
        missed_offer = not work.jobs and 0 < self._offer_expires_us <= clock.to_unix_us(now_s)
        self._offer_expires_us = timestamp_us(work.offer.expire_time)
        self._drive = self._plan_drive(work, now_s)
        if not work.HasField("live_position"):
            return

        latitude, longitude = self._drive.position_at(now_s) if self._drive else to_point(work.live_position.position)
        batch = pb.LocationBatch(latitudes=[latitude], longitudes=[longitude])
        await self._courier.call(pb.ReportLocationsRequest(locations=batch))

        abandoned_job = self._drive is not None and now_s > self._drive.until_s + MAX_STOP_S
        if (missed_offer or abandoned_job) and not work.courier.closing:
            await self._courier.call(pb.GoOfflineRequest())

    def _plan_drive(self, work: pb.GetCourierResponse, now_s: float) -> Drive | None:
        """Return the drive to the next stop, or None if there is no stop."""
        if not work.courier.plan:
            return None

        stop = work.courier.plan[0]
        job = {job.job_id: job for job in work.jobs}[stop.job_id]
        end = CityPoint(*to_point(get_stop(job, stop.stop_id).place.position), key=0)
        if self._drive is not None and self._drive.end == end:
            return self._drive

        here = to_point(work.live_position.position)
        routers = self._routers
        if routers and (line := routers.find_line(here, (end.latitude, end.longitude), min(routers.urls))):
            return Drive(CityPoint(*here, key=0), end, now_s, now_s + line.duration_s, line)

        leg = self._city.leg(self._city.nearest(*here), self._city.nearest(end.latitude, end.longitude), now_s)
        return Drive(CityPoint(*here, key=0), end, now_s, now_s + leg.seconds)
