"""Track each courier's current position and last contact time, for use by RPC handlers and the scheduler."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sized
from dataclasses import dataclass

import numpy as np

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.times import duration, duration_us, timestamp, timestamp_us
from dispatcher.market import Market, PositionDelta, queries
from dispatcher.market.job_model.parameters import position_limit_us
from dispatcher.market.state.positions import Phones
from geo.positions.live_index import LiveIndex, PositionUpdates
from geo.positions.presence import Sightings
from geo.units import Ints, from_e7
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import types_pb2 as types_pb
from services.ingest.device_clocks import DeviceClocks
from services.ingest.intake import LocationIntake, PositionTrail
from services.ingest.validation import NOTICE_AFTER, RefusalNotices
from services.runtime.clock import MarketClock
from services.runtime.failures import Failures, Loop


@dataclass(frozen=True, slots=True)
class ClockReading:
    """The time in a message by the device's clock, and its arrival by the market's clock, both in Unix milliseconds."""

    device_ms: int
    received_ms: int

    @classmethod
    def from_message(cls, message: courier_pb.Hello | courier_pb.GoOnline, received_us: int) -> ClockReading | None:
        """Return the reading in a message, or None if it has none."""
        if not message.HasField("client_time"):
            return None
        return cls(message.client_time.ToMilliseconds(), received_us // 1000)


class Positions:
    """The present positions of couriers, and the time when the server last heard from them.

    Args:
        market: Returns the market that is in memory now.
        clock: The market's clock.
        failures: Receives the errors of batches that cannot be processed.
        notify: Sends a notice to a courier by id.
        renew_grace: Called with the courier's id whenever their app makes contact.
        is_in_grace: Returns whether a streaming app's last contact is so recent that no limit applies yet.
        subscriptions: Returns a courier's push subscriptions.
        wake: Called when there are new batches or clock readings, so that the next tick processes them.
    """

    def __init__(
        self,
        market: Callable[[], Market],
        clock: MarketClock,
        failures: Failures,
        notify: Callable[[str, courier_pb.Notice], None],
        renew_grace: Callable[[str], None],
        is_in_grace: Callable[[str], bool],
        subscriptions: Callable[[str], Sized],
        wake: Callable[[], None] = lambda: None,
    ) -> None:
        self._market = market
        self._clock = clock
        self._failures = failures
        self._wake = wake
        self._renew_grace = renew_grace
        self._is_in_grace = is_in_grace
        self._subscriptions = subscriptions

        # The time when the server last heard from each courier, by number. The default is the time of the load.
        self._heard_ms: Ints = np.zeros(0, np.int64)
        self._loaded_ms = 0
        # The same for the app that shows offers. An app that only sends positions does not count.
        self._called_ms: Ints = np.zeros(0, np.int64)

        self.index = LiveIndex()
        self.trail = PositionTrail()
        self.clocks = DeviceClocks(self._logged_offset_ms)
        self._notices = RefusalNotices(
            lambda number, notice: notify(self._courier_id(number), notice), self.clocks.estimate_ms
        )
        self.intake = LocationIntake(
            self.index, self.clocks, self._report, self._notices, self.trail, wake, self._is_planar
        )
        self.phones = Phones(self.sightings, self.index.positions_e7, self.seen, self.intake.rough_fixes)

    def restore_from_log(self, courier_ids: Iterable[str]) -> None:
        """Use the positions on the log after a load of the market, until the couriers report new ones.

        Treat all couriers as heard from just now, except couriers who were already silent.
        """
        self.clocks.clear()
        self._notices.clear()
        market = self._market()
        now_ms = self._clock.now() // 1000

        # Count from the load, because apps could not reach the market before.
        self._loaded_ms = now_ms
        self._grow()
        self._heard_ms.fill(now_ms)
        self._called_ms.fill(now_ms)

        ids = list(courier_ids)
        numbers = queries.courier_numbers(market, ids)
        latitude, longitude = queries.logged_positions_e7(market, numbers)
        seen_ms = np.minimum(queries.logged_position_times_us(market, numbers) // 1000, now_ms)

        rows = zip(numbers.tolist(), latitude.tolist(), longitude.tolist(), seen_ms.tolist(), strict=True)
        for courier_id, row in zip(ids, rows, strict=True):
            courier = queries.courier(market, courier_id)
            if courier.HasField("silent_since"):
                self._heard_ms[row[0]] = timestamp_us(courier.silent_since) // 1000
            self.index.set_position(*row)

    def record_contact(self, courier_id: str, *, from_tracker: bool = False) -> None:
        """Record a sign of life of the courier's phone.

        A tracker app cannot show offers, so its contact does not make the courier count as reachable.
        """
        if not from_tracker:
            self._renew_grace(courier_id)

        number = queries.numbers_by_id(self._market()).get(courier_id)
        if number is None:
            return

        self._heard_ms[number] = self._clock.now() // 1000
        if not from_tracker:
            self._called_ms[number] = self._heard_ms[number]

    def heard_ms(self, number: int) -> int:
        """Return the time when the server last heard from the courier, in Unix milliseconds of the market's clock."""
        return int(self._heard_ms[number])

    def find_quiet(self, numbers: Ints, since_us: int) -> Ints:
        """Return the numbers of the couriers whose phone has made no contact since a market time."""
        quiet: Ints = numbers[self._heard_ms[numbers] * 1000 < since_us]
        return quiet

    def find_stale(self, numbers: Ints, now_us: int) -> Ints:
        """Return the numbers of the couriers whose position is too old for matching, in the given order."""
        oldest_ms = (now_us - position_limit_us(queries.policy(self._market()))) // 1000
        stale: Ints = numbers[self.index.times_ms(numbers) < oldest_ms]
        return stale

    def find_unreachable(self, numbers: Ints, now_us: int) -> list[int]:
        """Return the numbers of the couriers with neither recent contact from their app nor a push subscription."""
        policy = queries.policy(self._market())
        limit_us = duration_us(policy.couriers.contact_limit) or position_limit_us(policy)
        oldest_ms = (now_us - limit_us) // 1000

        unreachable_numbers = []
        for number in numbers[self._called_ms[numbers] < oldest_ms].tolist():
            courier_id = self._courier_id(number)
            if not self._is_in_grace(courier_id) and not self._subscriptions(courier_id):
                unreachable_numbers.append(number)
        return unreachable_numbers

    def _grow(self) -> None:
        """Extend the contact times to all couriers that the market knows."""
        count = len(queries.numbers_by_id(self._market())) + 1  # numbers begin at 1
        if count > self._called_ms.size:
            self._heard_ms = np.append(self._heard_ms, np.full(count, self._loaded_ms))
            self._called_ms = np.append(self._called_ms, np.full(count, self._loaded_ms))

    def find_old_positions(self, now_us: int) -> frozenset[int]:
        """Return the numbers of couriers online whose position is too old for matching."""
        return frozenset(self.find_stale(queries.online_couriers(self._market()), now_us).tolist())

    def stale_online(self, now_us: int) -> frozenset[int]:
        """Return the numbers of couriers online whom matching leaves out: for an old position, or as unreachable."""
        online = queries.online_couriers(self._market())
        return frozenset((*self.find_stale(online, now_us).tolist(), *self.find_unreachable(online, now_us)))

    def get_live_position(self, courier_id: str) -> courier_pb.LivePosition | None:
        """Return the newest position of a courier with its age, or None if the courier is offline."""
        market = self._market()
        now = self._clock.now()
        courier = queries.couriers(market).get(courier_id)
        position = self.seen(courier_id)
        if courier is None or position is None or courier.state == courier_pb.COURIER_STATE_OFFLINE:
            return None

        age_us = max(now - position.time_us, 0)
        numbers = queries.courier_numbers(market, [courier_id])
        return courier_pb.LivePosition(
            position=types_pb.Position(latitude=position.latitude, longitude=position.longitude),
            time=timestamp(now - age_us),
            age=duration(age_us),
            stale=bool(self.find_stale(numbers, now).size),
            unreachable=bool(self.find_unreachable(numbers, now)),
            fixes_ignored=self.intake.ignored_batches[numbers.item()] >= NOTICE_AFTER,
            limit=duration(position_limit_us(queries.policy(market))),
        )

    def read_clock(self, courier_id: str, reading: ClockReading, *, first: bool) -> bool:
        """Update the estimate of a device's clock, and return True. Return False for a courier who was never online.

        ``first``: whether it is the first reading of a connection. The device may then be a different one.
        """
        number = queries.numbers_by_id(self._market()).get(courier_id)
        if number is None:
            return False

        update = self.clocks.begin if first else self.clocks.read
        update(number, reading.device_ms, reading.received_ms)
        self._wake()
        return True

    def clock_offset_us(self, courier_id: str) -> int:
        """Return how far the clock of the courier's device is behind, in microseconds, or 0 if that is not known."""
        self.intake.drain()
        number = queries.numbers_by_id(self._market()).get(courier_id)
        return self.clocks.offset_ms(number) * 1000 if number is not None else 0

    def courier_view(self, courier_id: str) -> courier_pb.Courier:
        """Return a copy of a courier's record with the present estimate of the device's clock."""
        market = self._market()
        courier = market.courier_view(courier_id)
        courier.ClearField("clock_offset")
        offset_ms = self.clocks.estimate_ms(queries.courier_number(market, courier_id))
        if offset_ms is not None:
            courier.clock_offset.CopyFrom(duration(offset_ms * 1000))
        return courier

    def expect_another_device(self, courier_id: str) -> None:
        """Stop applying the clock offset of the courier's earlier phone, unless new positions match that offset."""
        number = queries.numbers_by_id(self._market()).get(courier_id)
        if number is not None:
            self.clocks.expect_another_device(number)
            self._wake()

    def add_courier(self, body: events_pb.CourierOnline) -> None:
        """Add the position of a courier who has just come online. Raises nothing."""
        now_ms = self._clock.now() // 1000
        self._grow()
        self._heard_ms[body.courier_number] = now_ms
        self._called_ms[body.courier_number] = now_ms
        self.intake.ignored_batches.pop(body.courier_number, None)

        earlier_ms = timestamp_us(body.position_time) // 1000
        try:
            self.index.set_position(body.courier_number, body.latitude_e7, body.longitude_e7, earlier_ms or now_ms)
            if not earlier_ms:  # a position that is reused from earlier is no new evidence for the trail
                row = body.courier_number, from_e7(body.latitude_e7), from_e7(body.longitude_e7), now_ms
                self.trail.note(PositionUpdates(*(np.array([value]) for value in row)))
        except Exception as error:  # one courier must not affect others
            self._report(error)

    def get_delta(self, numbers: Ints) -> PositionDelta:
        """Return the live positions that differ from those on the log, for these couriers."""
        with_position = numbers[self.index.has_position(numbers)]
        return queries.position_delta(self._market(), with_position, *self.index.positions_e7(with_position))

    def sightings(self, courier_id: str) -> Sightings:
        """Return a courier's positions of the last two hours, including those that wait for the intake."""
        number = queries.numbers_by_id(self._market()).get(courier_id)
        if number is None:
            return Sightings.none()

        self.intake.drain()
        return self.trail.get_sightings(number)

    def clocks_to_log(self) -> list[Command]:
        """Return commands that record new estimates of devices' clocks on the log."""
        return [
            Command(
                events_pb.CourierClockEstimated(courier_id=self._courier_id(number), offset=duration(offset_ms * 1000))
            )
            for number, offset_ms in self.clocks.take_due(self._clock.now() // 1000)
        ]

    def _logged_offset_ms(self, number: int) -> int | None:
        courier = queries.couriers(self._market()).get(self._courier_id(number))
        if courier is None or not courier.HasField("clock_offset"):
            return None
        return duration_us(courier.clock_offset) // 1000

    def _is_planar(self) -> bool:
        return queries.policy(self._market()).travel.HasField("planar")

    def _courier_id(self, number: int) -> str:
        return queries.courier_id(self._market(), number)

    def seen(self, courier_id: str) -> commands.PositionUpdate | None:
        """Return the newest position of a courier with its time, or None if there is none.

        This includes positions that wait for the intake, because apps send a position right before they report a step.
        """
        self.intake.drain()
        number = queries.numbers_by_id(self._market()).get(courier_id)
        if number is None:
            return None
        last_ms = self.index.last_ms(number)
        if last_ms < 0:
            return None

        latitude, longitude = self.index.positions_e7(np.array([number]))
        return commands.PositionUpdate(from_e7(int(latitude[0])), from_e7(int(longitude[0])), last_ms * 1000)

    def _report(self, error: Exception) -> None:
        self._failures.report(Loop.LOCATIONS, error, "processing positions")


class LivePositions:
    """Implements dispatcher.market.engine.scheduler.PositionSource.

    Args:
        market: The market that is in memory now.
        positions: The positions of its couriers.
        is_in_grace: As for Positions.
    """

    def __init__(self, market: Market, positions: Positions, is_in_grace: Callable[[str], bool]) -> None:
        self._market = market
        self._positions = positions
        self._is_in_grace = is_in_grace

    def get_delta(self, numbers: Ints, now_us: int) -> PositionDelta:  # noqa: ARG002 - the live index knows the newest
        return self._positions.get_delta(numbers)

    def positions_e7(self, numbers: Ints, now_us: int) -> tuple[Ints, Ints]:  # noqa: ARG002 - as above
        return self._positions.index.positions_e7(numbers)

    def last_heard_us(self, numbers: Ints, now_us: int) -> Ints:
        in_grace = self._is_in_grace
        heard_ms = self._positions.heard_ms
        couriers = zip(queries.courier_ids(self._market, numbers), numbers.tolist(), strict=True)
        times = (now_us if in_grace(courier_id) else heard_ms(number) * 1000 for courier_id, number in couriers)
        return np.fromiter(times, np.int64, numbers.size)

    def find_quiet(self, numbers: Ints, since_us: int) -> Ints:
        return self._positions.find_quiet(numbers, since_us)

    def stale_online(self, now_us: int) -> frozenset[int]:
        return self._positions.stale_online(now_us)
