"""Check whether a courier's report is physically possible, and flag implausible reports for human review.

The checks cover the courier's distance from the stop, their speed and where they return goods. Payment holds also raise
a flag (see dispatcher.market.payments.holds). The courier is notified of each flag and can respond with a statement.
"""

from dispatcher.core import commands
from dispatcher.core.exhaustive import get_enum_numbers, require_exhaustive
from dispatcher.core.formatting import format_duration
from dispatcher.core.times import SECOND, duration, duration_us, timestamp_us
from dispatcher.languages import ENGLISH, N_, Language, quantities
from dispatcher.languages.quantities import format_amount
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.parameters import Plausibility
from dispatcher.market.job_model.schedule import Visit
from dispatcher.market.job_model.stops import FIRST, LAST, SAME_PLACE_M, to_point
from dispatcher.market.shared.job_limit import would_pool_next_ride
from dispatcher.market.shared.review_procedure import find_parties, fits_statement, holds_money, open_review
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from geo.travel.models import scalar_great_circle_m
from geo.units import Point
from gig.v1 import pb

ARRIVED = pb.PROGRESS_STEP_ARRIVED
PICKED_UP = pb.PROGRESS_STEP_PICKED_UP
COMPLETED = pb.PROGRESS_STEP_COMPLETED
NO_SHOW = pb.PROGRESS_STEP_NO_SHOW
FAILED = pb.PROGRESS_STEP_FAILED
STOP_DISTANCE = pb.PLAUSIBILITY_CHECK_STOP_DISTANCE
SPEED = pb.PLAUSIBILITY_CHECK_SPEED
RIDER_ON_BOARD = pb.PLAUSIBILITY_CHECK_RIDER_ON_BOARD
INTERRUPTED_JOB = pb.PLAUSIBILITY_CHECK_INTERRUPTED_JOB

_STEP_TEXTS = require_exhaustive(
    {
        ARRIVED: N_("arrived at the pickup"),
        PICKED_UP: N_("picked up"),
        pb.PROGRESS_STEP_ARRIVED_AT_DROPOFF: N_("arrived at the drop-off"),
        NO_SHOW: N_("a no-show"),
        COMPLETED: N_("completed"),
        pb.PROGRESS_STEP_RETURN: N_("returning"),
    },
    get_enum_numbers(pb.ProgressStep),
    "words for reported steps",
    without={FAILED, pb.PROGRESS_STEP_TRY_AGAIN},
)
# Keyed by whether the hold is on a job, and whether its review has been decided.
_HOLD_TEXTS = {
    (True, False): N_("A payment for job {job} is on hold because {reasons}."),
    (True, True): N_("A payment for job {job} was put on hold because {reasons}."),
    (False, False): N_("Part of the guaranteed pay is on hold because {reasons}."),
    (False, True): N_("Part of the guaranteed pay was put on hold because {reasons}."),
}
_FACT_TEXTS = require_exhaustive(
    {
        STOP_DISTANCE: N_(
            "the latest GPS location, recorded within {elapsed} of the report, was {far} from the stop (the limit "
            "is {most})"
        ),
        SPEED: N_(
            "the pickup was reported only {elapsed} earlier and is {far} away (the limit for that time is {most})"
        ),
        pb.PLAUSIBILITY_CHECK_TRIP_PROGRESS: N_("GPS data doesn't confirm {far} of the trip"),
        pb.PLAUSIBILITY_CHECK_ODOMETER: N_("GPS data doesn't show enough distance and time to support this pay"),
        pb.PLAUSIBILITY_CHECK_TRIP_LENGTH: N_("the stops are too close together for GPS to confirm the trip"),
        pb.PLAUSIBILITY_CHECK_PICKUP_PROGRESS: N_("GPS data doesn't show any travel towards the pickup"),
        pb.PLAUSIBILITY_CHECK_WAITING: N_(
            "the phone was away from the stop for {elapsed} of the reported waiting time"
        ),
        pb.PLAUSIBILITY_CHECK_DURATION: N_("the job ran {elapsed} over the normal time limit"),
        pb.PLAUSIBILITY_CHECK_ORDERED_TIME: N_("the job ended {elapsed} before the booked time was up"),
        pb.PLAUSIBILITY_CHECK_LATE_REPORT: N_("{elapsed} of the trip is based only on a pickup that was reported late"),
        pb.PLAUSIBILITY_CHECK_LATE_EXPENSE: N_("GPS data doesn't confirm the job this expense was added to"),
        INTERRUPTED_JOB: N_(
            "the courier lost the job while their phone was unreachable, and it can't be given back (agreed pay: {pay})"
        ),
        pb.PLAUSIBILITY_CHECK_FOLLOW_UP: N_("GPS data doesn't confirm the full second attempt or return trip"),
        pb.PLAUSIBILITY_CHECK_METER: N_("the metered fare is more than 20% above the estimate"),
        pb.PLAUSIBILITY_CHECK_RETURN_PLACE: N_("the chosen address is {far} from the pickup"),
        RIDER_ON_BOARD: N_("the previous rider was still on board"),
        pb.PLAUSIBILITY_CHECK_ONLINE_TIME: N_(
            "{elapsed} of the shift was spent outside the service area, with no room for a job, or out of contact"
        ),
        pb.PLAUSIBILITY_CHECK_ENGAGED_TIME: N_("GPS data doesn't confirm {elapsed} of the time spent on jobs"),
    },
    get_enum_numbers(pb.PlausibilityCheck),
    "words for implausible facts",
)


def find_implausible_facts(
    state: MarketState,
    job: pb.Job,
    step: pb.ProgressStep.ValueType,
    visit: Visit,
    update: commands.PositionUpdate | None,
    at_us: int,
) -> list[pb.ImplausibleFact]:
    """Return an ImplausibleFact for each plausibility check that a stop report fails.

    Args:
        state: The market state.
        job: The job before the report.
        step: The reported step.
        visit: The stop that the report is about.
        update: The courier's latest position, which may have been recorded after the step.
        at_us: The market time at which the step happened.
    """
    violations = []
    if step == PICKED_UP and would_pool_next_ride(state, job):
        violations.append(pb.ImplausibleFact(check=RIDER_ON_BOARD))

    bounds = state.job_rules.plausibility
    if bounds is None or step not in lifecycle.PROGRESS_STEPS:
        return violations

    number = state.courier_index[job.courier_id]
    stop = visit.point
    logged_us = state.columns.position_us.item(number)
    if logged_us and (update is None or logged_us > update.time_us):
        update = commands.PositionUpdate(*state.columns.last_point(number), logged_us)

    if update is not None:
        elapsed_us = abs(at_us - update.time_us)
        if state.outages.recent:
            elapsed_us += state.outages.measure_delay_us(job, at_us)
        violations += _check_reach(STOP_DISTANCE, bounds, (update.latitude, update.longitude), stop, elapsed_us)
    if step == COMPLETED and visit.rank == LAST and job.state == lifecycle.PICKED_UP:
        pickup = state.visits[job.job_id][FIRST].point
        picked_up_us = timestamp_us(job.stops[FIRST].end_time)
        elapsed_us = max(at_us - picked_up_us, 0)
        if state.outages.recent:
            elapsed_us += state.outages.measure_delay_us(job, picked_up_us)
        violations += _check_reach(SPEED, bounds, pickup, stop, elapsed_us)
    return violations


def find_implausible_return(job: pb.Job, choice: pb.Progress) -> list[pb.ImplausibleFact]:
    """Return an ImplausibleFact if a courier redirects a return away from the sender, regardless of the policy."""
    if choice.step != pb.PROGRESS_STEP_RETURN or not choice.HasField("place"):
        return []

    metres = scalar_great_circle_m(*to_point(job.stops[FIRST].place.position), *to_point(choice.place.position))
    if metres > SAME_PLACE_M:
        check = pb.PLAUSIBILITY_CHECK_RETURN_PLACE
        return [pb.ImplausibleFact(check=check, metres=metres, most_metres=SAME_PLACE_M)]
    return []


def _check_reach(
    check: pb.PlausibilityCheck.ValueType, bounds: Plausibility, start: Point, end: Point, elapsed_us: int
) -> list[pb.ImplausibleFact]:
    """Return one ImplausibleFact if ``end`` is too far from ``start`` for the elapsed time, otherwise an empty list."""
    # Speed is measured between two reports, and either may be made some distance from its stop.
    inexact_ends = 2 if check == SPEED else 1
    metres = scalar_great_circle_m(*start, *end)
    max_metres = inexact_ends * bounds.stop_distance_metres + bounds.max_speed_mps * elapsed_us / SECOND

    if metres > max_metres:
        return [pb.ImplausibleFact(check=check, metres=metres, elapsed=duration(elapsed_us), most_metres=max_metres)]
    return []


# --- Flags


def flag_progress(state: MarketState, flag: pb.ProgressFlag, now_us: int, drafts: Drafts) -> None:
    """Flag a report and attach the flag to a review.

    If the courier already has an open review of flags, the flag is appended to it until its statement is full.
    """
    body, flag_review = draft_flag(state, flag, drafts)
    review = _find_shared_review(state, flag.courier_id)
    if review is None or not fits_statement(review, flag_review.statement):
        body.review_id = open_review(state, drafts, now_us, flag_review).review_id
        return

    body.review_id = review.review_id
    drafts.add(
        review_statement_added=pb.ReviewStatementAdded(
            review_id=review.review_id,
            person_id=flag.courier_id,
            statement=flag_review.statement,
            party_ids=sorted(find_parties(state, flag_review)),
        )
    )


def draft_flag(state: MarketState, flag: pb.ProgressFlag, drafts: Drafts) -> tuple[pb.ProgressFlagged, pb.Review]:
    """Draft a flag. Return its event, with ``review_id`` still unset, and a review that the caller may open."""
    event = drafts.add(progress_flagged=pb.ProgressFlagged(flag=flag))
    body = event.progress_flagged
    body.flag.policy_version = state.policy.version
    body.decision_id = drafts.new_id("flag", event)

    return body, pb.Review(
        kind=pb.REVIEW_KIND_PROGRESS,
        subject_id=flag.courier_id,
        decision_id=body.decision_id,
        decision_kind=pb.DECISION_KIND_FLAG,
        job_id=flag.job_id,
        statement=describe_flag(flag),
    )


def find_flag_review(state: MarketState, courier_id: str, decision: pb.Decision) -> pb.Review | None:
    """Return the open review that covers a flag, or None."""
    for review in _list_flag_reviews(state, courier_id):
        if review.decision_id == decision.decision_id:
            return review

    if _is_hold(decision.flag):
        return None
    return _find_shared_review(state, courier_id)


def _find_shared_review(state: MarketState, courier_id: str) -> pb.Review | None:
    """Return the open review shared by all of a courier's flags that do not involve held money, or None."""
    return next((review for review in _list_flag_reviews(state, courier_id) if not holds_money(review)), None)


def _list_flag_reviews(state: MarketState, courier_id: str) -> list[pb.Review]:
    """Return the open reviews of a courier's flags, newest first."""
    reviews = reversed(state.reviews.open.values())
    return [review for review in reviews if review.kind == pb.REVIEW_KIND_PROGRESS and review.subject_id == courier_id]


def _is_hold(flag: pb.ProgressFlag) -> bool:
    """Return whether a flag concerns held money. Such flags have no reported step."""
    return flag.step not in _STEP_TEXTS


def _is_interrupted(flag: pb.ProgressFlag) -> bool:
    return any(fact.check == INTERRUPTED_JOB for fact in flag.facts)


def describe_flag(
    flag: pb.ProgressFlag, language: Language = ENGLISH, job: str = "", *, is_decided: bool = False
) -> str:
    """Describe a flag for the courier and the reviewer. ``job`` is an optional label that replaces the job ID."""
    job = job or flag.job_id
    reasons = language.gettext(", and ").join(_describe_fact(fact, language) for fact in flag.facts)

    if _is_hold(flag):
        sentence = language.gettext(_HOLD_TEXTS[bool(flag.job_id), is_decided], job=job, reasons=reasons)
        if is_decided or not flag.held.minor_units:
            return sentence

        held = format_amount(flag.held.minor_units, flag.held.currency_code, language)
        return sentence + " " + language.gettext("Pay on hold: {amount}.", amount=held)

    step = N_("reached") if flag.stop and flag.step == ARRIVED else _STEP_TEXTS[flag.step]
    if flag.stop:
        message = N_("Stop {stop} of job {job} was reported as {step}, but {reasons}.")
    else:
        message = N_("Job {job} was reported as {step}, but {reasons}.")
    return language.gettext(message, stop=flag.stop, job=job, step=language.gettext(step), reasons=reasons)


def describe_consequence(flag: pb.ProgressFlag, language: Language = ENGLISH) -> str:
    """Return a message that explains the flag's consequences to the courier."""
    if _is_hold(flag):
        return language.gettext("A reviewer will check this and decide whether you get the money.")
    if _is_interrupted(flag):
        return language.gettext("A reviewer will check this and decide on your pay.")
    return language.gettext("A reviewer will check this. Your report stands, and this check doesn't change your pay.")


def _describe_fact(fact: pb.ImplausibleFact, language: Language) -> str:
    message = _FACT_TEXTS[fact.check]
    pay = ""
    if "{pay}" in message:
        pay = format_amount(fact.accepted_pay.minor_units, fact.accepted_pay.currency_code, language)

    return language.gettext(
        message,
        far=quantities.format_distance(fact.metres, language),
        most=quantities.format_distance(fact.most_metres, language),
        pay=pay,
        elapsed=format_duration(duration_us(fact.elapsed)),
    )
