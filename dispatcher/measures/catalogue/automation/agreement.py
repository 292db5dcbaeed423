"""Inter-rater agreement between reviewers of the same contested decision."""

from collections import Counter, defaultdict
from dataclasses import dataclass, field

from dispatcher.measures.accumulators import on
from dispatcher.measures.declaration import Family, Value, counter, gauge, measure, to_sample
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Unit
from gig.v1 import pb


@dataclass(slots=True)
class SecondOpinions:
    """Reviews that two reviewers decided independently.

    Attributes:
        reviews: The number of decided reviews with at least two opinions.
        pairs: Review counts by first and second opinion. Each opinion is an (outcome, level) pair, so a key looks like
            "(1, 0)/(2, 0)".
    """

    reviews: int = 0
    pairs: Counter[str] = field(default_factory=Counter)

    @on("review_decided")
    def add(self, body: pb.ReviewDecided, _records: Records) -> None:
        if len(body.review.opinions) > 1:
            self.reviews += 1
            first, second = body.review.opinions[:2]
            self.pairs[f"({first.outcome}, {first.level})/({second.outcome}, {second.level})"] += 1

    def compute_kappa(self) -> float | None:
        """Return Cohen's kappa (Cohen 1960), or None if there are no pairs or all opinions are identical."""
        total = sum(self.pairs.values())
        if not total:
            return None

        first_counts: dict[str, int] = defaultdict(int)
        second_counts: dict[str, int] = defaultdict(int)
        agreements = 0
        for pair, count in self.pairs.items():
            first_opinion, _, second_opinion = pair.partition("/")
            first_counts[first_opinion] += count
            second_counts[second_opinion] += count
            if first_opinion == second_opinion:
                agreements += count

        observed_share = agreements / total
        chance_share = sum(first_counts[opinion] * second_counts[opinion] for opinion in first_counts) / total**2
        if chance_share == 1.0:
            return None
        return (observed_share - chance_share) / (1 - chance_share)


@measure(
    "reviewer_agreement",
    family=Family.AUTOMATION,
    name="Reviewer agreement",
    unit=Unit.NUMBER,
    parts={"all": "Cohen's kappa, from 0 (chance) to 1 (full agreement)"},
    formula="(observed agreement minus chance agreement) divided by (1 minus chance agreement)",
    source="Cohen, A Coefficient of Agreement for Nominal Scales, 1960",
    accumulator=SecondOpinions,
    metrics=(
        counter(
            "gig_review_second_opinions",
            "Decided reviews with at least two opinions",
            lambda reading: to_sample(reading[SecondOpinions].reviews),
        ),
        gauge(
            "gig_review_kappa",
            "Cohen's kappa between first and second opinions",
            lambda reading: to_sample(reading[SecondOpinions].compute_kappa()),
        ),
    ),
)
def reviewer_agreement(reading: Reading) -> Value:
    """How often two independent reviewers reach the same opinion.

    1 is full agreement, and 0 is no better than chance. There is no value if there are no second opinions or if all
    opinions are the same.
    """
    return reading[SecondOpinions].compute_kappa()
