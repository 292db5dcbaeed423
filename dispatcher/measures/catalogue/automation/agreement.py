"""Agreement between the reviewers of a contested decision."""

from __future__ import annotations

from collections import Counter, defaultdict
from dataclasses import dataclass, field

from dispatcher.measures.accumulators import on
from dispatcher.measures.declaration import Family, Value, counter, gauge, measure, only
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.records import Records
from gig.v1 import events_pb2 as events_pb


@dataclass(slots=True)
class SecondOpinions:
    """Reviews that two reviewers decided independently.

    ``reviews``: decided reviews with two opinions or more. ``pairs``: the number of reviews for each pair of first and
    second opinion, such as "(1, 0)/(2, 0)": outcome and level.
    """

    reviews: int = 0
    pairs: Counter[str] = field(default_factory=Counter)

    @on("review_decided")
    def add(self, body: events_pb.ReviewDecided, _records: Records) -> None:
        if len(body.review.opinions) > 1:
            self.reviews += 1
            first, second = ((opinion.outcome, opinion.level) for opinion in body.review.opinions[:2])
            self.pairs[f"{first}/{second}"] += 1

    def kappa(self) -> float | None:
        """Return Cohen's kappa (Cohen 1960); None without pairs, or if all opinions are alike."""
        total = sum(self.pairs.values())
        if not total:
            return None
        first: dict[str, int] = defaultdict(int)
        second: dict[str, int] = defaultdict(int)
        alike = 0
        for pair, count in self.pairs.items():
            first_opinion, _, second_opinion = pair.partition("/")
            first[first_opinion] += count
            second[second_opinion] += count
            alike += count * (first_opinion == second_opinion)
        observed = alike / total
        expected = sum(first[opinion] * second[opinion] for opinion in first) / total**2
        return None if expected == 1.0 else (observed - expected) / (1 - expected)


@measure(
    "reviewer_agreement",
    number=26,
    family=Family.AUTOMATION,
    name="Agreement",
    unit="Cohen's kappa",
    formula="(p_o - p_e) / (1 - p_e); p_o: share of pairs that agree, p_e: share that would agree by chance",
    source="Cohen, A Coefficient of Agreement for Nominal Scales, 1960",
    accumulator=SecondOpinions,
    metrics=(
        counter(
            "gig_review_second_opinions",
            "Decided reviews with two opinions or more",
            lambda reading: only(reading[SecondOpinions].reviews),
        ),
        gauge(
            "gig_review_kappa",
            "Cohen's kappa of first and second opinions",
            lambda reading: only(reading[SecondOpinions].kappa()),
        ),
    ),
)
def reviewer_agreement(reading: Reading) -> Value:
    """Agreement of two reviewers who do not see each other's opinion.

    1 means that they always agree, 0 that they agree as often as by chance. It is absent while there are no second
    opinions, and while all opinions are alike.
    """
    return reading[SecondOpinions].kappa()
