"""`gig job` and `gig courier` show operators what happens on a running server."""

import asyncio
import json

from typer.testing import CliRunner, Result

from gig.v1 import pb
from services.cli.main import app
from tests.support.stream import place_request
from tests.system.api.operations.test_policy_commands import at


async def run_gig(*arguments: str) -> Result:
    """Run a command in a thread, because its calls block."""
    return await asyncio.to_thread(CliRunner().invoke, app(), arguments)


async def test_a_job_and_its_courier_are_found_with_their_histories(server, jobs, connect, name, island) -> None:
    bo = connect(f"{name}-bo")
    await bo.online(island)
    job = (await jobs.PlaceJob(place_request(name, island))).job
    job_id = job.job_id
    offer_id = (await bo.offer()).offer_id
    await bo.done(answer=pb.OfferAnswer(offer_id=offer_id, answer=pb.ANSWER_DECLINE, reason="a flat"))
    options = (*at(server), "--operator", "olu")
    assert f"#{job.number} " in (await run_gig("job", "list", *options, "--client", name)).stdout
    found = json.loads((await run_gig("job", "list", job_id, *options, "--json")).stdout)
    assert [one["job_id"] for one in found["jobs"]] == [job_id]
    assert (
        f"Courier {bo.courier_id} declined the offer. Reason: a flat"
        in (await run_gig("job", "show", job_id, *options)).stdout
    )
    assert bo.courier_id in (await run_gig("courier", "list", "flat", *options)).stdout
    history = json.loads((await run_gig("courier", "show", bo.courier_id, *options, "--json")).stdout)["history"]
    assert [entry["event"] for entry in history][::-1][:3] == ["courier_online", "offer_made", "offer_answered"]


async def test_unknown_states_are_named(server) -> None:
    outcome = await run_gig("job", "list", *at(server), "--state", "lost")
    assert (outcome.exit_code, "known values: quoted" in outcome.stderr) == (2, True)
