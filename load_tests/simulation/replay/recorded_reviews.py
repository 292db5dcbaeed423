"""Apply recorded contests and reviews to the decisions made during a replay."""

from collections import Counter
from functools import partial

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError
from dispatcher.core.messages import parse_enum_value, value_name
from dispatcher.core.times import timestamp_us
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import DecisionKey, find_decisions
from gig.v1 import pb
from load_tests.simulation.engine import Priority, Simulation
from load_tests.simulation.replay.day import Day
from load_tests.traces.actions import Contest, Opinion, ReviewRequest
from load_tests.traces.formats.logged import Topics

# A placeholder, since traces do not contain free text.
STATEMENT = "recorded in the trace"


class RecordedReviews:
    """Replays a trace's contests, review requests and reviewer opinions.

    Each action happens at its recorded time, unless it has to wait for the replay to produce its decision or review.
    """

    def __init__(self, simulation: Simulation, day: Day) -> None:
        self._simulation = simulation
        self._topics = Topics(set(day.roster.courier_ids))
        self._actions = [action for action in day.actions if isinstance(action, Contest | Opinion | ReviewRequest)]

        # The replay's decisions, keyed by job or person.
        self._decisions: dict[str, list[tuple[DecisionKey, pb.Event]]] = {}
        # Contests whose decision has not been made yet, keyed by job or person.
        self._waiting_contests: dict[str, list[Contest]] = {}
        # The recorded opinions, keyed by topic (see ``Topics.identify``) and then by recorded review ID.
        self._opinions: dict[tuple[str, ...], dict[str, list[Opinion]]] = {}
        # A reviewer works on one review at a time.
        self._busy_until: dict[str, int] = {}
        # Every action counts as missed until the market accepts it.
        self._missed: Counter[str] = Counter(action.action for action in self._actions)

    @property
    def not_replayed(self) -> dict[str, int]:
        """Counts by kind of the actions that were rejected, or whose decision or review never arose in the replay."""
        return {f"recorded {action.replace('_', ' ')}s": count for action, count in self._missed.items() if count > 0}

    def begin(self) -> None:
        """Schedule the recorded contests and review requests."""
        if self._actions:
            self._simulation.observers.append(self._schedule_reactions)

        for action in self._actions:
            if isinstance(action, Opinion):
                topic = action.about, action.role, action.kind, action.review_kind
                self._opinions.setdefault(topic, {}).setdefault(action.review_id, []).append(action)
            elif isinstance(action, Contest):
                self._decisions[action.about] = []
                self._simulation.schedule(action.time, Priority.REVIEW, partial(self._contest, action))
            else:
                self._simulation.schedule(action.time, Priority.REVIEW, partial(self._request_review, action))

    def _schedule_reactions(self, events: list[pb.Event]) -> None:
        """Schedule the recorded reactions to events that the market is about to apply."""
        for event in events:
            now = timestamp_us(event.time)
            for key in find_decisions(event):
                about = key.job_id or key.person_id
                if about in self._decisions:
                    self._decisions[about].append((key, event))
                    for contest in self._waiting_contests.pop(about, ()):
                        self._simulation.schedule(now, Priority.REVIEW, partial(self._contest, contest))

            if event.HasField("job_rated"):
                self._topics.last_rated[event.job_rated.rating.rated_id] = event.job_rated.rating.job_id
            elif event.HasField("review_opened"):
                self._plan_review(event.review_opened.review, now)

    def _contest(self, contest: Contest, now: int) -> None:
        """Contest the latest matching decision about the same person or, failing that, another in the same role."""
        candidates = []
        for key, event in self._decisions[contest.about]:
            if value_name(pb.DecisionKind, key.kind) != contest.kind:
                continue
            if self._topics.get_role(key.person_id) != contest.role:
                continue
            # Another person may stand in for the recorded one, unless they were only a candidate and received no offer.
            if key.person_id == contest.person_id or not key.compared:
                candidates.append((key, event))

        if not candidates:
            self._waiting_contests.setdefault(contest.about, []).append(contest)
            return

        key, event = max(reversed(candidates), key=lambda candidate: candidate[0].person_id == contest.person_id)
        decision = explain(event, key.decision_id, key.person_id, self._simulation.policy)
        command = Command(commands.ContestDecision(person_id=key.person_id, decision=decision, statement=STATEMENT))
        if self._decide(command, now):
            self._missed[contest.action] -= 1

    def _request_review(self, request: ReviewRequest, now: int) -> None:
        command = Command(
            pb.OpenReviewRequest(operator_id=request.person_id, subject_id=request.about, statement=STATEMENT)
        )
        if self._decide(command, now):
            self._missed[request.action] -= 1

    def _plan_review(self, review: pb.Review, now: int) -> None:
        topic = tuple(self._topics.identify(review).values())
        opinions_by_review = self._opinions.get(topic)
        if not opinions_by_review:
            return

        first_review_id = next(iter(opinions_by_review))
        opinions = opinions_by_review.pop(first_review_id)
        # The market decides at random whether a review needs a second opinion. Use the recorded number instead, or the
        # review could wait forever for an opinion that is not in the trace.
        review.opinions_needed = opinions[0].opinions_needed
        self._schedule_claim(review.review_id, opinions, now)

    def _schedule_claim(self, review_id: str, opinions: list[Opinion], now: int) -> None:
        if opinions:
            at_us = max(opinions[0].time - opinions[0].spent_us, now)
            self._simulation.schedule(at_us, Priority.REVIEW, partial(self._claim, review_id, opinions))

    def _claim(self, review_id: str, opinions: list[Opinion], now: int) -> None:
        opinion = opinions[0]
        busy_until = self._busy_until.get(opinion.person_id, now)

        if busy_until > now:
            self._schedule_claim(review_id, opinions, busy_until)
        elif self._decide(Command(pb.ClaimReviewRequest(reviewer_id=opinion.person_id, review_id=review_id)), now):
            at_us = now + opinion.spent_us
            self._busy_until[opinion.person_id] = at_us
            self._simulation.schedule(at_us, Priority.OPINION, partial(self._give_opinion, review_id, opinions))
        else:
            self._schedule_claim(review_id, opinions[1:], now)

    def _give_opinion(self, review_id: str, opinions: list[Opinion], now: int) -> None:
        opinion = opinions[0]
        command = Command(
            pb.DecideReviewRequest(
                reviewer_id=opinion.person_id,
                review_id=review_id,
                outcome=parse_enum_value(pb.ReviewOutcome, opinion.outcome),
                reason="x" * opinion.reason_length,
                level=parse_enum_value(pb.StandingLevel, opinion.level),
                compensation_minor_units=opinion.compensation_minor,
            )
        )
        if self._decide(command, now):
            self._missed[opinion.action] -= 1

        self._schedule_claim(review_id, opinions[1:], now)

    def _decide(self, command: Command, now: int) -> bool:
        """Execute a command, and return whether the market accepted it."""
        try:
            self._simulation.decide(command, now)
        except DispatchError:
            return False
        return True
