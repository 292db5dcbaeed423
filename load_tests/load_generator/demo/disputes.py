"""Stage contests and reviews for the demo. Replays and load tests never generate their own."""

import asyncio
from collections.abc import Awaitable

import numpy as np

from gig.client import AsyncCourierClient, CallError
from gig.v1 import pb
from load_tests.load_generator.people.people import People
from load_tests.load_generator.people.run_context import RunContext
from services.runtime.tasks import end_tasks, start_task

# The share of couriers who contest a rating of one or two stars.
CONTEST_SHARE = 0.5
# The share of decisions that reviewers overturn.
OVERTURN_SHARE = 0.4
# The range of reaction times, in market seconds.
REACTION_DELAY_S = (5.0, 60.0)
REVIEWERS = ("reviewer-1", "reviewer-2", "reviewer-3")
# Wall-clock seconds between polls of the review queue.
REVIEW_EVERY_S = 0.5
# The range of times that a reviewer takes to read a case, in market seconds.
READING_S = (30.0, 240.0)


class Disputes:
    """Simulates couriers who contest decisions, and their reviewers. ``calls`` contains the in-flight requests."""

    def __init__(self, people: People, run: RunContext, rng: np.random.Generator) -> None:
        self._people = people
        self._run = run
        self._clock = run.clock
        self._rng = rng
        self._tasks: set[asyncio.Task[None]] = set()
        self.calls: set[Awaitable[object]] = set()

    def on_rated(self, job: pb.Job, stars: int) -> None:
        """Schedule a contest for a random share of bad ratings."""
        if stars <= 2 and self._rng.random() < CONTEST_SHARE:
            start_task(self._contest(self._people.courier(job.courier_id), job.job_id), self._tasks)

    def on_standing_decision(self, decision_id: str, courier_id: str) -> None:
        """Schedule a contest for a random share of decisions about a courier's standing."""
        if self._rng.random() < CONTEST_SHARE:
            start_task(self._contest_standing(decision_id, courier_id), self._tasks)

    async def stop(self) -> None:
        """Cancel all pending contests."""
        await end_tasks(self._tasks)

    async def decide_reviews(self) -> None:
        """Run the reviewers, who claim, read and decide reviews until cancelled."""
        await asyncio.gather(*(self._review(name) for name in REVIEWERS))

    async def _contest(self, courier: AsyncCourierClient, job_id: str) -> None:
        """Contest the latest score decision for this job, after waiting until its rating can no longer be hidden."""
        window_s = self._run.population.policy.ratings.window.seconds
        await self._clock.sleep_until(self._clock.seconds() + window_s + max(REACTION_DELAY_S))

        decision = await self._attempt(self._find_score_decision(courier, job_id))
        if decision is not None:
            await self._attempt(courier.contest(decision, "the trip went as agreed"))

    async def _find_score_decision(self, courier: AsyncCourierClient, job_id: str) -> pb.Decision | None:
        async for decision in courier.decisions():
            if decision.kind == pb.DECISION_KIND_SCORE and decision.job_id == job_id:
                return decision
        return None

    async def _contest_standing(self, decision_id: str, courier_id: str) -> None:
        await self._clock.sleep_until(self._clock.seconds() + self._rng.uniform(*REACTION_DELAY_S))
        statement = "the ratings behind it were for traffic and late kitchens"
        # The decision may have been withdrawn in the meantime.
        await self._attempt(self._people.courier(courier_id).contest(decision_id, statement), expected=True)

    async def _review(self, reviewer_id: str) -> None:
        rng = self._rng
        reviewer = self._people.reviewer(reviewer_id)
        while True:
            await asyncio.sleep(REVIEW_EVERY_S)
            claim = await self._attempt(reviewer.call(pb.ClaimReviewRequest()), expected=True)
            if claim is None:
                continue

            await self._clock.sleep_until(self._clock.seconds() + rng.uniform(*READING_S))
            review = claim.review
            decision = pb.DecideReviewRequest(
                review_id=review.review_id,
                reason="read the decision and its inputs, and compared them with the job's times",
            )
            if rng.random() < OVERTURN_SHARE:
                decision.outcome = pb.REVIEW_OUTCOME_OVERTURNED
                if review.kind == pb.REVIEW_KIND_CONTEST:
                    decision.compensation_minor_units = 200
            else:
                decision.outcome = pb.REVIEW_OUTCOME_UPHELD
                if review.kind == pb.REVIEW_KIND_STANDING:
                    decision.level = pb.STANDING_LEVEL_WATCH

            await self._attempt(reviewer.call(decision), expected=True)

    async def _attempt[T](self, call: Awaitable[T], *, expected: bool = False) -> T | None:
        """Return the response, or None if the request fails. The failure is counted unless it is ``expected``."""
        self.calls.add(call)
        try:
            return await call
        except CallError as error:
            if not expected:
                self._run.count_refused_feedback(error)
            return None
        finally:
            self.calls.remove(call)
