"""Profiles, the numbers of jobs, contacts, and orders that an operator enters for a client."""

import json

import aiohttp
import grpc
import pytest

from gig.v1 import pb
from gig.v1 import people_service_pb2_grpc as rpc
from tests.support.kit import place_at
from tests.support.signing import WALLET, caller
from tests.support.steps import export, refused, serve
from tests.support.stream import place_request
from tests.system.api.operations.test_lookup_commands import run_gig
from tests.system.api.operations.test_policy_commands import at

SHOP = "+33 1 99 00 11 11"
BO = "+33 6 39 98 22 22"
DOOR = "+33 6 39 98 33 33"
CONTENT = pb.JobContent(dropoff=pb.StopDetails(contact_name="Ms Quill", phone=DOOR))


@pytest.fixture
def people(channel: grpc.aio.Channel) -> rpc.PeopleServiceStub:
    return rpc.PeopleServiceStub(channel)


async def set_profile(people, person_id: str, by: str = "operator", **fields) -> pb.Profile:
    request = pb.SetProfileRequest(request_id=f"{person_id}-{'-'.join(fields)}", person_id=person_id, **fields)
    return (await people.SetProfile(request, metadata=caller(by, "olu" if by == "operator" else person_id))).profile


async def found_by(operations, text: str) -> list[str]:
    request = pb.OperationsServiceListJobsRequest(filter={"text": text})
    return [job.job_id for job in (await operations.ListJobs(request)).jobs]


async def test_people_change_their_own_profile_but_not_their_roles(people, name, island) -> None:
    await set_profile(people, name, display_name="Shop", place=place_at(island), roles=["client"])
    changed = await set_profile(people, name, "client", phone=SHOP)
    assert changed == pb.Profile(
        person_id=name, display_name="Shop", phone=SHOP, place=place_at(island), roles=["client"]
    )
    await refused(set_profile(people, name, "client", roles=["courier"]), grpc.StatusCode.PERMISSION_DENIED)
    own_status = set_profile(people, name, "courier", employment_status="EMPLOYMENT_STATUS_UNSPECIFIED")
    assert "employment_status" in await refused(own_status, grpc.StatusCode.PERMISSION_DENIED)
    assert "phone number" in await refused(set_profile(people, name, phone="none"), grpc.StatusCode.INVALID_ARGUMENT)
    await set_profile(people, name, display_name="", clear_place=True, clear_roles=True)
    assert (await people.GetProfile(pb.GetProfileRequest(person_id=name))).profile == pb.Profile(
        person_id=name, phone=SHOP
    )


async def test_operators_page_through_profiles_by_name_and_find_new_couriers(
    people, operations, couriers, name
) -> None:
    for person, shown, role in (("a", "Zed", "courier"), ("b", "Émile", "courier"), ("c", "Deli", "client")):
        await set_profile(people, f"{name}-{person}", display_name=f"{shown} of-{name}!", roles=[role])
    request = pb.ListProfilesRequest(role="courier", text=f"of-{name}!", page_size=1)
    first = await people.ListProfiles(request, metadata=WALLET.operator())
    request.page_token = first.next_page_token
    last = await people.ListProfiles(request, metadata=WALLET.operator())
    assert [one.person_id for one in (*first.profiles, *last.profiles)] == [f"{name}-b", f"{name}-a"]
    assert not last.next_page_token
    listed = await operations.ListCouriers(pb.ListCouriersRequest(filter={"text": f"EMILE of-{name}!"}))
    assert [one.courier.courier_id for one in listed.couriers] == [f"{name}-b"]
    own = await couriers.GetCourier(pb.GetCourierRequest(courier_id=f"{name}-b"))
    assert own.courier.state == pb.COURIER_STATE_OFFLINE


async def test_client_and_courier_see_each_other_only_during_the_job(people, jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await set_profile(people, name, display_name="The Shop", phone=SHOP)
    await set_profile(people, bo.courier_id, display_name="Bo Rider", phone=BO)
    await bo.online(island)

    order = place_request(name, island, content=CONTENT, reference="A-812", vendor_id=f"{name}-v")
    job = (await jobs.PlaceJob(order, metadata=caller("operator", "olu"))).job
    get = pb.GetJobRequest(job_id=job.job_id)

    offer = await bo.offer()
    private = ("The Shop", SHOP, "Ms Quill", DOOR, "A-812", "olu")
    assert not [text for text in private if text in str(offer)]
    assert "Bo Rider" not in str(await jobs.GetJob(get, metadata=caller("client", name)))

    await bo.send(answer={"offer_id": offer.offer_id, "answer": "ANSWER_ACCEPT"})
    held = await bo.job("ASSIGNED")
    assert (held.number, held.client_name, held.client_phone, held.entered_by) == (job.number, "The Shop", SHOP, "")
    assert (held.stops[-1].details, held.reference) == (CONTENT.dropoff, "A-812")

    own = (await jobs.GetJob(get, metadata=caller("client", name))).job
    assert (own.courier.display_name, own.entered_by, BO in str(own)) == ("Bo Rider", "", False)
    of_vendor = str(await jobs.GetJob(get, metadata=caller("vendor", f"{name}-v")))
    assert not [text for text in (*private, "Bo Rider") if text in of_vendor]

    for step in ("ARRIVED", "PICKED_UP"):
        await bo.report(job.job_id, step)
    await bo.send(progress={"job_id": job.job_id, "step": "PROGRESS_STEP_COMPLETED"})
    ended = str(await bo.job("COMPLETED"))
    assert not [text for text in private if text in ended]


async def test_a_job_is_found_by_its_number_and_its_reference(server, jobs, operations, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    ended = await serve(jobs, bo, name, island)

    order = place_request(name, island, 2, reference=f"ref{name}x")
    quoting = pb.QuoteJobRequest(request_id=name, client_id=name, spec=order.spec)
    order.quote_id = (await jobs.QuoteJob(quoting, metadata=caller("operator", "olu"))).quote.quote_id
    live = (await jobs.PlaceJob(order, metadata=caller("operator", "olu"))).job
    assert (live.number, live.entered_by, ended.entered_by) == (ended.number + 1, "olu", "")

    for job in (ended, live):
        assert await found_by(operations, f"#{job.number}") == [job.job_id]
    assert await found_by(operations, f"ref{name}x") == [live.job_id]

    shown = (await run_gig("job", "show", str(live.number), *at(server))).stdout
    assert f"Number {live.number}, reference ref{name}x" in shown
    assert "The order was entered by operator olu" in shown
    assert (
        live.job_id
        in (
            await run_gig(
                "job",
                "cancel",
                str(live.number),
                "--reason",
                "the client asked for it",
                "--operator",
                "olu",
                *at(server),
            )
        ).stdout
    )
    assert "no job with the number 999999" in (await run_gig("job", "show", "999999", *at(server))).stderr


async def test_an_invitation_and_a_command_set_a_profile(server, name) -> None:
    await run_gig("invite", "courier", name, "--name", "Bo", "--phone", BO, *at(server))
    await run_gig("invite", "client", name, *at(server))
    change = json.dumps({"person_id": name, "phone": "", "employment_status": "EMPLOYMENT_STATUS_SELF_EMPLOYED"})
    shown = await run_gig("call", "PeopleService/SetProfile", change, "--operator", "olu", *at(server))
    profile = json.loads(shown.stdout)["profile"]
    assert (profile["display_name"], profile.get("phone", ""), profile["roles"]) == ("Bo", "", ["client", "courier"])
    assert profile["employment_status"] == "EMPLOYMENT_STATUS_SELF_EMPLOYED"


async def test_a_profile_is_exported_and_an_erasure_removes_it_and_the_name_on_entered_jobs(
    server, people, jobs, transparency, name, island, tmp_path
) -> None:
    person = f"{name}-both"
    secret = f"Secret{name}"
    await set_profile(people, person, display_name=f"{secret} Old", place=place_at(island))
    await set_profile(
        people, person, display_name=f"{secret} New", phone=BO, employment_status="EMPLOYMENT_STATUS_MEMBER"
    )
    entered = (await jobs.PlaceJob(place_request(name, island), metadata=caller("operator", person))).job
    await jobs.CancelJob(pb.CancelJobRequest(request_id=name, client_id=name, job_id=entered.job_id))
    (own,) = (await export(transparency, "courier", person))["profile"]
    assert (own["profile"]["display_name"], own["profile"]["phone"]) == (f"{secret} New", BO)
    assert own["profile"]["employment_status"] == "EMPLOYMENT_STATUS_MEMBER"
    erasure = pb.EraseMyDataRequest(request_id=name, person_id=person)
    await transparency.EraseMyData(erasure, metadata=WALLET.fresh("courier", person))
    assert not (await people.GetProfile(pb.GetProfileRequest(person_id=person))).profile.display_name
    await run_gig("log", "export", str(tmp_path / "log"), *at(server)[2:])
    log = (tmp_path / "log").read_bytes()
    assert (entered.job_id.encode() in log, secret.encode() in log, person.encode() in log) == (True, False, False)
    (listed,) = json.loads((await run_gig("job", "list", f"#{entered.number}", "--json", *at(server))).stdout)["jobs"]
    assert listed["entered_by"].startswith("erased-")


async def test_a_tracking_link_ends_with_the_erasure_of_the_client(jobs, transparency, name, island) -> None:
    job_id = (await jobs.PlaceJob(place_request(name, island))).job.job_id
    link = await jobs.GetTrackingLink(pb.GetTrackingLinkRequest(job_id=job_id), metadata=caller("client", name))
    await jobs.CancelJob(pb.CancelJobRequest(request_id=name, client_id=name, job_id=job_id))
    page, _, secret = link.link.partition("#")
    async with aiohttp.ClientSession() as http:
        assert (await http.post(f"{page}/job", json={"secret": secret})).status == 200
        await transparency.EraseMyData(pb.EraseMyDataRequest(request_id=name, person_id=name))
        assert (await http.post(f"{page}/job", json={"secret": secret})).status == 404
