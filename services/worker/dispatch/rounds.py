"""Run matching rounds: collect the input, solve it in child processes and apply the result.

Items that cause a round to fail are quarantined.
"""

import asyncio
import logging
from collections.abc import Iterable, Sequence
from functools import partial

from dispatcher.core.errors import DispatchError, NotApplied
from dispatcher.core.plugins import PluginError
from dispatcher.core.times import SECOND, duration_us
from dispatcher.market import Round, queries
from dispatcher.market.rounds.decide import find_jobs_without_candidates
from dispatcher.market.rounds.wait_reasons import find_wait_reasons
from dispatcher.market.state.quarantine import NO_QUARANTINE, QuarantinedItems
from gig.v1 import pb
from matching.solve.assignment import Assignment
from matching.solve.round import fall_back
from services.runtime.clock import SharedClock
from services.runtime.failures import Loop
from services.runtime.logs import redacted_traceback
from services.runtime.metrics import ServiceMetrics
from services.worker.dispatch.parts import DispatchParts
from services.worker.dispatch.quarantine import Search
from services.worker.dispatch.solver_processes import SOLVER_ERRORS, SolverProcesses

log = logging.getLogger(__name__)

# Simulations give the solver more time, since a busy machine would otherwise fall back to greedy matching.
# The policy's limit still determines each round's work budget.
SIMULATED_SOLVE_LIMIT_S = 60.0

# Maximum number of rounds per batch window, reached only if every round finds more failing items.
MAX_ROUNDS_PER_WINDOW = 6
# Wall-clock time limit for finding the items that cause a failure. Any items left unchecked miss one round.
SEARCH_LIMIT_S = 5.0
# Maximum number of pickup legs to fetch from the router per round, since more would delay quotes. The remaining offers
# show the estimated travel times used for matching.
MAX_PICKUP_QUERIES = 50
# How long a round waits for those legs, in wall-clock seconds.
PICKUPS_LIMIT_S = 0.1


class Rounds:
    """Runs the matching rounds of one market.

    Attributes:
        failed: The number of rounds that fell back to an earlier stage's result or to the greedy solution.
    """

    def __init__(self, parts: DispatchParts, solver: SolverProcesses, metrics: ServiceMetrics) -> None:
        self._runtime = parts.runtime
        self._memory = parts.memory
        self._last_round = parts.last_round
        self._solver = solver
        self._metrics = metrics.for_market(parts.runtime.market_id)
        self._quarantine = parts.round_quarantine
        self.failed = 0

    async def run_round(self) -> None:
        """Run a round, excluding quarantined items. If other items fail, quarantine them too and retry.

        Raises:
            DispatchError: The market was reloaded during the round.
            Exception: The round failed, and the failure could not be traced to a job or courier.
        """
        if self._quarantine.incidents:
            self._quarantine.keep_only(self._get_participants())
        left_out = self._quarantine.get_paused_items()

        searched = False
        for _ in range(MAX_ROUNDS_PER_WINDOW):
            try:
                failing = await self._match(left_out)
            except DispatchError:
                raise
            except Exception:  # a corrupt job or courier record can raise any exception
                if searched:
                    raise
                failing = await self._find_failing_items(left_out)
                if not failing:
                    raise
                searched = True

            if not failing:
                return
            left_out = left_out.union(failing)

    async def _match(self, left_out: QuarantinedItems) -> QuarantinedItems:
        """Open, solve and settle a round. Quarantine and return any items whose offers could not be built."""
        memory = self._memory()
        opened_us = self._runtime.clock.now()
        round_ = memory.scheduler.open_round(memory.live_positions, opened_us, left_out)
        if round_ is None:
            waiting = [job_id for job_id in queries.waiting_jobs(self._runtime.market) if job_id not in left_out.jobs]
            self._last_round.record(waiting, opened_us)
            if waiting and not memory.scheduler.is_stuck:  # if it is stuck, the last round's reasons still hold
                reason = queries.explain_missing_round(memory.market, opened_us)
                self._last_round.wait_reasons = dict.fromkeys(waiting, reason)
            return NO_QUARANTINE

        assignment = await self._solve(round_)
        router = self._runtime.routes.router
        if router is not None:
            pickups = memory.market.build_pickup_queries(round_, assignment)
            await router.fetch(pickups[:MAX_PICKUP_QUERIES], PICKUPS_LIMIT_S)

        was_reloaded = self._memory().generation != memory.generation
        if was_reloaded or not self._runtime.accepting:
            return NO_QUARANTINE

        failing: list[QuarantinedItems] = []

        def on_failure(causes: QuarantinedItems, error: Exception) -> None:
            self._quarantine.add(causes, error, "making its offer", in_offer=True)
            failing.append(causes)

        events = memory.scheduler.settle_round(round_, assignment, self._runtime.clock.now(), on_failure)
        stranded_ids = find_jobs_without_candidates(round_, assignment)
        self._last_round.record(stranded_ids, opened_us)
        self._last_round.wait_reasons = find_wait_reasons(round_, assignment, set(stranded_ids))

        try:
            self._runtime.apply_and_append(events, Loop.ROUND)
        except NotApplied as failure:
            causes = self._get_offer_items([events[failure.index]])
            self._quarantine.add(causes, failure.__cause__ or failure, "applying its offer", in_offer=True)
            raise

        if self._quarantine.incidents:
            self._quarantine.release(left_out, offered=self._get_offer_items(events))
        return NO_QUARANTINE.union(*failing)

    async def _solve(self, round_: Round) -> Assignment:
        """Solve a round in a solver process, falling back to greedy matching in a thread if that fails."""
        matching = queries.policy(self._runtime.market).matching
        solver = self._solver
        limit_s = duration_us(matching.solve_limit) / SECOND
        matcher = matching.matcher
        if isinstance(self._runtime.clock, SharedClock):
            limit_s = SIMULATED_SOLVE_LIMIT_S

        try:
            if matcher:
                future = solver.submit_to(matcher, round_.problem, round_.name, limit_s)
            else:
                future = solver.submit(round_.problem, limit_s)
            assignment = await asyncio.wrap_future(future)
        except PluginError as error:
            log.warning("solving a round greedily: %s", error.args[0])
            assignment = await asyncio.to_thread(fall_back, round_.problem, limit_s)
        except SOLVER_ERRORS as error:
            log.warning("the solver failed (%s): solving this round greedily", type(error).__name__)
            assignment = await asyncio.to_thread(fall_back, round_.problem, limit_s)
        except Exception as error:
            # The process returned an exception rather than crashing, so there is no need to restart it.
            log.warning("the solver failed: solving this round greedily: %s", redacted_traceback(error))
            assignment = await asyncio.to_thread(fall_back, round_.problem, limit_s)
            self.failed += 1
            return assignment

        if assignment.fell_back:
            self.failed += 1
        self._last_round.stages_s = assignment.stages_s
        for stage, seconds in assignment.stages_s.items():
            self._metrics.observe_stage(stage, seconds)
        return assignment

    # --- Failure isolation

    async def _find_failing_items(self, left_out: QuarantinedItems) -> QuarantinedItems:
        """Find, quarantine and return the items that make the round fail, ignoring those in ``left_out``."""
        items = self._get_participants().without(left_out)
        search = Search(partial(self._attempt, items.union(left_out)), self._quarantine.incidents, SEARCH_LIMIT_S)
        await search.run_on_pairs(
            QuarantinedItems(jobs=items.jobs).split(), QuarantinedItems(couriers=items.couriers).split()
        )
        return self._quarantine.add_from_search(search, "computing a round")

    async def _attempt(self, everything: QuarantinedItems, items: Sequence[QuarantinedItems]) -> None:
        """Dry-run a greedy round with only ``items``, to see whether it raises an exception."""
        memory = self._memory()
        now = self._runtime.clock.now()
        left_out = everything.without(NO_QUARANTINE.union(*items))
        round_ = memory.scheduler.open_round(memory.live_positions, now, left_out)
        if round_ is None:
            return

        assignment = await asyncio.to_thread(fall_back, round_.problem)
        # Ignore offers that cannot be built, because the real round quarantines the items responsible.
        memory.scheduler.settle_round(round_, assignment, now, on_failure=lambda _causes, _error: None)

    def _get_participants(self) -> QuarantinedItems:
        """Return all jobs and couriers that can take part in a round."""
        market = self._runtime.market
        job_ids = queries.unassigned_jobs(market)
        courier_numbers = queries.online_couriers(market).tolist()
        return QuarantinedItems(jobs=frozenset(job_ids), couriers=frozenset(courier_numbers))

    def _get_offer_items(self, events: Iterable[pb.Event]) -> QuarantinedItems:
        """Return the jobs and couriers involved in the offers that these events make or withdraw."""
        job_ids = set[str]()
        courier_ids = set[str]()
        for event in events:
            if event.HasField("offer_made"):
                job_ids.update(job.job_id for job in event.offer_made.offer.jobs)
                courier_ids.add(event.offer_made.offer.courier_id)
            elif event.HasField("offer_answered"):
                job_ids.update(event.offer_answered.job_ids)
                courier_ids.add(event.offer_answered.courier_id)

        courier_numbers = queries.courier_numbers(self._runtime.market, courier_ids).tolist()
        return QuarantinedItems(jobs=frozenset(job_ids), couriers=frozenset(courier_numbers))
