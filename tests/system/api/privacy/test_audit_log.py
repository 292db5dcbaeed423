"""The log records privileged access: changed settings, and whose data was read. These people can see the records."""

import asyncio
import json
import urllib.request
from collections import defaultdict
from collections.abc import AsyncIterator
from datetime import timedelta
from typing import Any

import grpc
import pytest
from google.protobuf.json_format import MessageToJson, Parse, ParseDict
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass
from typer.testing import CliRunner

from dispatcher.core.messages import walk_fields
from dispatcher.core.redaction import iter_person_ids
from dispatcher.core.redaction.people import PERSON_ID_FIELDS
from dispatcher.core.roles import Role
from gig.v1 import pb
from gig.v1.people_service_pb2_grpc import PeopleServiceStub
from services.calls.access import PRIVILEGED, About, Rule
from services.calls.caller import PERSON_ID
from services.calls.contract import METHODS
from services.calls.methods import METHOD_TABLE
from services.cli.main import app
from tests.support.accounts import payment_of
from tests.support.kit import PNG, spec
from tests.support.signing import caller
from tests.support.steps import export
from tests.support.stream import CourierClient, place_request
from tests.support.times import START
from tests.system.api.operations.test_policy_commands import at


async def acts(server, person: str) -> list[dict[str, object]]:
    command = ["log", "audit", "--person", person, "--json", *at(server)[2:]]
    outcome = await asyncio.to_thread(CliRunner().invoke, app(), command)
    assert outcome.exit_code == 0, outcome.stderr
    return [json.loads(line) for line in outcome.stdout.splitlines()]


async def test_privileged_access_is_on_the_log_and_in_the_export_of_the_person(
    server, jobs, couriers, pay, transparency, connect, name, island
) -> None:
    bo = connect(f"{name}-bo")
    olu = f"{name}-olu"
    await bo.online(island)
    job = (await jobs.PlaceJob(place_request(name, island))).job
    await bo.accept((await bo.offer()).offer_id)

    metadata = caller("operator", olu)
    await couriers.GetCourier(pb.GetCourierRequest(courier_id=bo.courier_id), metadata=metadata)
    await pay.GetStatement(pb.GetStatementRequest(worker_id=bo.courier_id), metadata=metadata)
    await jobs.GetJob(pb.GetJobRequest(job_id=job.job_id), metadata=metadata)
    watch = jobs.WatchJob(pb.WatchJobRequest(job_id=job.job_id), metadata=metadata)
    await watch.read()
    watch.cancel()

    # Calls about the caller or about nobody are not recorded.
    await couriers.GetCourier(pb.GetCourierRequest(courier_id=bo.courier_id), metadata=caller("courier", bo.courier_id))
    await jobs.GetJob(pb.GetJobRequest(job_id=job.job_id), metadata=caller("client", name))

    looked = [(act["did"], act["about"]) for act in await acts(server, olu)]
    both = {bo.courier_id, name}
    read = {
        "CourierService/GetCourier": both,
        "PayService/GetStatement": {bo.courier_id},
        "JobService/GetJob": both,
        "JobService/WatchJob": both,
    }
    assert sorted(looked) == sorted((f"read data with {path}", person) for path in read for person in read[path])

    for role, person in (("courier", bo.courier_id), ("client", name)):
        accesses = (await export(transparency, role, person))["accesses"]
        own = [(row["role"], row["method"]) for row in accesses if row["about"] == "you"]
        assert own == [("operator", path) for path, people in read.items() if person in people]
        assert olu not in json.dumps(accesses)


async def test_everybody_in_a_list_of_reviews_finds_the_access_in_their_export(
    server, channel, oversight, transparency, connect, name, island
) -> None:
    bo = connect(f"{name}-bo")
    rae = f"{name}-rae"
    await bo.online(island)
    opened = pb.OpenReviewRequest(
        request_id="o", operator_id="op", subject_id=bo.courier_id, statement="two complaints in a day"
    )
    await oversight.OpenReview(opened)
    request = pb.ListReviewsRequest(page_size=500)
    listed = (await oversight.ListReviews(request, metadata=caller("reviewer", rae))).reviews
    await received(channel, "PageService/WatchOverview", "operator", rae, pb.WatchOverviewRequest())
    events = [act for act in await acts(server, rae) if "ListReviews" in str(act["did"])]
    assert {act["about"] for act in events} >= {review.subject_id for review in listed}
    assert len({act["sequence"] for act in events}) == 1, "one event names all of them"
    accesses = (await export(transparency, "courier", bo.courier_id))["accesses"]
    assert ("OversightService/ListReviews", "you") in [(row["method"], row["about"]) for row in accesses]
    assert ("PageService/WatchOverview", "everyone") in [(row["method"], row["about"]) for row in accesses]


async def test_settings_of_operators_are_on_the_log_with_their_ids(
    server, oversight, jobs, connect, name, island
) -> None:
    await jobs.QuoteJob(
        pb.QuoteJobRequest(request_id=name, client_id=f"{name}-a", spec=spec(island, (island[0] + 0.01, island[1])))
    )
    await connect(f"{name}-b").online(island)
    olu = f"{name}-olu"
    block = pb.SetBlockRequest(
        request_id="b", operator_id=olu, client_id=f"{name}-a", courier_id=f"{name}-b", blocked=True, reason="asked"
    )
    await oversight.SetBlock(block)
    review = pb.OpenReviewRequest(
        request_id="o", operator_id=olu, subject_id=f"{name}-b", statement="two complaints in a day"
    )
    await oversight.OpenReview(review)
    did = [act["did"] for act in await acts(server, olu)]
    assert did == [
        "blocked a pair: asked",
        "changed a standing to under_review",
        "requested a review",
        "read data with OversightService/OpenReview",
    ]


# Privileged reads: each method of the table, with each role that can use it.
RULES = {path: method.access for path, method in METHOD_TABLE.items()}
AUDITED = sorted((path, role) for path, rule in RULES.items() for role in Role if rule.audits(role))


@pytest.fixture(scope="module")
async def dealings(channel, jobs, couriers, oversight, pay, operations) -> AsyncIterator[dict[str, str]]:
    """Prepare a courier with a job, another job with a photo, a waiting job and a review."""
    at_ = (35.0, 150.0)
    far = (37.0, 150.0)
    elsewhere = (39.0, 150.0)

    bo = CourierClient(couriers, "audited-bo")
    await bo.online(at_)
    job = (await jobs.PlaceJob(place_request("audited-ann", at_))).job.job_id
    offer = (await bo.offer()).offer_id
    await bo.accept(offer)

    di = CourierClient(couriers, "audited-di")
    await di.online(elsewhere)
    seen = (await jobs.PlaceJob(place_request("audited-ann", elsewhere, 2))).job.job_id
    await di.accept((await di.offer()).offer_id)
    await di.report(seen, "PICKED_UP")
    photo = pb.AddProofRequest(request_id="p", courier_id="audited-di", job_id=seen, kind=2, content=PNG)
    await couriers.AddProof(photo)
    toll = {"request_id": "t", "courier_id": "audited-di", "job_id": seen, "kind": 1, "minor_units": 100}
    await pay.AddExpense(pb.AddExpenseRequest(**toll))

    wage = pb.SetProfileRequest(request_id="wage", person_id="audited-wyn", hourly_wage=1500)
    await PeopleServiceStub(channel).SetProfile(wage, metadata=caller("operator", "olu"))

    gus = CourierClient(couriers, "audited-gus")
    await gus.online((45.0, 150.0))
    cash = (await jobs.PlaceJob(place_request("audited-cy", (45.0, 150.0), 3, collect_minor_units=900))).job.job_id
    await gus.accept((await gus.offer()).offer_id)
    for step in ("PICKED_UP", "COMPLETED"):
        await gus.report(cash, step)
    gus.cut()
    account = pb.GetAccountRequest(person_id="audited-gus")
    (held,) = (await pay.GetAccount(account, metadata=caller("courier", "audited-gus"))).account.accounts
    await operations.SettleAccount(payment_of(held, 1, request_id="wrong"))
    entry = (await pay.GetAccount(account, metadata=caller("courier", "audited-gus"))).transfers[-1].sequence

    hal = CourierClient(couriers, "audited-hal")
    await hal.online((47.0, 150.0))
    aboard = (await jobs.PlaceJob(place_request("audited-cy", (47.0, 150.0), 4))).job.job_id
    await hal.accept((await hal.offer()).offer_id)
    await hal.report(aboard, "PICKED_UP")

    # These rides must not expire, however slow the machine is.
    now = (await oversight.GetMarket(pb.GetMarketRequest())).market.time
    patient: dict[str, Any] = {"pickup_before": {"seconds": now.seconds + 5 * 3600}}
    waiting = (await jobs.PlaceJob(place_request("audited-cy", far, **patient))).job
    ignored = (await jobs.PlaceJob(place_request("audited-cy", (43.0, 150.0), 2, **patient))).job

    for_eva = place_request("audited-cy", (49.0, 150.0), 5, kind="JOB_KIND_DELIVERY")
    for_eva.spec.dropoff.label = "Mill Rd 1"
    for_eva.spec.content.dropoff.contact_name = "Eva"
    meal = (await jobs.PlaceJob(for_eva)).job.job_id

    free = [CourierClient(couriers, name) for name in ("audited-ed", "audited-fy", "audited-io")]
    for one in free:
        await one.online((41.0, 150.0))

    found = {"job": job, "seen": seen, "cash": cash, "aboard": aboard, "waiting": waiting.job_id, "entry": str(entry)}
    yield found | {"ignored": ignored.job_id, "price": ignored.price_decision_id, "meal": meal, "offer": offer}

    for one in (*free, hal):
        one.cut()
    bo.cut()
    di.cut()


async def review_of(oversight: Any, name: str) -> str:
    opened = pb.OpenReviewRequest(
        request_id=f"{name}-o", operator_id="op", subject_id=f"{name}-of", statement="two complaints in a day"
    )
    return str((await oversight.OpenReview(opened)).review.review_id)


def assignment(courier_id: str) -> dict[str, Any]:
    """Return who gets a job that is far away."""
    accepted = ["reach", "latest", "promise", "ride"]
    agreed = {"mode": "ASSIGNMENT_MODE_AGREED", "evidence": "on the phone", "accepted_violations": accepted}
    return {"assignment": {"courier_id": courier_id} | agreed}


def interventions(dealings: dict[str, str]) -> list[dict[str, Any]]:
    """Return the fields of a request for each kind of intervention whose result has a job or a courier."""
    kinds: dict[str, dict[str, Any]] = {
        "ASSIGN_JOB": {"job_ids": [dealings["waiting"]]} | assignment("audited-ed"),
        "CANCEL_JOB": {"job_ids": [dealings["seen"]]},
        "COMPLETE_JOB": {"job_ids": [dealings["job"]], "completion": {"step": "PROGRESS_STEP_ARRIVED"}},
        "END_SHIFT": {"courier_ids": ["audited-fy"]},
        "HAND_OVER_JOB": {"job_ids": [dealings["aboard"]]} | assignment("audited-io"),
        "REASSIGN_JOB": {"job_ids": [dealings["waiting"]]} | assignment("audited-di"),
        "REFUND": {"job_ids": [dealings["cash"]], "refund_minor_units": 1},
        "RETRY_MATCHING": {"job_ids": [dealings["ignored"]]},
        "UNASSIGN_JOB": {"job_ids": [dealings["waiting"]]},
    }
    return [{"kind": f"INTERVENTION_KIND_{kind}"} | fields for kind, fields in kinds.items()]


def intervention_on(path: str, dealings: dict[str, str]) -> dict[str, Any]:
    """Return the fields of an operator's request. The requests are sent in the order of their names."""
    return {
        "AdmitCourier": {"courier_id": "audited-fy"},
        "CorrectShift": {"courier_id": "audited-wyn"}
        | dict.fromkeys(("start_time", "end_time"), "2020-01-01T08:00:00Z"),
        "Intervene": {"kind": "INTERVENTION_KIND_CANCEL_JOB", "job_ids": [dealings["job"]], "preview": True},
        "ReverseEntry": {"person_id": "audited-gus", "sequence": dealings["entry"]},
        "SetClientLimits": {"client_id": "audited-ann", "limits": {"open_jobs": 500}},
        "SettleAccount": {
            "person_id": "audited-gus",
            "reference": "R-1",
            "minor_units": 1,
            "account": "ACCOUNT_COURIER_CASH",
            "direction": "PAYMENT_DIRECTION_PERSON_PAYS",
        },
        "SetClientTariff": {"client_id": "audited-ann", "clear_fares": True},
        "SettleMonth": {
            "month": "2001-01",
            "periods": [{"person_id": "audited-gus", "account": 1, "last_sequence": 1}],
        },
    }[path.partition("/")[2]]


async def edit_request(path: str, reader: str, job_id: str, jobs: Any) -> Message:
    """Return a request that asks for the price of an edit, or that accepts it."""
    about = {"request_id": f"audit-{reader}", "client_id": "audited-ann", "job_id": job_id}
    request = pb.QuoteChangeRequest(**about, dropoff={"details": {"instructions": reader}})
    if path == "JobService/QuoteChange":
        return request
    quoted = await jobs.QuoteChange(request, metadata=caller("operator", "olu"))
    return pb.ChangeJobRequest(**about, change_id=quoted.change.change_id)


async def series_request(path: str, reader: str, jobs: Any) -> Message:
    """Return a request about a new series, whose first job is days ahead."""
    first = START + timedelta(days=5)
    about = {"client_id": "audited-shop"}
    order = {"spec": spec((-61, 1), (-61.01, 1), pickup_after=first), "recurrence": {"rule": "FREQ=DAILY"}}
    creation = pb.CreateSeriesRequest(request_id=f"series-{reader}", **about, **order)
    series = (await jobs.CreateSeries(creation, metadata=caller("client", "audited-shop"))).series
    day = f"{first + timedelta(days=2):%F}"
    fields = about | order | {"request_id": f"audit-{reader}", "series_id": series.series_id, "date": day}
    fields["page_token"] = ""
    kind = METHODS[path].input_type
    return GetMessageClass(kind)(
        **{name: fields[name] for name in kind.fields_by_name if not name.startswith("based_on")}
    )


async def request_for(
    path: str, role: str, reader: str, dealings: dict[str, str], oversight: Any, jobs: Any
) -> tuple[Message, set[str]]:
    """Return a request that is answered with data about others, and the ids of these people."""
    request = GetMessageClass(METHODS[path].input_type)()
    ids = {"courier_id": "audited-bo", "person_id": "audited-bo", "worker_id": "audited-bo", "job_id": dealings["job"]}
    found = {
        "JobService/ListJobs": {"client_id": "audited-ann"},
        "JobService/SearchAddresses": {"client_id": "audited-cy", "text": "Eva"},
        "OperationsService/GetClientLimits": {"client_id": "audited-ann"},
        "OperationsService/GetClientTariff": {"client_id": "audited-ann"},
        "JobService/GetProof": {"job_id": dealings["seen"]},
        "JobService/ReportReady": {"job_id": dealings["meal"], "reporter_id": reader},
        "JobService/UpdateJobMetadata": {"job_id": dealings["meal"], "person_id": reader, "replace": True},
        "TransparencyService/ExplainWait": {"job_id": dealings["waiting"]},
        "TransparencyService/ExplainNoOffer": {"job_id": dealings["waiting"]},
        "TransparencyService/ExplainDecision": {"decision_id": dealings["price"]},
        "PageService/ExplainOffer": {"decision_id": dealings["offer"]},
        "OversightService/OpenReview": {
            "operator_id": reader,
            "subject_id": f"{reader}-of",
            "statement": "two complaints in a day",
        },
        "OversightService/ClaimReview": {"reviewer_id": reader},
        "OversightService/DecideReview": {
            "reviewer_id": reader,
            "outcome": "REVIEW_OUTCOME_UPHELD",
            "reason": "read with care",
            "level": "STANDING_LEVEL_WATCH",
        },
    }.get(path, {})

    if path.startswith("OperationsService/") and "operator_id" in request.DESCRIPTOR.fields_by_name:
        caused = {"request_id": f"audit-{reader}", "operator_id": reader, "reason": "an accident"}
        # A preview describes what would happen to people whom it does not name.
        about = {"audited-ann", "audited-bo"} if path == "OperationsService/Intervene" else set()
        about |= {"audited-gus"} if path.endswith(("/SettleMonth", "/ReverseEntry")) else set()
        about |= {"audited-wyn"} if path.endswith("/CorrectShift") else set()
        return ParseDict(caused | intervention_on(path, dealings), request), about

    if path.startswith("AccessService/"):
        guest: dict[str, Any] = {"person_id": "audited-guest"}
        if path == "AccessService/SignOut":
            guest["all_devices"] = True
        if path != "AccessService/ListDevices":
            guest |= {"request_id": f"audit-{reader}", "operator_id": reader}
        return ParseDict(guest | ({"roles": ["client"]} if "Invite" in path else {}), request), set()

    if path in ("JobService/QuoteJob", "JobService/PlaceJob"):
        order = type(request)(request_id=f"audit-{reader}", client_id="audited-shop", spec=spec((-61, 1), (-61.01, 1)))
        return order, {"audited-shop"}
    if path in ("JobService/QuoteChange", "JobService/ChangeJob"):
        return await edit_request(path, reader, dealings["job"], jobs), {"audited-ann"}
    if "Series" in path:
        return await series_request(path, reader, jobs), {"audited-shop"}
    if path == "JobService/ImportJobs":
        return type(request)(request_id=f"audit-{reader}", client_id="audited-shop", content=b"to\nx"), {"audited-shop"}
    if path.startswith("WebhookService/"):
        url = {"url": "http://127.0.0.1:9/"} if path.endswith("/SetWebhook") else {}
        return type(request)(client_id="audited-shop", **url), {"audited-shop"}
    if path == "OversightService/PreviewPolicy":
        return type(request)(policy=(await oversight.GetPolicy(pb.GetPolicyRequest())).policy), set()
    if path == "PageService/ReplayOverview":
        return ParseDict({"time": "2100-01-01T00:00:00Z"}, request), set()

    names = {field.name: field for field in request.DESCRIPTOR.fields}
    about = "audited-ann" if METHOD_TABLE[path].access.looked_up else "audited-bo"
    about = found.get("client_id", found.get("subject_id", about))
    if path in (
        "JobService/ReportReady",
        "JobService/UpdateJobMetadata",
        "TransparencyService/ExplainWait",
        "TransparencyService/ExplainDecision",
        "OperationsService/ListOpenAccounts",
    ):
        about = "audited-cy"

    if "review_id" in names:
        found |= {"review_id": await review_of(oversight, reader)}
        about = f"{reader}-of"
        if path == "OversightService/DecideReview":
            claim = pb.ClaimReviewRequest(request_id="c", reviewer_id=reader, review_id=found["review_id"])
            await oversight.ClaimReview(claim, metadata=caller(role, reader))

    if path == "PayService/GetStatement":
        del ids["job_id"]
    for name in names & {**ids, **found, "request_id": ""}.keys():
        value = {"request_id": f"audit-{reader}", **ids, **found}[name]
        enum = names[name].enum_type
        setattr(request, name, enum.values_by_name[value].number if enum is not None else value)

    # Expected times and lines depend on the places of the client, and a photo shows the work of the courier.
    others = {
        "JobService/GetProof": {"audited-di"},
        "CourierService/GetPlanRoute": {"audited-ann"},
        "OperationsService/ListCandidates": {"audited-ann"},
    }
    return request, {about} | others.get(path, set())


async def received(channel, path: str, role: str, reader: str, request: Message) -> set[str]:
    """Call the method until data arrives. Return the ids of the people whom the answer names."""
    method = METHODS[path]
    metadata = caller(role, reader)
    name = f"/{method.containing_service.full_name}/{method.name}"
    answer = GetMessageClass(method.output_type)
    encode = type(request).SerializeToString
    decode = answer.FromString
    if method.server_streaming:
        stream = channel.unary_stream(name, encode, decode)(request, metadata=metadata)
        first = await stream.read()
        assert first is not grpc.aio.EOF
        stream.cancel()
    else:
        first = await channel.unary_unary(name, encode, decode)(request, metadata=metadata)
    return find_named_people(first, reader)


def find_named_people(answer: Message, reader: str) -> set[str]:
    return {person for person in iter_person_ids(answer) if PERSON_ID.fullmatch(person)} - {reader}


def call_from_page(server, path: str, role: str, reader: str, body: bytes) -> Message:
    headers = {"Authorization": dict(caller(role, reader))["authorization"], "Content-Type": "application/json"}
    asked = urllib.request.Request(f"http://127.0.0.1:{server.http_port}/api/{path}", body, headers)
    with urllib.request.urlopen(asked, timeout=120) as answer:
        return Parse(answer.read(), GetMessageClass(METHODS[path].output_type)())


async def test_every_privileged_read_of_the_table_is_on_the_log(
    server, channel, oversight, jobs, dealings, name
) -> None:
    """Covers methods that are added later: each must state whom it is about, and have a request here.

    Repeated commands count too: their answer can hold what others have written since.
    """
    expected = {}
    repeated = set()
    listed = {path for path, rule in RULES.items() if rule.about is About.LISTED}

    for number, (path, role) in enumerate(AUDITED):
        reader = f"{name}-{number}"
        request, about = await request_for(path, role, reader, dealings, oversight, jobs)
        # Who is on the first page of a list depends on what other tests have left behind.
        is_paged = path.endswith(("/ListJobs", "/ListCouriers"))
        if path in listed and (is_paged or not path.startswith("OperationsService/")):
            about = set()
        implied = set(about)
        about |= await received(channel, path, role, reader, request)
        if RULES[path].about is About.EVERYBODY:
            about = {"everybody"}

        # The response to a repeated sign-out is empty.
        if "request_id" in request.DESCRIPTOR.fields_by_name and "SignOut" not in path:
            await received(channel, path, role, reader, request)
            repeated.add(reader)
        expected[reader] = (path, about)

        is_unary = not METHODS[path].server_streaming  # a stream needs another encoding
        if (
            request is not None
            and is_unary
            and METHOD_TABLE[path].serving.for_pages
            and role in METHOD_TABLE[path].access.all
        ):
            if path == "JobService/ChangeJob":  # a quote holds only once
                request = await edit_request(path, f"{reader}-page", dealings["job"], jobs)
            if path in ("JobService/SkipSeriesDate", "JobService/EndSeries"):  # possible only once
                request = await series_request(path, f"{reader}-page", jobs)
            body = MessageToJson(request).encode()
            answer = await asyncio.to_thread(call_from_page, server, path, role, f"{reader}-page", body)
            if path in listed:  # jobs that other tests left behind can expire between the two calls
                about = implied | find_named_people(answer, f"{reader}-page")
            expected[f"{reader}-page"] = (path, about)

    for number, fields in enumerate(interventions(dealings)):
        path = "OperationsService/Intervene"
        reader = f"{name}-intervenes-{number}"
        request = ParseDict(fields, pb.InterveneRequest(request_id=reader, operator_id=reader, reason="an accident"))
        first, again = [await received(channel, path, "operator", reader, request) for _ in range(2)]
        assert first, f"{fields['kind']} was refused"
        expected[reader] = (path, first | again)
        repeated.add(reader)

    command = ["log", "audit", "--json", *at(server)[2:]]
    outcome = await asyncio.to_thread(CliRunner().invoke, app(), command)
    noted: dict[str, dict[str, set[str]]] = {}
    records = defaultdict(set)
    for act in map(json.loads, outcome.stdout.splitlines()):
        if act["did"].startswith("read data with "):
            path = act["did"].removeprefix("read data with ")
            noted.setdefault(act["person_id"], {}).setdefault(path, set()).add(act["about"])
            records[act["person_id"], path].add(act["sequence"])

    found = {reader: (path, noted.get(reader, {}).get(path, set())) for reader, (path, _) in expected.items()}
    for reader, (path, about) in expected.items():
        if path == "OversightService/ListAttention":
            # The list has jobs of other tests, and the log names their clients.
            assert found.pop(reader)[1] >= about
    assert found == {reader: one for reader, one in expected.items() if reader in found}
    assert {len(records[reader, expected[reader][0]]) for reader in repeated} == {2}


def test_answers_of_methods_without_a_record_cannot_name_people() -> None:
    unrecorded = [path for path, rule in RULES.items() if rule.roles & PRIVILEGED and rule.about is About.NOBODY]
    answers = [METHODS[path].output_type for path in unrecorded]
    naming = {field.full_name for field in walk_fields(*answers) if field.name in PERSON_ID_FIELDS}
    # Everybody may know who has announced a policy.
    assert naming == {"gig.v1.AnnouncedPolicy.operator_id"}


def test_a_rule_for_privileged_access_must_say_whose_data_it_covers() -> None:
    for role in PRIVILEGED:
        with pytest.raises(ValueError, match="needs `about`"):
            Rule("a new thing", all=frozenset({role}))
