"""Contested decisions and their review outcomes."""

from collections import Counter
from dataclasses import dataclass, field
from datetime import date, timedelta

from dispatcher.core.messages import value_name, value_names
from dispatcher.core.time_zones import to_local_day
from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.measures.accumulators import MIN_GROUP, REPLY_EDGES_S, Histogram, on, ratio
from dispatcher.measures.declaration import (
    Family,
    Value,
    counter,
    measure,
    to_multilabel_samples,
)
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Part, Unit
from gig.v1 import pb

MAX_STORED_WEEKS = 53
OUTCOMES = ("opened", "upheld", "overturned")
KINDS = tuple(name for number, name in value_names(pb.DecisionKind).items() if number)
CONTEST = pb.REVIEW_KIND_CONTEST


@dataclass(slots=True)
class Contests:
    """Contested decisions.

    Attributes:
        counts: Counts by decision kind and outcome, such as "score/upheld".
        by_week: A count for each of OUTCOMES, keyed by the Monday of the week the contest opened, such as "2026-03-02".
        answer_s: The time from opening a contest to the reviewer's reply, in seconds.
        people: The IDs of the first ten people to receive a reply. The reversal rate is withheld until there are ten.
    """

    counts: Counter[str] = field(default_factory=Counter)
    by_week: dict[str, list[int]] = field(default_factory=dict)
    answer_s: Histogram = field(default_factory=lambda: Histogram(REPLY_EDGES_S))
    people: list[str] = field(default_factory=list)

    @on("review_opened")
    def add_opened(self, body: pb.ReviewOpened, records: Records) -> None:
        if body.review.kind == CONTEST:
            self._add(body.review, "opened", to_local_day(records.now_us, records.policy.zone))

    @on("review_decided")
    def add_decided(self, body: pb.ReviewDecided, records: Records) -> None:
        review = body.review
        if review.kind != CONTEST:
            return

        is_overturned = review.outcome == pb.REVIEW_OUTCOME_OVERTURNED
        outcome = "overturned" if is_overturned else "upheld"
        _, opened_us = records.last_review
        self._add(review, outcome, to_local_day(opened_us, records.policy.zone))

        wait_s = (records.now_us - timestamp_us(review.open_time)) / SECOND
        self.answer_s.add(wait_s, review.decision_id)

        if len(self.people) < MIN_GROUP and review.subject_id not in self.people:
            self.people.append(review.subject_id)

    def rename(self, person_id: str, pseudonym: str) -> None:
        self.people = [pseudonym if name == person_id else name for name in self.people]

    def _add(self, review: pb.Review, outcome: str, opened: date) -> None:
        kind = value_name(pb.DecisionKind, review.decision_kind)
        self.counts[f"{kind}/{outcome}"] += 1

        monday = opened - timedelta(days=opened.weekday())
        self.by_week.setdefault(monday.isoformat(), [0, 0, 0])[OUTCOMES.index(outcome)] += 1
        if len(self.by_week) > MAX_STORED_WEEKS:
            del self.by_week[min(self.by_week)]

    def total(self, outcome: str) -> int:
        return sum(count for name, count in self.counts.items() if name.endswith(f"/{outcome}"))


@measure(
    "reversal_rate",
    family=Family.AUTOMATION,
    name="Reversal rate",
    unit=Unit.SHARE,
    parts={
        "rate": "overturned",
        "pending": Part("open appeals", Unit.COUNT),
        "answer s (mean)": Part("mean response time", Unit.SECONDS),
    },
    formula="overturned decisions divided by decided contests",
    source="Directive (EU) 2024/2831, article 11: a reply within two weeks",
    accumulator=Contests,
    metrics=(
        counter(
            "gig_contests",
            "Contested decisions, by decision kind and outcome",
            lambda reading: to_multilabel_samples(reading[Contests].counts, KINDS, OUTCOMES),
            {"kind": ", ".join(KINDS), "outcome": ", ".join(OUTCOMES)},
        ),
    ),
)
def reversal_rate(reading: Reading) -> Value:
    """The share of contested decisions that reviewers overturned.

    Also reports the number of open contests and the mean response time. For a weekly breakdown, use `gig measures
    --json`.
    """
    contests = reading[Contests]
    overturned = contests.total("overturned")
    upheld = contests.total("upheld")

    return {
        "rate": ratio(overturned, overturned + upheld),
        "pending": contests.total("opened") - overturned - upheld,
        "answer s (mean)": contests.answer_s.mean if contests.answer_s.count else None,
    }
