"""Run matching rounds: open the round, solve it in other processes, and settle it. Items that fail are left out."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable

from dispatcher.errors import DispatchError
from dispatcher.market import Round, queries
from dispatcher.market.isolation import isolating_pairs
from dispatcher.market.rounds import stranded, without_candidates
from dispatcher.market.unfilled import Unfilled
from dispatcher.times import SECOND, span
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from matching.solve.assignment import Assignment
from matching.solve.round import fall_back
from services.runtime.redacted_errors import redacted_traceback
from services.runtime.service_metrics import ServiceMetrics
from services.worker.dispatch.isolating import run_search, time_limit
from services.worker.dispatch.left_out import as_left_out
from services.worker.dispatch.quarantine import Item, Kind, Loop
from services.worker.dispatch.solver_processes import FAULTS, SolverProcesses
from services.worker.dispatch.subjects import courier_item, items_of_offer, job_item
from services.worker.market_host import MarketHost

log = logging.getLogger(__name__)

# The largest number of jobs without an eligible courier that operators see.
MAX_STRANDED = 50
# How often a round is repeated because some of its offers cannot be made.
MAX_REPETITIONS = 4
WAITING = (job_pb.JOB_STATE_QUEUED, job_pb.JOB_STATE_OFFERED)


class Rounds:
    """``failed``: how many rounds fell back to the result of an earlier stage or to the greedy solution."""

    def __init__(self, host: MarketHost, solver: SolverProcesses, metrics: ServiceMetrics) -> None:
        self._host, self._solver, self._metrics = host, solver, metrics.of(host.market_id)
        self.failed = 0

    async def run_round(self) -> None:
        """Run one round without the items that are set aside. If it fails, set the cause aside and run it again.

        Raises DispatchError if the market is loaded again during the round.
        """
        quarantine = self._host.quarantine
        if quarantine.has(Loop.ROUND):
            quarantine.forget(Loop.ROUND, self._is_gone)
        paused = quarantine.paused(Loop.ROUND)
        try:
            await self._match(paused)
        except DispatchError:
            raise
        except Exception as error:
            left_out = await self._find_failing_items(paused)
            if left_out == paused:
                raise error
            await self._match(left_out)

    async def _match(self, left_out: frozenset[Item]) -> None:
        """Run the round. If offers cannot be made, repeat it without their items, so that the others find partners."""
        for last in (*(False,) * MAX_REPETITIONS, True):
            unfilled = await self._match_once(left_out, last=last)
            if not unfilled or last:
                return
            left_out |= unfilled

    def _is_gone(self, item: Item) -> bool:
        market = self._host.market
        if item.kind is Kind.JOB:
            known = queries.find_job(market, item.name)
            return known is None or known.state not in WAITING
        if item.kind is Kind.COURIER:
            present = queries.find_courier(market, item.name)
            return present is None or present.state == courier_pb.COURIER_STATE_OFFLINE
        return False

    # --- a round

    async def _match_once(self, left_out: frozenset[Item], *, last: bool) -> frozenset[Item]:
        """Run the round once. Set aside and return the items whose offers cannot be made.

        If there are any, the round has no effect, except on the ``last`` try, which makes all other offers.
        """
        host, tried = self._host, self._host.quarantine.suspects(Loop.ROUND) - left_out
        now = host.clock.now()
        round_ = self._open_round(left_out, now)
        if round_ is None:
            waiting: Iterable[str] = queries.waiting_jobs(host.market)
            if left_out:
                waiting = (job_id for job_id in waiting if job_item(job_id) not in left_out)
            host.last_round.record((), waiting, now)
            return frozenset()
        generation = host.memory.generation
        assignment = await self._solve(round_)
        host.last_round.record(stranded(round_, assignment, MAX_STRANDED), without_candidates(round_, assignment), now)
        if host.memory.generation != generation or not host.accepting:
            return frozenset()
        try:
            events = host.memory.driver.settle_round(round_, assignment, host.clock.now())
        except Exception:  # a faulty job or courier can raise any exception
            broken = host.market.unfilled(round_, assignment, host.clock.now())
            if not broken:
                raise
            unfilled = self._set_aside_causes(broken)
            if not last:
                return unfilled
            edges = frozenset(unfilled_offer.edge for unfilled_offer in broken)
            events = host.memory.driver.settle_round(round_, assignment, host.clock.now(), edges)
        host.served.apply_and_append(events, Loop.ROUND, items_of_offer)
        self._release(tried, events)
        return frozenset()

    def _open_round(self, left_out: Iterable[Item], now: int) -> Round | None:
        host = self._host
        return host.memory.driver.open_round(host.memory.live_positions, now, as_left_out(left_out, host.market))

    def _set_aside_causes(self, broken: Iterable[Unfilled]) -> frozenset[Item]:
        """Set aside and return the jobs and couriers whose offers cannot be made."""
        causes = set()
        for unfilled in broken:
            both = bool(unfilled.jobs and unfilled.couriers)
            for item in (*map(job_item, unfilled.jobs), *map(self._courier_item, unfilled.couriers)):
                soon = both and item.kind is Kind.COURIER
                self._host.quarantine.add(
                    Loop.ROUND, item, unfilled.fault, "making its offer", soon=soon, needs_proof=True
                )
                causes.add(item)
        return frozenset(causes)

    def _release(self, tried: frozenset[Item], events: Iterable[events_pb.Event]) -> None:
        """Release the items of a round that worked. Items that failed in an offer must be part of a new offer."""
        quarantine = self._host.quarantine
        if tried:
            offered = {item for event in events for item in items_of_offer(event)}
            quarantine.release(Loop.ROUND, tried & offered - quarantine.paused(Loop.ROUND))
            quarantine.release(Loop.ROUND, tried - quarantine.paused(Loop.ROUND), proof=False)

    # --- the solver

    async def _solve(self, round_: Round) -> Assignment:
        """Solve the round in the solver processes. If they fail, solve it greedily in a thread."""
        limit = span(queries.policy(self._host.market).matching.solve_limit) / SECOND
        try:
            assignment = await asyncio.wrap_future(self._solver.submit(round_.problem, limit))
        except FAULTS as error:
            log.warning("the solver failed (%s): solving this round greedily", type(error).__name__)
            assignment = await asyncio.to_thread(fall_back, round_.problem, limit)
        except Exception as error:
            # Keep the processes: they work, because they have answered with an exception.
            log.warning("the solver failed: solving this round greedily: %s", redacted_traceback(error))
            assignment = await asyncio.to_thread(fall_back, round_.problem, limit)
            self.failed += 1
            return assignment
        if assignment.fell_back:
            self.failed += 1
        self._host.last_round.record_stages(assignment.stages_s)
        for stage, seconds in assignment.stages_s.items():
            self._metrics.observe_stage(stage, seconds)
        return assignment

    # --- the search for items that make a round fail

    async def _find_failing_items(self, paused: frozenset[Item]) -> frozenset[Item]:
        """Set aside the items that make the round fail. Return all items to leave out, including the paused ones."""
        host = self._host
        all_jobs = [item for item in map(job_item, queries.unassigned_jobs(host.market)) if item not in paused]
        numbers = queries.online_couriers(host.market).tolist()
        all_couriers = [item for item in map(self._courier_item, numbers) if item not in paused]
        everything = {*all_jobs, *all_couriers, *paused}

        async def attempt(items: tuple[Item, ...]) -> None:
            """Run a round with only these items, greedily and without effect."""
            now = host.clock.now()
            round_ = self._open_round(everything.difference(items), now)
            if round_ is None:
                return
            assignment = await asyncio.to_thread(fall_back, round_.problem)
            stranded(round_, assignment, MAX_STRANDED)
            try:
                host.memory.driver.settle_round(round_, assignment, now)
            except Exception:  # offers that cannot be made are no failure here: _match_once sets their items aside
                broken = host.market.unfilled(round_, assignment, now)
                host.memory.driver.settle_round(
                    round_, assignment, now, frozenset(unfilled.edge for unfilled in broken)
                )

        suspects = host.quarantine.suspects(Loop.ROUND)
        outcome = await run_search(isolating_pairs(all_jobs, all_couriers, suspects, time_limit()), attempt)
        for item, fault in outcome.failed.items():
            host.quarantine.add(Loop.ROUND, item, fault, "computing a round")
        if outcome.undecided:
            host.quarantine.postpone(Loop.ROUND, suspects.intersection(outcome.undecided))
            log.error("a round leaves out %d items that were not checked in time", len(outcome.undecided))
        return paused.union(outcome.failed, outcome.undecided)

    def _courier_item(self, number: int) -> Item:
        return courier_item(queries.courier_id(self._host.market, number))
