"""Check whether a courier's report is physically possible, and flag implausible reports for human review.

The checks are the distance to the stop, the speed, and the progress of the trip. The courier is notified of a flag and
can add a statement.
"""

from __future__ import annotations

from dispatcher.core import commands, money
from dispatcher.core.complete import complete, numbers_of
from dispatcher.core.formatting import distance_text, duration_text
from dispatcher.core.times import SECOND, duration, micros, span
from dispatcher.explain.languages import ENGLISH, N_, Language
from dispatcher.explain.wording.quantities import quantity
from dispatcher.market.engine.drafts import Drafts
from dispatcher.market.engine.state import MarketState
from dispatcher.market.jobs import lifecycle
from dispatcher.market.jobs.parameters import Plausibility
from dispatcher.market.jobs.stops import FIRST, places_of, reported_stop
from dispatcher.market.reviews.procedure import fits_statement, open_review, parties
from dispatcher.money import ledger
from geo.travel.models import one_great_circle_m
from geo.units import Point
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import transparency_service_pb2 as pb

ARRIVED, PICKED_UP, COMPLETED, NO_SHOW, FAILED = (
    courier_pb.PROGRESS_STEP_ARRIVED,
    courier_pb.PROGRESS_STEP_PICKED_UP,
    courier_pb.PROGRESS_STEP_COMPLETED,
    courier_pb.PROGRESS_STEP_NO_SHOW,
    courier_pb.PROGRESS_STEP_FAILED,
)
STOP_DISTANCE, SPEED = pb.PLAUSIBILITY_CHECK_STOP_DISTANCE, pb.PLAUSIBILITY_CHECK_SPEED
_STEP_TEXTS = complete(
    {
        ARRIVED: N_("arrived at the pickup"),
        PICKED_UP: N_("picked up"),
        courier_pb.PROGRESS_STEP_ARRIVED_AT_DROPOFF: N_("arrived at the drop-off"),
        NO_SHOW: N_("a no-show of the client"),
        COMPLETED: N_("completed"),
    },
    numbers_of(courier_pb.ProgressStep),
    "words for reported steps",
    without={FAILED},
)


def facts(
    state: MarketState, job: job_pb.Job, command: commands.ReportProgress, at_us: int
) -> list[pb.ImplausibleFact]:
    """Return a fact for each plausibility bound that a report exceeds.

    ``job``: the job before the report. ``at_us``: when the step happened; the newest position may be later.
    """
    bounds, seen = state.job_rules.plausibility, command.seen
    step, number = command.progress.step, command.progress.stop
    if step == FAILED and not number and job.state == lifecycle.PICKED_UP:
        return _trip_not_driven(job, command, at_us)
    if bounds is None or step == FAILED:
        return []
    job_id, courier = job.job_id, state.courier_index[job.courier_id]
    stop = state.visit(job_id, reported_stop(step, number)).point
    found = []
    logged_us = state.columns.position_us.item(courier)
    if logged_us and (seen is None or logged_us > seen.time_us):
        found += _exceeded(STOP_DISTANCE, bounds, state.columns.last_point(courier), stop, abs(at_us - logged_us))
    elif seen is not None:
        found += _exceeded(STOP_DISTANCE, bounds, (seen.latitude, seen.longitude), stop, abs(at_us - seen.time_us))
    if step == COMPLETED and not number and job.state == lifecycle.PICKED_UP:
        pickup = state.visit(job_id, FIRST).point
        found += _exceeded(SPEED, bounds, pickup, stop, max(at_us - micros(job.pickup_time), 0))
    return found


def _trip_not_driven(job: job_pb.Job, command: commands.ReportProgress, at_us: int) -> list[pb.ImplausibleFact]:
    """Return one fact unless the courier has come more than half of the distance from the pickup to the farthest stop.

    No policy turns this check off, because the platform pays for a failed job and the client does not.
    """
    pickup, *stops = ((place.position.latitude, place.position.longitude) for place in places_of(job.spec))
    trip_m = max(one_great_circle_m(*pickup, *stop) for stop in stops)
    elapsed_us = max(at_us - micros(job.pickup_time), 0)
    # A phone can report any position, so a position counts only as far as the trip is expected to get in this time.
    expected_m = trip_m * elapsed_us / max(span(job.trip_duration), SECOND)
    driven_m = min(_moved_from(pickup, command, micros(job.assign_time)), expected_m)
    if driven_m > trip_m / 2:
        return []
    check, elapsed = pb.PLAUSIBILITY_CHECK_TRIP_PROGRESS, duration(elapsed_us)
    return [pb.ImplausibleFact(check=check, metres=trip_m - driven_m, elapsed=elapsed, most_metres=trip_m / 2)]


def _moved_from(start: Point, command: commands.ReportProgress, since_us: int) -> float:
    """Return the metres from ``start`` to the phone's newest position, but no more than it has moved since a time.

    The position on the log is no evidence, because each reported step sets it to the place of its stop.
    """
    seen, trail = command.seen, command.sightings
    if seen is None:
        return 0.0
    here, since = (seen.latitude, seen.longitude), trail.times_us >= since_us
    earlier = zip(trail.latitudes[since].tolist(), trail.longitudes[since].tolist(), strict=True)
    moved_m = max((one_great_circle_m(*point, *here) for point in earlier), default=0.0)
    return min(one_great_circle_m(*start, *here), moved_m)


def _exceeded(
    check: pb.PlausibilityCheck, bounds: Plausibility, start: Point, end: Point, elapsed_us: int
) -> list[pb.ImplausibleFact]:
    """Return one fact if a courier cannot get from ``start`` to ``end`` in this time, and otherwise no fact."""
    # The speed is measured between two steps, and both can be reported away from their stops.
    inexact_ends = 2 if check == SPEED else 1
    metres = one_great_circle_m(*start, *end)
    most_metres = inexact_ends * bounds.stop_distance_metres + bounds.fastest_mps * elapsed_us / SECOND
    if metres > most_metres:
        return [pb.ImplausibleFact(check=check, metres=metres, elapsed=duration(elapsed_us), most_metres=most_metres)]
    return []


# --- Flags


def flag_progress(
    state: MarketState,
    command: commands.ReportProgress,
    found: list[pb.ImplausibleFact],
    now_us: int,
    drafts: Drafts,
) -> None:
    """Flag a report that lies outside the plausibility bounds.

    ``found``: the bounds that it exceeds. Later flags are added to the open review of the courier's flags while its
    text is not full. A failed job gets a review of its own, which holds its pay.
    """
    progress, job = command.progress, state.job(command.progress.job_id)
    flag = pb.ProgressFlag(
        courier_id=command.courier_id,
        job_id=job.job_id,
        step=progress.step,
        stop=progress.stop,
        facts=found,
        policy_version=state.policy.version,
    )
    event = drafts.add(progress_flagged=events_pb.ProgressFlagged(flag=flag))
    body = event.progress_flagged
    body.decision_id = drafts.new_id("flag", event)
    flag_review = pb.Review(
        kind=pb.REVIEW_KIND_PROGRESS,
        subject_id=command.courier_id,
        decision_id=body.decision_id,
        decision_kind=pb.DECISION_KIND_FLAG,
        job_id=job.job_id,
        statement=flag_sentence(flag),
    )
    review = find_flag_review(state, command.courier_id)
    if progress.step == FAILED:
        flag_review.held_pay.extend(ledger.held_pay(job))
        held = money.text(sum(line.minor_units for line in flag_review.held_pay), state.policy.currency_code)
        flag_review.statement += f" The courier gets {held} for it only if you overturn this flag."
    if review is None or flag_review.held_pay or not fits_statement(review, flag_review.statement):
        body.review_id = open_review(state, drafts, now_us, flag_review).review_id
        return
    body.review_id = review.review_id
    drafts.add(
        review_statement_added=events_pb.ReviewStatementAdded(
            review_id=review.review_id,
            person_id=command.courier_id,
            statement=flag_review.statement,
            party_ids=sorted(parties(state, flag_review)),
        )
    )


def find_flag_review(state: MarketState, courier_id: str, decision_id: str = "") -> pb.Review | None:
    """Return the open review of flag ``decision_id``, else the courier's last one without held pay, or None."""
    reviews = [
        review
        for review in reversed(state.reviews.values())
        if review.kind == pb.REVIEW_KIND_PROGRESS and review.subject_id == courier_id
    ]
    own = (review for review in reviews if review.decision_id == decision_id)
    return next(own, None) or next((review for review in reviews if not review.held_pay), None)


def flag_sentence(flag: pb.ProgressFlag, language: Language = ENGLISH) -> str:
    """Describe the flag, for the courier and for the human who checks it."""
    if flag.step == FAILED:
        message = N_("Job {job} was reported as failed {elapsed} after the pickup, with {far} of the trip left.")
        (fact,) = flag.facts
        far, elapsed = quantity(distance_text(fact.metres), language), duration_text(span(fact.elapsed))
        return language.gettext(message, job=flag.job_id, elapsed=elapsed, far=far)
    reasons = language.gettext(", and ").join(_fact_text(fact, language) for fact in flag.facts)
    step = N_("reached") if flag.stop and flag.step == ARRIVED else _STEP_TEXTS[flag.step]
    if flag.stop:
        message = N_("Stop {stop} of job {job} was reported as {step}, but {reasons}.")
    else:
        message = N_("Job {job} was reported as {step}, but {reasons}.")
    return language.gettext(message, stop=flag.stop, job=flag.job_id, step=language.gettext(step), reasons=reasons)


def consequence_sentence(flag: pb.ProgressFlag, language: Language = ENGLISH) -> str:
    """Tell the courier what follows from the flag."""
    if flag.step == FAILED:
        return language.gettext("A human will check it, and decide whether you get the pay and expenses of this job.")
    return language.gettext("A human will check it. Until they decide, your report counts and your pay stays the same.")


def _fact_text(fact: pb.ImplausibleFact, language: Language) -> str:
    far, most = (quantity(distance_text(metres), language) for metres in (fact.metres, fact.most_metres))
    if fact.check == SPEED:
        message = N_(
            "the drop-off is {far} from the pickup, which was reported {elapsed} earlier (the policy allows {most})"
        )
    else:
        message = N_(
            "the newest position, taken within {elapsed} of it, was {far} from the stop (the policy allows {most})"
        )
    return language.gettext(message, far=far, most=most, elapsed=duration_text(span(fact.elapsed)))
