"""A market survives the loss of its folder."""

import asyncio
import json
import os
import shutil
from contextlib import aclosing
from pathlib import Path

import aiohttp
import pytest
from typer.testing import CliRunner, Result

from gig.client import (
    AsyncCourierClient,
    AsyncOperatorClient,
    AsyncRiderClient,
    CallError,
    Job,
    JobState,
    Offer,
    Retries,
    Server,
    delivery,
)
from gig.v1 import pb
from load_tests.load_generator.people.tokens import Wallet
from load_tests.load_generator.processes.server import copy_empty_database
from services.cli.main import app
from services.edge.auth.issuing import load_development_issuer
from tests.support.clients import next_of
from tests.support.market_folder import MarketFolder, new_market
from tests.support.processes import metric_of, until
from tests.support.signing import plant
from tests.system.api.conftest import SPEED, patient_policy
from tests.system.in_process import ServerTask

ROLES = {"olu": "operator", "shop": "client", "eve": "client", "bo": "courier"}
# An erasure and a backup get only the processor time that nothing else needs.
PATIENT = Retries(limit_s=180)
PHOTO = b"\xff\xd8\xff\xe0" + bytes(100)


async def run(*command: str) -> Result:
    return await asyncio.to_thread(CliRunner().invoke, app(), command)


async def done(*command: str) -> dict[str, object]:
    outcome = await run(*command, "--json")
    assert outcome.exit_code == 0, outcome.stderr
    return dict(json.loads(outcome.stdout))


def server_on(folder: Path, **settings: object) -> ServerTask:
    folder.mkdir(exist_ok=True)
    os.chmod(folder, 0o755)
    plant(copy_empty_database(folder))
    (folder / "patient.toml").write_text(patient_policy(), "utf-8")
    return ServerTask(folder, clock_speed=SPEED, policy=str(folder / "patient.toml"), **settings)


async def deliver(shop: AsyncRiderClient, bo: AsyncCourierClient, photo: bytes) -> Job:
    """Let a courier deliver a job of a shop with a photo, and take its fare in cash."""
    spec = delivery("Birch Street 7", "Birch Street 9")
    spec.pays_cash = True
    job = await shop.place(spec)
    pickup = job.stops[0].place.position

    async with aclosing(bo.events()) as events:
        await bo.go_online((pickup.latitude, pickup.longitude), "bicycle")
        await bo.accept(await next_of(events, Offer))
        await next_of(events, Job, job_id=job.job_id, state=JobState.JOB_STATE_ASSIGNED)
        await bo.arrive(job)
        await bo.pick_up(job)
        await bo.add_proof(job, "photo", photo)
        await bo.complete(job)
        await next_of(events, Job, job_id=job.job_id, state=JobState.JOB_STATE_COMPLETED)
    return job


async def renew(folder: MarketFolder, token: str) -> dict[str, str]:
    """Return the response to a device that presents the link of its invitation, or its token."""
    async with aiohttp.ClientSession(folder.url) as http, http.post("/session/token", data=token) as response:
        return dict(await response.json())


async def test_one_command_brings_back_a_day_after_the_loss_of_the_markets_folder(tmp_path: Path) -> None:
    backups = tmp_path / "backups"
    async with new_market("--backups", str(backups)) as folder:
        folder.edit("gig.toml", "run_prometheus = true", "allow_private_endpoints = true")
        await folder.server.start()
        target = Server(folder.server.target, retries=PATIENT)
        wallet = Wallet(load_development_issuer(folder.path / "data"))
        tokens = {name: wallet.token(role, name) for name, role in ROLES.items()}
        olu = AsyncOperatorClient(target, "olu", tokens["olu"])
        shop = AsyncRiderClient(target, "shop", tokens["shop"])
        async with olu, shop, AsyncCourierClient(target, "bo", tokens["bo"]) as bo:
            await olu.call(pb.AdmitCourierRequest(operator_id="olu", courier_id="bo", reason="known"))
            key = (await shop.call(pb.CreateKeyRequest(person_id="shop"))).key
            await shop.call(pb.SetWebhookRequest(client_id="shop", url="http://127.0.0.1:9/"))
            job = await olu.job(await deliver(shop, bo, PHOTO))
            statement = await bo.statement()

            async with AsyncRiderClient(target, "eve", tokens["eve"]) as eve:
                erased_job = await eve.place(delivery("Birch Street 7", "Birch Street 9"))
                await olu.intervene(pb.INTERVENTION_KIND_CANCEL_JOB, "not needed", job_ids=[erased_job.job_id])
                pseudonym = (await eve.call(pb.EraseMyDataRequest(person_id="eve"))).pseudonym
            phone = (await renew(folder, (await olu.invite("cy", ["courier"])).link))["token"]

            await until(lambda: metric_of(folder.server, "gig_backup_timestamp_seconds"))  # the server's own
            assert (
                await metric_of(folder.server, "gig_disk_size_bytes", folder="data_dir")
                == shutil.disk_usage(folder.path).total
            )
            revoked_key = await shop.call(pb.CreateKeyRequest(person_id="shop"))
            unused_link = (await olu.invite("di", ["courier"])).link
            await olu.call(pb.SetProfileRequest(person_id="fay", display_name="Fay"))
            fay = AsyncRiderClient(target, "fay", wallet.token("client", "fay"))
            waiting_job = await fay.place(delivery("Birch Street 7", "Birch Street 9"))
            await folder.gig("backup")

            await shop.call(pb.SignOutRequest(person_id="shop", device_id=revoked_key.device.device_id))
            assert "token" in await renew(folder, unused_link)
            await olu.call(pb.SetProfileRequest(person_id="gus", display_name="Gus"))
            dismissed = wallet.token("operator", "gus")
            await olu.call(pb.SignOutRequest(person_id="gus", all_devices=True))
            async with fay:
                await fay.cancel(waiting_job)
                await fay.call(pb.EraseMyDataRequest(person_id="fay"))
            lost_job = await shop.place(delivery("Birch Street 7", "Birch Street 9"))
            renewed_phone = (await renew(folder, phone))["token"]
        await folder.server.stop()
        settings = (folder.path / "gig.toml").read_text("utf-8")
        assert "0 faults" in await folder.gig("backup", "--verify")

        shutil.rmtree(folder.path)
        folder.path.mkdir(0o755)
        assert (await folder.gig("restore", "--live", str(backups))).endswith("run:\ngig serve\n")
        assert (folder.path / "gig.toml").read_text("utf-8") == settings
        backups.rename(tmp_path / "not-mounted")
        await folder.server.start()

        olu = AsyncOperatorClient(target, "olu", tokens["olu"])
        async with olu, AsyncRiderClient(target, "shop", key) as shop:
            assert await olu.job(job) == job
            assert (await shop.proof(job)).content == PHOTO
            assert (await olu.call(pb.GetStatementRequest(worker_id="bo"))).lines == statement.lines
            assert (await olu.job(erased_job)).client_id == pseudonym
            assert len((await olu.call(pb.ListWebhooksRequest(client_id="shop"))).webhooks) == 1
            assert "new invitation" in str(await renew(folder, renewed_phone))

            assert "token" not in await renew(folder, unused_link)
            assert not (await olu.call(pb.GetProfileRequest(person_id="fay"))).profile.display_name
            assert (await olu.job(waiting_job)).client_id.startswith("erased-")
            for person_id, token in (("shop", revoked_key.key), ("gus", dismissed)):
                async with AsyncOperatorClient(target, person_id, token) as former:
                    with pytest.raises(CallError, match="signed out"):
                        await former.job(job)

            new_job = await shop.place(delivery("Birch Street 7", "Birch Street 9"))
            assert new_job.number == lost_job.number + 10_000

            sentences = {item.kind: item.sentence async for item in olu.attention()}
            assert "Enter its jobs and payments again" in sentences[pb.ATTENTION_KIND_RESTORED]
            assert "mount its disk" in sentences[pb.ATTENTION_KIND_BACKUP]
            assert await metric_of(folder.server, "gig_backup_failed") == 1
