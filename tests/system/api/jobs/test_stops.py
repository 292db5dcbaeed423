"""Jobs with several stops over gRPC: each test is a story from placing to payment."""

from typing import Any

import grpc

from dispatcher.core.times import SECOND, duration, duration_us, timestamp, timestamp_us
from gig.v1 import pb
from tests.support.interventions import move_stop
from tests.support.kit import place_at, stop
from tests.support.steps import export, refused
from tests.support.stream import CourierClient, place_request

ONE, TWO, THREE = (pb.Load(parcels=count) for count in (1, 2, 3))
SERVED = pb.STOP_STATE_SERVED
FAILED = pb.STOP_STATE_FAILED
REMOVED = pb.STOP_STATE_REMOVED
Place = tuple[float, float]


def beside(island: Place, number: int) -> Place:
    """Return one of several doors on the island, a few hundred metres apart."""
    return island[0] + 0.002 * number, island[1] + 0.002 * number


async def picked_up(jobs, courier: CourierClient, request: pb.PlaceJobRequest) -> pb.Job:
    """Place a job and let the courier accept it and pick it up."""
    placed = (await jobs.PlaceJob(request)).job
    await courier.accept((await courier.offer()).offer_id)
    for step in ("ARRIVED", "PICKED_UP"):
        await courier.report(placed.job_id, step)
    return placed


async def report(courier: CourierClient, job_id: str, stop_id: int, step: str, **more: Any) -> None:
    """Report a step at a stop."""
    await courier.done(progress=pb.Progress(job_id=job_id, stop=stop_id, step=f"PROGRESS_STEP_{step}", **more))


async def job_of(jobs, job_id: str) -> pb.Job:
    return (await jobs.GetJob(pb.GetJobRequest(job_id=job_id))).job


async def test_a_delivery_with_three_doors_goes_on_when_nobody_opens_at_one(
    jobs, pay, transparency, connect, name, island
) -> None:
    """CoopCycle's users ask for deliveries with several drop-offs (coopcycle-web #2712)."""
    bo = connect(f"{name}-bo")
    await bo.online(island)
    doors = [stop(beside(island, number), unloaded=ONE) for number in (1, 2)]
    placed = await picked_up(jobs, bo, place_request(name, island, kind=pb.JOB_KIND_DELIVERY, load=THREE, stops=doors))
    await report(bo, placed.job_id, 1, "FAILED", reason="nobody at home")
    await report(bo, placed.job_id, 2, "COMPLETED")
    await bo.report(placed.job_id, "COMPLETED")
    await bo.report(placed.job_id, "COMPLETED")  # the first door's parcel returns
    done = await job_of(jobs, placed.job_id)
    assert done.outcome == pb.JOB_OUTCOME_RETURNED
    assert [(one.state, one.reason) for one in done.stops[1:3]] == [(FAILED, "nobody at home"), (SERVED, "")]
    # The courier has made the whole trip, and the records say so. Positions do not show it, so some pay is held.
    assert done.money.pay_minor_units + done.money.held_minor_units == done.pay.total.minor_units
    assert done.pay.total.minor_units > placed.pay.total.minor_units
    statement = await pay.GetStatement(pb.GetStatementRequest(worker_id=bo.courier_id))
    assert [task.trip_distance_metres for task in statement.tasks] == [done.trip_distance_metres]
    (row,) = (await export(transparency, "client", name))["jobs"]
    assert len(row["stops"]) == 5
    assert row["stops"][1]["reason"] == "nobody at home"


async def test_a_corrected_address_keeps_the_code_cash_and_contact_after_nobody_was_there(
    jobs, connect, name, island
) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    order = {"proof": "PROOF_KIND_CODE", "collect_minor_units": 900, "content": {"dropoff": {"contact_name": "Ann"}}}
    placed = await picked_up(jobs, bo, place_request(name, island, kind=pb.JOB_KIND_DELIVERY, **order))
    door = placed.stops[-1]
    right_place = place_at(beside(island, 3))
    await report(bo, placed.job_id, door.stop_id, "FAILED", nobody_there=True)
    await move_stop(jobs, placed, door.stop_id, right_place)
    again = (await job_of(jobs, placed.job_id)).stops[-1]
    assert (again.place, again.details) == (right_place, door.details)
    assert (again.code, again.collect_minor_units) == (door.code, 900)
    await report(bo, placed.job_id, again.stop_id, "COMPLETED", code=door.code)
    done = await job_of(jobs, placed.job_id)
    assert done.outcome == pb.JOB_OUTCOME_DELIVERED
    assert [one.state for one in done.stops] == [SERVED, FAILED, REMOVED, SERVED]


async def test_a_ride_over_a_way_point_and_back_costs_every_leg(jobs, connect, name, island) -> None:
    """Namma Yatri's users ask for rides with several stops (nammayatri #993, #7304)."""
    bo = connect(f"{name}-bo")
    await bo.online(island)
    request = place_request(name, island, stops=[stop(beside(island, 2)), stop(beside(island, 4))])
    request.spec.dropoff.CopyFrom(request.spec.pickup)
    placed = await picked_up(jobs, bo, request)
    there, further = (one.distance_metres for one in placed.stops[1:-1])
    assert there > 0
    assert further > 0
    assert placed.trip_distance_metres > 1.9 * (there + further)
    await report(bo, placed.job_id, 1, "COMPLETED")
    await report(bo, placed.job_id, 2, "COMPLETED")
    await bo.report(placed.job_id, "COMPLETED")
    assert (await job_of(jobs, placed.job_id)).money.fare_minor_units == placed.fare.total.minor_units


async def test_a_stop_is_served_within_its_window(jobs, couriers, connect, name, island) -> None:
    """CoopCycle's users ask for time windows with both ends (coopcycle-web #4047)."""
    bo = connect(f"{name}-bo")
    await bo.online(island)
    now = timestamp_us((await jobs.PlaceJob(place_request(f"{name}-clock", beside(island, 300)))).job.place_time)
    opens = now + 3 * 3600 * SECOND
    closes = now + 4 * 3600 * SECOND
    window = stop(
        beside(island, 1), after=timestamp(opens), before=timestamp(closes), service_time=duration(600 * SECOND)
    )
    soon = timestamp(now + 540 * SECOND)  # without it, the pickup would be due in hours
    placed = await picked_up(jobs, bo, place_request(name, island, pickup_after=soon, stops=[window]))
    plan = (await couriers.GetCourier(pb.GetCourierRequest(courier_id=bo.courier_id))).courier.plan
    assert timestamp_us(plan[0].expected_time) == opens
    assert timestamp_us(plan[1].expected_time) >= opens + 600 * SECOND
    assert duration_us(placed.trip_duration) >= 600 * SECOND
    closed = stop(beside(island, 1), after=timestamp(closes), before=timestamp(opens))
    request = place_request(name, island, number=2, stops=[closed])
    assert "spec.stops[0].before" in await refused(jobs.PlaceJob(request), grpc.StatusCode.INVALID_ARGUMENT)


async def test_several_parcels_at_one_door_are_one_step(jobs, couriers, connect, name, island) -> None:
    """CoopCycle's couriers ask to confirm all parcels of a door at once (coopcycle-web #5158)."""
    bo = connect(f"{name}-bo")
    await bo.online(island)
    door = stop(beside(island, 1), unloaded=TWO)
    placed = await picked_up(jobs, bo, place_request(name, island, kind=pb.JOB_KIND_DELIVERY, load=THREE, stops=[door]))
    await report(bo, placed.job_id, 1, "COMPLETED")
    plan = (await couriers.GetCourier(pb.GetCourierRequest(courier_id=bo.courier_id))).courier.plan
    assert [one.purpose for one in plan] == [pb.STOP_PURPOSE_DROPOFF]
