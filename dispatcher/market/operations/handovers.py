"""An operator gives a job to another courier after the pickup.

The job keeps its id, fare and state, and gets one more stop, at which the next courier takes over the load. For this
courier, the rest of the trip is checked, priced and offered like a job of its own.
"""

from __future__ import annotations

from dispatcher.core import commands
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.messages import copied
from dispatcher.core.times import SECOND, timestamp
from dispatcher.market.changes.jobs import courier_position
from dispatcher.market.couriers.shifts import end_closing_shift
from dispatcher.market.job_model import lifecycle
from dispatcher.market.job_model.loads import last_handover, part_of_courier
from dispatcher.market.job_model.promises import trip_of
from dispatcher.market.job_model.schedule import legs_of
from dispatcher.market.job_model.stops import (
    FIRST,
    HANDOVER,
    NEVER,
    SAME_PLACE_M,
    deadline_us,
    open_stops,
    point_of,
    route_of,
    with_route,
)
from dispatcher.market.job_model.surcharges import surcharges_of
from dispatcher.market.jobs.progress import job_floor
from dispatcher.market.operations.assignments import AGREED, checked_plan, draft_offer, record_assignment
from dispatcher.market.payments.evidence import JobTrail
from dispatcher.market.payments.odometer import Odometer
from dispatcher.market.rounds.offers import withdrawal
from dispatcher.market.shared.interventions import BY_OPERATOR, OPERATOR_DECIDED, about_job, record, required
from dispatcher.market.shared.job_checks import about_field, check_room_for_stops
from dispatcher.market.state.changes import drop_change, forget_courier
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from dispatcher.market.travel.disclosure import is_near_home
from dispatcher.market.travel.trips import driven_since_last_stop, fill_trip
from dispatcher.money import ledger
from dispatcher.money.prices import (
    CARRIED_OVER,
    FROM_EARLIER_PRICE,
    Served,
    append_line,
    applied_surge,
    price_job,
    prorated,
    set_prices,
)
from geo.travel.models import one_great_circle_m
from gig.v1 import job_pb2 as job_pb
from gig.v1 import transparency_service_pb2 as pb
from gig.v1 import types_pb2 as types_pb
from gig.v1.operations_service_pb2 import Assignment, InterveneRequest


@decides(pb.INTERVENTION_KIND_HAND_OVER_JOB)
def hand_over_job(state: MarketState, request: InterveneRequest, context: Context) -> str:
    """Pay the courier for their part of a job, and give the rest to a courier who has agreed."""
    now_us = context.now_us
    job, chosen = state.job(context.item_id), required(request, "assignment")
    _check(job, chosen)
    changed = _with_stop(state, job, request, context.live.seen(job.courier_id), now_us)
    served = _part_up_to_handover(state, job, changed)
    earned = _earned(state, job, served, now_us)
    rest = _rest(state, changed, job.pay.total.minor_units - sum(line.minor_units for line in earned), now_us)
    set_prices(changed, job.fare, rest.pay, job.surge)
    changed.courier_id, changed.offer_id = chosen.courier_id, ""
    with_rest = state.supposing(rest)
    plan = checked_plan(with_rest, [rest], chosen, context)

    record(context, pb.INTERVENTION_KIND_HAND_OVER_JOB, request, **about_job(job))
    handed = context.add().job_handed_over
    handed.job_id, handed.courier_id, handed.distance_metres = job.job_id, job.courier_id, served.metres
    handed.job.CopyFrom(changed)
    handed.postings.CopyFrom(ledger.handover(job, earned))
    if state.phones is not None:
        trail = JobTrail(state.supposing(changed), changed, Odometer(state, job.courier_id, now_us), now_us)
        trail.record.Clear()
        trail.vouch(last_handover(changed), now_us)
        handed.evidence.CopyFrom(trail.record)
    end_closing_shift(state, job.courier_id, handed.postings, now_us, context)

    # Draft a separate record, so that neither courier learns the other's id.
    decision_id = record_assignment(context, request, plan)
    if offer_id := state.couriers[chosen.courier_id].offer_id:
        context.add(offer_answered=withdrawal(state.offers[offer_id], OPERATOR_DECIDED))
    first = len(context.events)
    draft_offer(with_rest, [rest], chosen, plan, decision_id, context)
    made, accepted = context.events[first : first + 2]
    made.offer_made.offer.jobs[0].handed_over = True
    accepted.offer_answered.ClearField("expected")  # the times announced to the client are about the real pickup
    return job.job_id


def _check(job: job_pb.Job, chosen: Assignment) -> None:
    """Raise a DispatchError unless the job is picked up, and another courier has agreed to take it."""
    if job.state != lifecycle.PICKED_UP:
        text = f"job {job.job_id!r} is {lifecycle.state_name(job.state)}: you can hand a job over only after its pickup"
        advice = ". Before it, reassign the job" if job.state in lifecycle.HELD else ""
        raise WrongState("JOB_STATE", text + advice, job_id=job.job_id)
    if job.courier_id == chosen.courier_id:
        raise WrongState("ALREADY_ASSIGNED", "the courier already has this job", job_id=job.job_id)
    if chosen.mode != AGREED:
        text = "must be ASSIGNMENT_MODE_AGREED: ask the courier first, because the load cannot wait in the queue"
        raise InvalidField("assignment.mode", text, "AGREEMENT_REQUIRED")


def _with_stop(
    state: MarketState, job: job_pb.Job, request: InterveneRequest, seen: commands.SeenAt | None, now_us: int
) -> job_pb.Job:
    """Return a copy of the job with the stop of the handover, and with the trip that leads there."""
    ahead = open_stops(job)
    behind = route_of(job)[: -len(ahead)]
    # A courier who has not collected the load yet leaves it where it is.
    awaited = ahead.pop(FIRST).place if ahead[FIRST].purpose == HANDOVER else None
    chosen = request.handover_place if request.HasField("handover_place") else awaited
    place = chosen or _place_of_courier(state, job, seen)
    handover = job_pb.JobStop(purpose=HANDOVER, place=place, handover_time=timestamp(now_us))
    changed = with_route(job, [*behind, handover, *ahead])
    check_room_for_stops(changed)
    with about_field("handover_place.position"):
        # A stop that the courier has reached and not ended is left to the next courier.
        driven = driven_since_last_stop(state, job, point_of(place.position), now_us, passed=len(behind))
        fill_trip(state, changed, now_us, driven)
    drop_change(changed, BY_OPERATOR)
    forget_courier(changed)
    return changed


def _place_of_courier(state: MarketState, job: job_pb.Job, seen: commands.SeenAt | None) -> types_pb.Place:
    """Return where the job's courier is. Raise InvalidField if the client would learn from it where they live."""
    here = courier_position(state, job, seen)
    for stop in route_of(job):
        if one_great_circle_m(*point_of(stop.place.position), *here) <= SAME_PLACE_M:
            return stop.place
    if is_near_home(state, job.courier_id, here):
        text = "is required, because the client sees it and the courier may be at home: name a meeting place"
        raise InvalidField("handover_place", text, "PLACE_REQUIRED")
    return types_pb.Place(position={"latitude": here[0], "longitude": here[1]})


def _part_up_to_handover(state: MarketState, job: job_pb.Job, changed: job_pb.Job) -> Served:
    """Return the route of the present courier up to the handover in ``changed``, with the time at their stops."""
    begin, end = last_handover(job), last_handover(changed)
    legs = legs_of(changed)[begin + 1 : end + 1]
    at_stops_us = sum(one.left_us - one.reached_us for one in trip_of(changed, state.job_rules).times[begin:end])
    seconds = sum(leg.seconds for leg in legs) + at_stops_us // SECOND
    return Served(sum(leg.metres for leg in legs), seconds, max(end - begin - 1, 0))


def _earned(state: MarketState, job: job_pb.Job, served: Served, now_us: int) -> list[types_pb.PriceLine]:
    """Return the pay lines for the present courier's part, with the pay floor of a job."""
    part = copied(part_of_courier(job))
    lines = prorated(job.pay, part, served)
    part.trip_distance_metres, part.pay.total.minor_units = served.metres, sum(line.minor_units for line in lines)
    top_up = job_floor(state, part, now_us)
    return lines if top_up is None else [*lines, top_up]


def _rest(state: MarketState, changed: job_pb.Job, least_pay: int, now_us: int) -> job_pb.Job:
    """Return the trip from the handover on as a waiting job, paid by the job's tariff and with at least ``least_pay``.

    It keeps a promise only if the client has set the latest arrival, because a late delivery is better than none.
    """
    rest = part_of_courier(changed)
    rest.state, rest.courier_id, rest.offer_id = lifecycle.QUEUED, "", ""
    for name in ("arrive_time", "end_time"):
        rest.stops[FIRST].ClearField(name)
    if deadline_us(changed) == NEVER:
        rest.ClearField("promise_time")
    fill_trip(state, rest, now_us)
    priced = job_pb.Job(
        stops=rest.stops, trip_distance_metres=rest.trip_distance_metres, trip_duration=rest.trip_duration
    )
    priced.pay.total.currency_code = changed.pay.total.currency_code
    if (rates := state.rules_of(changed).rates.get(changed.kind)) is not None:
        added = surcharges_of(rest, rates, state.zones, now_us, rest)
        price_job(priced, *rates, state.policy_of(changed), applied_surge(changed), added)
    missing = max(least_pay - priced.pay.total.minor_units, 0)
    append_line(priced.pay, types_pb.PriceLine(kind=CARRIED_OVER, minor_units=missing, why=FROM_EARLIER_PRICE))
    rest.pay.CopyFrom(priced.pay)
    return rest
