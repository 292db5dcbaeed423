"""Who makes decisions about people, and how many of those decisions are fully explained."""

from collections import Counter
from dataclasses import dataclass, field

from dispatcher.core.reasons import get_why
from dispatcher.measures.accumulators import on
from dispatcher.measures.declaration import (
    Family,
    Value,
    counter,
    declare_market_metrics,
    measure,
    to_multilabel_samples,
    to_samples,
)
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Unit, label_plainly
from dispatcher.pricing.tariffs import NO_SURGE_PERCENT
from gig.v1 import pb

KINDS = ("offer", "price", "surge", "score", "standing", "exclusion", "contest", "flag", "intervention", "change")
DECIDERS = ("rule", "solver", "human")
KIND_LABELS = label_plainly(*KINDS) | {"standing": "account status", "contest": "appeal"}
DECIDER_LABELS = {"rule": "by rule", "solver": "by algorithm", "human": "manual"}


# --- Checks for complete explanations


def _follows_agreement(offer: pb.Offer) -> bool:
    """Return whether the courier had reserved or accepted the job before this offer."""
    return bool(offer.reservation_offer_id) or offer.HasField("first_accept_time")


def offer_has_reason(offer: pb.Offer, needs_round: bool = True) -> bool:
    """Return whether an offer explains why its courier was chosen. Pass ``needs_round=False`` for reservations."""
    if offer.intervention_decision_id or _follows_agreement(offer):
        return True

    reason = offer.reason
    # Cost terms that are zero are not logged, so an offer with a cost of 0 may have no terms.
    has_costs = bool(reason.terms) or reason.cost == 0
    has_round = offer.round_sequence or not needs_round
    return bool(offer.policy_version and has_round and reason.couriers_considered and has_costs)


def price_has_reason(job: pb.Job) -> bool:
    return bool(job.policy_version and job.fare.lines and job.pay.lines)


def surge_has_reason(job: pb.Job) -> bool:
    return bool(job.policy_version and get_why(job.surge))


def rating_has_reason(rating: pb.Rating) -> bool:
    """Return whether a rating is explained: by its stars and new score if counted, or by a reason if excluded."""
    if not rating.decision_id:
        return False
    if rating.cause:
        return bool(get_why(rating))
    return bool(rating.counted_stars and rating.score_after)


def standing_has_reason(change: pb.StandingChange) -> bool:
    if not change.policy_version:
        return False
    return bool(get_why(change) or (change.rule and change.cause))


# --- Counts


@dataclass(slots=True)
class Decisions:
    """Counts of decisions about people.

    Attributes:
        counts: Counts by kind and decision maker, such as "offer/solver".
        explained: The number of fully explained decisions, by kind.
    """

    counts: Counter[str] = field(default_factory=Counter)
    explained: Counter[str] = field(default_factory=Counter)

    def add(self, kind: str, decider: str, explained: bool) -> None:
        """Count a decision. ``explained`` is whether it has a complete explanation."""
        self.counts[f"{kind}/{decider}"] += 1
        self.explained[kind] += 1 if explained else 0

    def _add_priced_job(self, job: pb.Job) -> None:
        self.add("price", "rule", price_has_reason(job))
        if job.surge.multiplier_percent > NO_SURGE_PERCENT:
            self.add("surge", "rule", surge_has_reason(job))

    @on("job_quoted")
    def add_quote(self, body: pb.JobQuoted, _records: Records) -> None:
        self._add_priced_job(body.job)

    @on("job_placed")
    def add_price(self, body: pb.JobPlaced, _records: Records) -> None:
        if not body.job.HasField("quote_expire_time"):  # a quoted price was already counted with its quote
            self._add_priced_job(body.job)

    @on("offer_made")
    def add_offer(self, body: pb.OfferMade, _records: Records) -> None:
        offer = body.offer
        if offer.intervention_decision_id:
            decider = "human"
        elif _follows_agreement(offer):
            decider = "rule"
        else:
            decider = "solver"

        self.add("offer", decider, offer_has_reason(offer))

    @on("reservation_offered")
    def add_reservation_offer(self, body: pb.ReservationOffered, _records: Records) -> None:
        self.add("offer", "solver", offer_has_reason(body.offer, needs_round=False))

    @on("reservation_ended")
    def add_reservation_end(self, body: pb.ReservationEnded, _records: Records) -> None:
        if body.decision_id:  # otherwise the courier, the client or an operator decided
            kind = "price" if body.postings.legs else "offer"  # anything that moves money is a price decision
            self.add(kind, "rule", bool(body.cause))

    @on("job_cancelled", "job_failed")
    def add_early_end(self, body: pb.JobCancelled | pb.JobFailed, _records: Records) -> None:
        """Count the decision on fault, fee and compensation."""
        if body.decision_id:
            self.add("price", "rule", bool(body.policy_version and get_why(body)))

    @on("change_quoted", "change_answered")
    def add_change(self, body: pb.ChangeQuoted | pb.ChangeAnswered, _records: Records) -> None:
        """Count the pricing of a change, or the outcome of asking the courier to accept it."""
        self.add("change", "rule", bool(body.change.policy_version))

    @on("job_rated")
    def add_score(self, body: pb.JobRated, _records: Records) -> None:
        kind = "exclusion" if body.rating.cause else "score"  # only an excluded rating has a cause
        self.add(kind, "rule", rating_has_reason(body.rating))

    @on("rating_revised")
    def add_revision(self, body: pb.RatingRevised, _records: Records) -> None:
        explained = bool(body.reason and body.decided_by and body.rating.decision_id)
        kind = "exclusion" if body.rating.cause else "score"
        self.add(kind, "human", explained)

    @on("standing_changed")
    def add_standing(self, body: pb.StandingChanged, _records: Records) -> None:
        decider = "human" if body.change.decided_by else "rule"
        self.add("standing", decider, standing_has_reason(body.change))

    @on("progress_flagged")
    def add_flag(self, body: pb.ProgressFlagged, _records: Records) -> None:
        self.add("flag", "rule", bool(body.flag.policy_version and body.flag.facts))

    @on("operator_acted")
    def add_intervention(self, body: pb.OperatorActed, _records: Records) -> None:
        self.add("intervention", "human", bool(body.intervention.reason))

    @on("review_decided")
    def add_review(self, body: pb.ReviewDecided, _records: Records) -> None:
        review = body.review
        is_upheld = review.outcome == pb.REVIEW_OUTCOME_UPHELD
        if review.kind == pb.REVIEW_KIND_CONTEST:
            self.add("contest", "human", bool(review.answer))
        elif review.kind == pb.REVIEW_KIND_RATING and is_upheld:
            # An overturned review revises the rating, and that revision is counted separately.
            self.add("exclusion", "human", bool(review.answer))

    def compute_automation_rates(self) -> dict[str, float]:
        """Return the share of decisions made without human involvement, by kind."""
        by_kind: Counter[str] = Counter()
        for name, count in self.counts.items():
            by_kind[name.partition("/")[0]] += count

        return {kind: 1 - self.counts[f"{kind}/human"] / count for kind, count in sorted(by_kind.items()) if count}


# --- Measures


@measure(
    "decisions",
    family=Family.AUTOMATION,
    name="Decisions",
    unit=Unit.COUNT,
    parts={f"{kind}/{by}": f"{KIND_LABELS[kind]} ({DECIDER_LABELS[by]})" for kind in KINDS for by in DECIDERS},
    formula="number of decisions, by kind and decision maker",
    source="Directive (EU) 2024/2831, articles 9 to 11",
    accumulator=Decisions,
    metrics=(
        counter(
            "gig_decisions",
            "Decisions about people, by kind and decision maker",
            lambda reading: to_multilabel_samples(reading[Decisions].counts, KINDS, DECIDERS),
            {
                "kind": ", ".join(KINDS),
                "decider": ", ".join(DECIDERS),
            },
        ),
    ),
)
def decisions(reading: Reading) -> Value:
    """Decisions about people, by kind and by who made them: a policy rule, the solver or a human.

    Offer decisions include reservation offers and reservations ended by the market. Price decisions include assigning
    fault and setting the fee for a cancelled or failed job. Surge counts once for each job whose price it raises.
    """
    return {name: float(count) for name, count in sorted(reading[Decisions].counts.items())} or None


@measure(
    "automation_rate",
    family=Family.AUTOMATION,
    name="Automation rate",
    unit=Unit.SHARE,
    parts=KIND_LABELS,
    formula="decisions made by a rule or the solver divided by all decisions, for each kind",
    source="Casilli, En attendant les robots (2019), on Facebook's M, which never handled more than 30 % of requests "
    "unaided",
    accumulator=Decisions,
)
def automation_rate(reading: Reading) -> Value:
    """The share of decisions made without human involvement."""
    return dict(reading[Decisions].compute_automation_rates()) or None


# A self-check for the DecisionsUnexplained alert.
declare_market_metrics(
    counter(
        "gig_decisions_explained",
        "Fully explained decisions, by kind",
        lambda reading: to_samples(reading[Decisions].explained, KINDS),
        {"kind": ", ".join(KINDS)},
    ),
    accumulator=Decisions,
)
