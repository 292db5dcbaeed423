"""Run the work that is due between rounds, such as time-outs and surge. Items that fail are left out."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Container, Iterable, Sequence
from functools import partial

from dispatcher.complete import complete
from dispatcher.errors import DispatchError
from dispatcher.market import queries
from dispatcher.market.driver import CHECK_EVERY_S, LeftOut, Work
from dispatcher.market.isolation import isolating
from dispatcher.times import SECOND
from geo.cells import cell_name
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from services.worker.dispatch.isolating import run_search, time_limit
from services.worker.dispatch.left_out import as_left_out
from services.worker.dispatch.quarantine import Item, Kind, Loop, loop_item
from services.worker.dispatch.subjects import courier_item, due_item, items_of_courier, items_of_due, job_item
from services.worker.market_host import MarketHost

log = logging.getLogger(__name__)

# Wall seconds of one search for failing items. The rest of the tick waits for it.
TICK_SEARCH_LIMIT_S = 1.0

STALE_POSITION = courier_pb.Notice(
    text="Your last position is too old, so you get no offers. Open the app and allow it to use the location.",
    device=courier_pb.DeviceNotice(trouble=courier_pb.DEVICE_TROUBLE_STALE_POSITION),
)
# For each kind of work: the loop that sets items aside, a description for reports, and a function that returns the
# items of an event.
LOOPS = complete(
    {
        Work.CONTACT: (Loop.CONTACT, "checking for lost contact", items_of_courier),
        Work.DUE: (Loop.DUE, "checking what is due", items_of_due),
        Work.SURGE: (Loop.SURGE, "counting for surge", items_of_courier),
        Work.SILENCE: (Loop.SILENCE, "ending a silent shift", items_of_courier),
        Work.ZONE_QUEUES: (Loop.ZONE_QUEUES, "observing queue zones", items_of_courier),
    },
    Work,
    "loops of the work between rounds",
)
# Loops that try the items again that they have set aside.
RETRYING = tuple(loop for loop, _, _ in LOOPS.values())
# Returns the events of a kind of work without the given items. Raises if they cannot be decided.
Decide = Callable[[frozenset[Item]], list[events_pb.Event]]
# Work with a separate decision for each courier, so that a failure affects only that courier.
BY_COURIER = frozenset({Work.CONTACT, Work.SILENCE})


class Ticks:
    """Runs a tick, which does all work that is due."""

    def __init__(self, host: MarketHost) -> None:
        self._host = host
        self._check_stale_us = 0
        # Numbers of the couriers whose positions were too old at the last check.
        self._stale: frozenset[int] = frozenset()

    async def run_tick(self, now: int) -> None:
        """Do all work that is due at ``now`` (market time, microseconds). Raises nothing."""
        await self._run_loop(Loop.LOCATIONS, self._drain_locations, now, accepting=False)
        await self._run_loop(Loop.CLOCKS, self._log_clocks, now)
        for work in Work:
            await self._run_loop(LOOPS[work][0], partial(self._do_work, work), now)
        self._host.memory.driver.end_step(now)
        if now >= self._check_stale_us:
            self._check_stale_us = now + CHECK_EVERY_S * SECOND
            await self._run_loop(Loop.LOCATIONS, self._notify_stale, now, accepting=False)

    def idle_s(self) -> float:
        """Return the wall seconds until the next tick has work, if nothing happens before. It may be negative."""
        host = self._host
        if not host.accepting or host.positions.intake.is_waiting or any(map(host.quarantine.has, RETRYING)):
            return 0.0
        now = host.clock.now()
        return host.clock.wall_seconds(min(host.memory.driver.idle_until_us(now), self._check_stale_us) - now)

    async def _run_loop(
        self, loop: Loop, work: Callable[[int], Awaitable[None]], now: int, *, accepting: bool = True
    ) -> None:
        """Run a loop once. If it fails without a single cause, it pauses, and the other loops go on.

        ``accepting``: whether the loop needs a market that accepts commands.
        """
        quarantine = self._host.quarantine
        whole_loop = loop_item(loop)
        if (accepting and not self._host.accepting) or whole_loop in quarantine.paused(loop):
            return
        try:
            await work(now)
        except DispatchError as error:
            log.warning("%s was abandoned: %s", loop.value, error.reason)
        except Exception as error:
            quarantine.add(loop, whole_loop, error, "running the loop")
        else:
            quarantine.release(loop, (whole_loop,))

    async def _decide_without_failing_items(
        self, loop: Loop, stage: str, decide: Decide, items: Callable[[], Sequence[Item]], served: Iterable[Item]
    ) -> tuple[list[events_pb.Event], frozenset[Item]]:
        """Return the events of a loop without the items that fail, and the suspects that work again.

        ``items``: returns all possible causes of a failure. ``served``: the suspects that the events are about.
        """
        quarantine = self._host.quarantine
        paused, suspects = quarantine.paused(loop), quarantine.suspects(loop)
        try:
            return decide(paused), suspects & frozenset(served)
        except DispatchError:
            raise
        except Exception:
            decide(frozenset(items()) | paused)  # raises if no item is the cause
        all_items = [item for item in items() if item not in paused]

        async def attempt(included: tuple[Item, ...]) -> None:
            decide(paused.union(all_items).difference(included))

        outcome = await run_search(isolating(all_items, suspects, in_time=time_limit(TICK_SEARCH_LIMIT_S)), attempt)
        for item, fault in outcome.failed.items():
            quarantine.add(loop, item, fault, stage)
        if outcome.undecided:
            quarantine.postpone(loop, suspects.intersection(outcome.undecided))
            log.error("%s leaves out %d items that were not checked in time", loop.value, len(outcome.undecided))
        left_out = paused.union(outcome.failed, outcome.undecided)
        return decide(left_out), (suspects - left_out) & frozenset(served)

    async def _drain_locations(self, _now: int) -> None:
        self._host.positions.intake.drain()

    async def _notify_stale(self, now: int) -> None:
        """Notify each courier with an open stream when the last position becomes too old for matching."""
        host = self._host
        stale = host.positions.stale_online(now)
        for number in stale - self._stale:
            host.sessions.notify(queries.courier_id(host.market, number), STALE_POSITION)
        self._stale = stale

    async def _log_clocks(self, now: int) -> None:
        """Record new estimates of devices' clocks on the log."""
        host, quarantine = self._host, self._host.quarantine
        for command in host.positions.clocks_to_log():
            item = courier_item(command.courier_id)
            try:
                host.served.apply_and_append(host.market.decide(command, now), Loop.CLOCKS, items_of_courier)
            except DispatchError:
                raise
            except Exception as error:  # one courier must not affect others
                quarantine.add(Loop.CLOCKS, item, error, "recording the clock of a device")
            else:
                quarantine.release(Loop.CLOCKS, (item,))

    # --- one kind of work

    async def _do_work(self, work: Work, now: int) -> None:
        """Do one kind of work if it is due."""
        loop, quarantine = LOOPS[work][0], self._host.quarantine
        if quarantine.has(loop):
            quarantine.forget(loop, self._gone_items(work, now))
        if not self._host.memory.driver.is_due(work, now, self._left_out(quarantine.paused(loop))):
            return
        if work in BY_COURIER:
            self._decide_by_courier(work, now)
        else:
            await self._decide_for_market(work, now)

    def _decide_by_courier(self, work: Work, now: int) -> None:
        """Make a decision for each courier. Set aside the couriers for whom it fails."""
        host, (loop, stage, blame) = self._host, LOOPS[work]
        left_out, tried, failed = self._left_out(host.quarantine.paused(loop)), host.quarantine.suspects(loop), set()
        for decision in host.memory.driver.decisions(work, host.memory.live_positions, now, left_out):
            item = courier_item(decision.courier_id)
            try:
                events = decision.decide()
            except DispatchError:
                continue  # the courier's state has changed in the meantime
            except Exception as error:
                host.quarantine.add(loop, item, error, stage)
                failed.add(item)
                continue
            if events:
                host.served.apply_and_append(events, loop, blame)
                host.quarantine.release(loop, (item,))
        if work is Work.SILENCE:
            # The other suspects need no decision: the server has heard them again, or their shift has ended.
            host.quarantine.release(loop, tried - failed)

    async def _decide_for_market(self, work: Work, now: int) -> None:
        """Make one decision for the whole market. Set aside the items that make it fail."""
        host, (loop, stage, blame) = self._host, LOOPS[work]

        def decide(left_out: frozenset[Item]) -> list[events_pb.Event]:
            (decision,) = host.memory.driver.decisions(work, host.memory.live_positions, now, self._left_out(left_out))
            return decision.decide()

        tried = host.quarantine.suspects(loop)
        if tried and work is Work.DUE:
            # Items that are not due yet are not tried.
            tried = tried.intersection(self._items(work, now))
        events, released = await self._decide_without_failing_items(
            loop, stage, decide, partial(self._items, work, now), tried
        )
        if host.accepting:
            host.served.apply_and_append(events, loop, blame)
            host.quarantine.release(loop, released)

    def _items(self, work: Work, now: int) -> list[Item]:
        """Return the items that a kind of work covers."""
        market = self._host.market
        if work is Work.DUE:
            return list(dict.fromkeys(due_item((kind, name)) for _, kind, name in market.due_by(now)))
        if work is Work.SURGE:
            counted = market.counted_in_surge()
            return [
                *map(job_item, sorted(counted.jobs)),
                *(courier_item(queries.courier_id(market, number)) for number in sorted(counted.couriers)),
                *(Item(Kind.CELL, cell_name(cell)) for cell in sorted(counted.cells)),
            ]
        assert work is Work.ZONE_QUEUES, "the other kinds have a decision for each courier"
        couriers = map(courier_item, queries.courier_ids(market, queries.free_couriers(market)))
        return [*couriers, *(Item(Kind.ZONE, name) for name in queries.zones(market).queue_names)]

    def _gone_items(self, work: Work, now: int) -> Callable[[Item], bool]:
        """Return a function that is true for items that the work no longer covers."""
        market = self._host.market
        if work is Work.DUE:
            due = {*self._items(work, now), loop_item(Loop.DUE)}
            return lambda item: item not in due
        known: dict[Kind, Container[str]] = {
            Kind.JOB: queries.jobs(market),
            Kind.ZONE: queries.zones(market).queue_numbers,
            Kind.COURIER: self._host.measures.records.online if work is Work.CONTACT else queries.couriers(market),
        }
        return lambda item: item.kind in known and item.name not in known[item.kind]

    def _left_out(self, items: Iterable[Item]) -> LeftOut:
        return as_left_out(items, self._host.market)
