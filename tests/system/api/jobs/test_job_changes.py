"""A rider changes a ride under way, and the courier decides with the new pay in view."""

from gig.v1 import pb
from tests.support.kit import place_at, stop
from tests.support.signing import caller
from tests.support.stream import place_request
from tests.system.api.operations.test_lookup_commands import run_gig
from tests.system.api.operations.test_policy_commands import at


async def test_a_rider_adds_a_stop_and_changes_the_destination_during_the_ride(jobs, connect, name, island) -> None:
    """Namma Yatri's users ask to add a stop and to change the destination (nammayatri #993, #7304)."""
    bo = connect(f"{name}-bo")
    await bo.online(island)
    ride = (await jobs.PlaceJob(place_request(name, island))).job
    await bo.accept((await bo.offer()).offer_id)
    await bo.report(ride.job_id, "PICKED_UP")

    bakery = (island[0] + 0.01, island[1])
    home = (island[0] + 0.03, island[1] + 0.01)
    wanted = {
        "stops": pb.OpenStops(stops=[stop(bakery)]),
        "dropoff": pb.Dropoff(place=place_at(home)),
    }
    request = pb.QuoteChangeRequest(request_id="ask", client_id=name, job_id=ride.job_id, **wanted)
    change = (await jobs.QuoteChange(request)).change
    assert change.after.fare.total.minor_units == ride.fare.total.minor_units + change.fare_difference_minor_units
    assert change.fare_difference_minor_units > 0
    watch = jobs.WatchJob(pb.WatchJobRequest(job_id=ride.job_id), metadata=caller("client", name))
    accept = pb.ChangeJobRequest(request_id="yes", client_id=name, job_id=ride.job_id, change_id=change.change_id)
    waiting = (await jobs.ChangeJob(accept)).job
    assert (waiting.change.state, waiting.fare) == (pb.JOB_CHANGE_STATE_ASKED, ride.fare)

    asked = (await bo.until(lambda response: response.HasField("change")))[-1].change
    assert (asked.before.pay, asked.after.pay) == (ride.pay, change.after.pay)
    assert asked.after.trip_distance_metres > asked.before.trip_distance_metres
    answer = {"job_id": asked.job_id, "change_id": asked.change_id, "answer": "ANSWER_ACCEPT"}
    await bo.send(change_answer=answer)
    plan = (await bo.until(lambda response: response.HasField("courier")))[-1].courier.plan
    assert [one.purpose for one in plan] == [pb.STOP_PURPOSE_BETWEEN, pb.STOP_PURPOSE_DROPOFF]

    async for update in watch:
        if update.job.change.state == pb.JOB_CHANGE_STATE_MADE:
            assert (update.job.fare, update.job.stops[-1].place) == (change.after.fare, place_at(home))
            break


async def test_a_courier_without_a_stream_finds_and_declines_a_change(jobs, couriers, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    ride = (await jobs.PlaceJob(place_request(name, island))).job
    await bo.accept((await bo.offer()).offer_id)
    bo.cut()

    elsewhere = pb.Dropoff(place=place_at((island[0] + 0.05, island[1])))
    request = pb.QuoteChangeRequest(request_id="ask", client_id=name, job_id=ride.job_id, dropoff=elsewhere)
    change = (await jobs.QuoteChange(request)).change
    get = pb.GetCourierRequest(courier_id=bo.courier_id)
    signed = caller("courier", bo.courier_id)
    assert not (await couriers.GetCourier(get, metadata=signed)).jobs[0].HasField("change")

    accept = pb.ChangeJobRequest(request_id="yes", client_id=name, job_id=ride.job_id, change_id=change.change_id)
    await jobs.ChangeJob(accept)
    asked = (await couriers.GetCourier(get, metadata=signed)).jobs[0].change

    answer = pb.ChangeAnswer(
        job_id=ride.job_id, change_id=asked.change_id, answer="ANSWER_DECLINE", reason="my shift ends"
    )
    await couriers.AnswerChange(
        pb.AnswerChangeRequest(request_id="no", courier_id=bo.courier_id, answer=answer), metadata=signed
    )

    job = (await jobs.GetJob(pb.GetJobRequest(job_id=ride.job_id))).job
    assert (job.change.state, job.change.reason) == (pb.JOB_CHANGE_STATE_DECLINED, "my shift ends")
    assert (job.fare, job.stops[-1].place) == (ride.fare, ride.stops[-1].place)


async def test_a_rider_moves_the_pickup_while_the_courier_is_en_route(server, jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    ride = (await jobs.PlaceJob(place_request(name, island))).job
    await bo.accept((await bo.offer()).offer_id)
    corner = pb.Pickup(place=place_at((island[0] - 0.005, island[1])))
    request = pb.QuoteChangeRequest(request_id="ask", client_id=name, job_id=ride.job_id, pickup=corner)
    change = (await jobs.QuoteChange(request)).change
    accept = pb.ChangeJobRequest(request_id="yes", client_id=name, job_id=ride.job_id, change_id=change.change_id)
    await jobs.ChangeJob(accept)
    asked = (await bo.until(lambda response: response.HasField("change")))[-1].change
    assert (asked.stops[0].place, asked.after.pay) == (corner.place, change.after.pay)
    for subject in (("job", "show", ride.job_id), ("courier", "show", bo.courier_id)):
        shown = await run_gig(*subject, *at(server), "--operator", "olu")
        assert f"Courier {bo.courier_id} can answer a change of job {ride.job_id}" in shown.stdout
    await bo.send(change_answer={"job_id": asked.job_id, "change_id": asked.change_id, "answer": "ANSWER_ACCEPT"})
    await bo.until(lambda response: response.HasField("courier"))
    job = (await jobs.GetJob(pb.GetJobRequest(job_id=ride.job_id))).job
    assert (job.stops[0].place, job.fare) == (corner.place, change.after.fare)
