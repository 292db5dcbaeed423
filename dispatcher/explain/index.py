"""Find the decisions recorded in an event and the people they affect."""

from collections.abc import Callable, Container, Iterable, Iterator
from typing import NamedTuple

from dispatcher.core.events import Use, get_bodies_for
from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.core.safety_reports import is_hidden_report
from gig.v1 import pb

OFFER = pb.DECISION_KIND_OFFER
PRICE = pb.DECISION_KIND_PRICE
SURGE = pb.DECISION_KIND_SURGE
SCORE = pb.DECISION_KIND_SCORE
STANDING = pb.DECISION_KIND_STANDING
EXCLUSION = pb.DECISION_KIND_EXCLUSION
CONTEST = pb.DECISION_KIND_CONTEST
FLAG = pb.DECISION_KIND_FLAG
INTERVENTION = pb.DECISION_KIND_INTERVENTION
CHANGE = pb.DECISION_KIND_CHANGE
SHIFT = pb.DECISION_KIND_SHIFT

# The events that can put a quoted order or change into effect.
CONFIRMING_EVENTS = ("job_placed", "change_accepted", "change_answered")


class DecisionKey(NamedTuple):
    """A decision paired with one of the people it affects.

    A decision that affects several people has one key per person, all with the same ``decision_id``. For example, a
    job's price affects the client and every courier who is offered the job.
    """

    person_id: str
    decision_id: str
    kind: pb.DecisionKind.ValueType
    job_id: str = ""
    # Whether the person was a candidate for the offer but was not chosen.
    compared: bool = False


def find_decisions(event: pb.Event) -> list[DecisionKey]:
    """Return the decisions recorded in an event, in the order they were made."""
    body_name = event.WhichOneof("body") or ""
    find = _FINDERS.get(body_name)
    if find is None:
        return []
    return list(find(getattr(event, body_name)))


def find_confirmed_ids(events: Iterable[pb.Event]) -> set[str]:
    """Return the IDs of the jobs that these events place, and of the changes that they make."""
    confirmed_ids = set()
    for event in events:
        if event.HasField("job_placed"):
            confirmed_ids.add(event.job_placed.job.job_id)
        for change in (event.change_accepted.change, event.change_answered.change):
            if change.state == pb.JOB_CHANGE_STATE_MADE:
                confirmed_ids.add(change.change_id)
    return confirmed_ids


def is_listed(event: pb.Event, confirmed_ids: Container[str]) -> bool:
    """Return whether an event's decisions belong in a list, which shows only what took effect, and shows it once.

    A quote counts once it is confirmed. An operator's edit is listed as their intervention instead of its quote.

    Args:
        event: An event that records decisions.
        confirmed_ids: The result of ``find_confirmed_ids`` for the later events of the same job.
    """
    match event.WhichOneof("body"):
        case "job_quoted":
            return event.job_quoted.job.job_id in confirmed_ids
        case "change_quoted":
            return event.change_quoted.change.change_id in confirmed_ids
        case "change_accepted":
            return event.change_accepted.change.change_id in confirmed_ids
        case "change_answered":
            # The courier's consent adds nothing to the quote, but a driver's own change has no quote.
            change = event.change_answered.change
            return change.by_driver or change.state != pb.JOB_CHANGE_STATE_MADE
    return True


def _find_in_price(body: pb.JobQuoted | pb.JobPlaced) -> Iterator[DecisionKey]:
    job = body.job
    yield DecisionKey(job.client_id, job.price_decision_id, PRICE, job.job_id)
    if job.HasField("surge"):
        yield DecisionKey(job.client_id, _get_surge_id(job), SURGE, job.job_id)


def _find_in_placement(body: pb.JobPlaced) -> Iterator[DecisionKey]:
    if not body.job.HasField("quote_expire_time"):  # otherwise the price was decided with the quote
        yield from _find_in_price(body)


def _get_surge_id(job: pb.Job | pb.OfferedJob) -> str:
    """Return the surge decision's ID, deriving one from the job ID if a change of multiplier left the job with none."""
    return job.surge_decision_id or f"surge:{job.job_id}"


def _find_in_offer(body: pb.OfferMade | pb.ReservationOffered) -> Iterator[DecisionKey]:
    offer = body.offer
    first_job_id = offer.jobs[0].job_id
    yield DecisionKey(offer.courier_id, offer.offer_id, OFFER, first_job_id)

    for job in offer.jobs:
        yield DecisionKey(offer.courier_id, job.price_decision_id, PRICE, job.job_id)
        if any(line.kind == pb.PRICE_LINE_KIND_SURGE for line in job.pay.lines):
            yield DecisionKey(offer.courier_id, _get_surge_id(job), SURGE, job.job_id)

    for other in offer.reason.alternatives:
        yield DecisionKey(other.courier_id, offer.reason.not_offered_decision_id, OFFER, first_job_id, compared=True)


def _find_in_reservation_end(body: pb.ReservationEnded) -> Iterator[DecisionKey]:
    if body.postings.legs:  # a fee or compensation
        yield from _find_in_cancellation(body)
    elif body.decision_id:  # otherwise the courier or the client decided
        yield DecisionKey(body.courier_id, body.decision_id, OFFER, body.job_id)


def _find_in_cancellation(
    body: pb.JobCancelled | pb.JobReleased | pb.ReservationEnded,
) -> Iterator[DecisionKey]:
    """Yield a decision for each person who pays, receives or is denied money because of a cancellation."""
    people = dict.fromkeys(leg.holder_id for leg in body.postings.legs if leg.holder_id)
    if not isinstance(body, pb.ReservationEnded) and body.came_no_nearer:
        people[body.courier_id] = None
    for person_id in people:
        yield DecisionKey(person_id, body.decision_id, PRICE, body.job_id)


def _find_in_failure(body: pb.JobFailed) -> Iterator[DecisionKey]:
    """Yield a decision for the courier and any paying client when a job fails partway or after contact is lost."""
    if not body.decision_id:
        return

    holders = (leg.holder_id for leg in body.postings.legs if leg.holder_id)
    for person_id in dict.fromkeys((body.courier_id, *holders)):
        yield DecisionKey(person_id, body.decision_id, PRICE, body.job_id)


def _find_in_expense(body: pb.ExpenseAdded) -> Iterator[DecisionKey]:
    for leg in body.postings.legs:
        if body.decision_id and leg.account == pb.ACCOUNT_CLIENT:
            yield DecisionKey(leg.holder_id, body.decision_id, PRICE, body.job_id)


def _find_in_shift(body: pb.CourierOffline | pb.ShiftRevised) -> Iterator[DecisionKey]:
    if body.decision_id:
        yield DecisionKey(body.courier_id, body.decision_id, SHIFT)


def _find_in_contact_gap(body: pb.IdleTimeResumed) -> Iterator[DecisionKey]:
    if body.gap.decision_id:
        yield DecisionKey(body.courier_id, body.gap.decision_id, SHIFT)


def _find_in_rating(body: pb.JobRated | pb.RatingRevised) -> Iterator[DecisionKey]:
    rating: pb.Rating = body.rating
    kind = SCORE if rating.cause == pb.EXCLUSION_CAUSE_UNSPECIFIED else EXCLUSION
    yield DecisionKey(rating.rated_id, rating.decision_id, kind, rating.job_id)


def _find_in_standing_change(body: pb.StandingChanged) -> Iterator[DecisionKey]:
    yield DecisionKey(body.change.person_id, body.decision_id, STANDING)


def _find_in_review_outcome(body: pb.ReviewDecided) -> Iterator[DecisionKey]:
    if body.review.kind == pb.REVIEW_KIND_CONTEST:
        yield DecisionKey(body.review.subject_id, body.decision_id, CONTEST, body.review.job_id)
    elif body.decision_id and not is_hidden_report(body.review):
        yield DecisionKey(body.review.subject_id, body.decision_id, pb.DECISION_KIND_REVIEW, body.review.job_id)


def _find_in_flag(body: pb.ProgressFlagged) -> Iterator[DecisionKey]:
    yield DecisionKey(body.flag.courier_id, body.decision_id, FLAG, body.flag.job_id)


def _find_in_intervention(body: pb.OperatorActed) -> Iterator[DecisionKey]:
    intervention = body.intervention
    first_job_id = intervention.job_ids[0] if intervention.job_ids else ""
    for person_id in dict.fromkeys((intervention.courier_id, intervention.client_id, intervention.person_id)):
        if person_id:
            yield DecisionKey(person_id, body.decision_id, INTERVENTION, first_job_id)


def _find_in_quoted_change(body: pb.ChangeQuoted) -> Iterator[DecisionKey]:
    yield DecisionKey(body.client_id, body.change.change_id, CHANGE, body.change.job_id)


def _find_in_accepted_change(body: pb.ChangeAccepted) -> Iterator[DecisionKey]:
    """Yield a decision for the courier asked to approve the change. The price was already decided with the quote."""
    if body.change.state == pb.JOB_CHANGE_STATE_ASKED:
        yield DecisionKey(body.change.courier_id, body.change.change_id, CHANGE, body.change.job_id)


def _find_in_answered_change(body: pb.ChangeAnswered) -> Iterator[DecisionKey]:
    yield DecisionKey(body.client_id, body.decision_id, CHANGE, body.change.job_id)


_FINDERS: dict[str, Callable[..., Iterator[DecisionKey]]] = require_exhaustive(
    {
        "job_quoted": _find_in_price,
        "job_placed": _find_in_placement,
        "offer_made": _find_in_offer,
        "reservation_offered": _find_in_offer,
        "reservation_ended": _find_in_reservation_end,
        "job_cancelled": _find_in_cancellation,
        "job_released": _find_in_cancellation,
        "job_failed": _find_in_failure,
        "expense_added": _find_in_expense,
        "courier_offline": _find_in_shift,
        "shift_revised": _find_in_shift,
        "idle_time_resumed": _find_in_contact_gap,
        "job_rated": _find_in_rating,
        "rating_revised": _find_in_rating,
        "standing_changed": _find_in_standing_change,
        "review_decided": _find_in_review_outcome,
        "progress_flagged": _find_in_flag,
        "operator_acted": _find_in_intervention,
        "change_quoted": _find_in_quoted_change,
        "change_accepted": _find_in_accepted_change,
        "change_answered": _find_in_answered_change,
    },
    get_bodies_for(Use.DECISIONS),
    "decisions that events hold",
)
