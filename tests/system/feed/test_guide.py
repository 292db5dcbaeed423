"""The examples of the guide about the change feed work, and its table lists every kind of event."""

import asyncio
import json
import os
import re
import sys
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from standardwebhooks import Webhook, WebhookVerificationError

from dispatcher.core.events import EVENT_KINDS
from services.local.ports import free_port
from services.worker.webhooks.sending import Sender, build_test_event
from tests.support.receiving import receiving
from tests.support.tools import require_program

GUIDE_PATH = Path(__file__).parents[3] / "docs/guides/change-feed.md"
GUIDE = GUIDE_PATH.read_text("utf-8")
SECRET = "whsec_" + "c2VjcmV0" * 5
BODY = b'{"type":"job_placed","data":{}}'


def example(language: str, containing: str) -> str:
    """Return the example in a language that contains a text."""
    examples = re.findall(rf"^```{language}\n(.*?)^```$", GUIDE, re.MULTILINE | re.DOTALL)
    return next(text for text in examples if containing in text)


def signed(secret: str) -> dict[str, str]:
    now = datetime.now(UTC)
    signature = Webhook(secret).sign("paris:1", now, BODY)
    return {"webhook-id": "paris:1", "webhook-timestamp": str(int(now.timestamp())), "webhook-signature": signature}


async def run(*command: str, **environment: str) -> str:
    """Return the output of a program that must succeed."""
    process = await asyncio.create_subprocess_exec(
        *command, env=os.environ | environment, stdout=asyncio.subprocess.PIPE
    )
    out, _ = await process.communicate()
    assert process.returncode == 0
    return out.decode()


def test_the_table_lists_every_kind_of_event() -> None:
    table = GUIDE.partition("### Kinds of events")[2].partition("## ")[0]
    assert sorted(re.findall(r"`([a-z_]+)`", table)) == sorted(EVENT_KINDS)


def test_the_guide_fits_the_cluster_that_it_refers_to() -> None:
    cluster = (GUIDE_PATH.parents[1] / "cluster.md").read_text("utf-8")
    used = re.findall(r"postgresql://\S+|gig feed run --http-address \S+", GUIDE)
    assert len(used) == 2
    assert [text for text in used if text not in cluster] == []


def test_the_python_example_accepts_only_valid_signatures() -> None:
    names: dict[str, Any] = {}
    exec(example("python", "read_event"), names)
    assert names["read_event"](SECRET, signed(SECRET), BODY)["type"] == "job_placed"
    with pytest.raises(WebhookVerificationError):
        names["read_event"](SECRET, signed("whsec_b3RoZXI="), BODY)


async def test_the_javascript_example_accepts_only_valid_signatures(tmp_path: Path) -> None:
    node = require_program("node")
    program = tmp_path / "check.mjs"
    unsigned = {name: value for name, value in signed(SECRET).items() if name != "webhook-signature"}
    requests = json.dumps([signed(SECRET), signed("whsec_b3RoZXI="), unsigned])
    body = json.dumps(BODY.decode())
    program.write_text(
        f"{example('js', 'isValid')}\n"
        f"console.log({requests}.map((headers) => isValid({json.dumps(SECRET)}, headers, {body})).join());\n",
        "utf-8",
    )
    assert await run(node, str(program)) == "true,false,false\n"


async def test_the_curl_example_sends_a_valid_signature() -> None:
    for program in ("curl", "openssl"):
        require_program(program)
    async with receiving() as receiver:
        receiver.secret = SECRET
        await run("sh", "-ec", example("sh", "curl"), SECRET=SECRET, URL=receiver.url)
    assert [event["type"] for event in receiver.accepted] == ["webhook_test"]


async def test_the_push_example_forwards_only_signed_messages() -> None:
    port = free_port()
    url = f"http://127.0.0.1:{port}/"
    environment = os.environ | {"SECRET": SECRET, "PORT": str(port), "PYTHONUNBUFFERED": "1"}
    script = GUIDE_PATH.parents[2] / "examples/push_backend.py"
    process = await asyncio.create_subprocess_exec(
        sys.executable, script, env=environment, stdout=asyncio.subprocess.PIPE
    )
    try:
        await process.stdout.readuntil(b"quit)\n")
        data = {"courier_id": "bo", "kind": "offer", "title": "Work", "expire_time": "2026-01-01T10:00:20Z"}
        offer = json.dumps({"type": "courier_alert", "timestamp": "2026-01-01T10:00:02Z", "data": data}).encode()
        async with Sender(allow_private=True) as sender:
            assert (await sender.send(url, "whsec_b3RoZXI=", "forged", offer)).status == 401
            assert (await sender.send(url, SECRET, *build_test_event())).is_accepted
            assert (await sender.send(url, SECRET, "one", offer)).is_accepted
            for number, state in enumerate(["QUEUED", "ASSIGNED", "ASSIGNED", "CANCELLED"]):
                job = {"job_id": "j", "client_id": "ann", "courier_id": "bo", "state": f"JOB_STATE_{state}"}
                update = json.dumps({"type": "job_updated", "data": {"job": job}}).encode()
                assert (await sender.send(url, SECRET, f"job-{number}", update)).is_accepted
        assert [(await process.stdout.readline()).decode().strip() for _ in range(3)] == [
            "Push offer to bo: Work (ttl 18 s)",
            "Push job_updated to ann: Your driver is on the way (ttl 3600 s)",
            "Push job_updated to ann: Your ride was cancelled (ttl 3600 s)",
        ]
    finally:
        process.kill()
        await process.wait()
