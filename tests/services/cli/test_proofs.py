"""Commands compare a log with checkpoints and receipts, and say what they have not proved."""

import asyncio
import json
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from google.protobuf.json_format import MessageToDict
from typer.testing import CliRunner, Result

from dispatcher import policy
from dispatcher.core.messages import copy_message
from dispatcher.core.redaction.people import Erased
from dispatcher.core.redaction.records import redact_record
from dispatcher.log.files import write_log
from dispatcher.log.privacy.pseudonyms import Pseudonyms
from dispatcher.log.tree.checkpoints import Signer
from dispatcher.log.tree.leaves import LogTree, build_leaf
from dispatcher.log.tree.merkle import leaf_hash
from dispatcher.log.tree.receipts import LEAF_HEAD, build_attribution, commitment
from dispatcher.market import Market
from gig.v1 import pb
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import TraceReplay
from load_tests.traces.generated import generate_day
from office.reports.pages.document import build_document
from services.cli.main import app
from tests.office.reports.markets import Calendar, report


def gig(*arguments: str) -> Result:
    return CliRunner().invoke(app(), arguments, env={"LC_ALL": "C", "COLUMNS": "200"}, catch_exceptions=False)


@cache
def day() -> list[pb.Event]:
    """Return a log in which two couriers do a job each, and then wait for hours. Do not change it."""
    market = Calendar()
    market.shift("2026-05-04T10:00", "2026-05-04T14:00", "bo", "cy", jobs=1)
    return market.log


def checkpoint_of(events: list[pb.Event]) -> dict[str, Any]:
    tree = LogTree()
    for event in events:
        tree.add(event)
    assert tree.signer
    return {"checkpoint": tree.signer.checkpoint(tree.size, tree.root), "verifierKey": tree.signer.verifier_key}


def first_receipt() -> dict[str, Any]:
    """Return the receipt that bo gets right after the first pay. The proof of a last leaf is the earlier peaks."""
    tree = LogTree()
    events = iter(day())
    salted = dict[str, tuple[bytes, str]]()
    while "bo" not in salted:
        peaks = tree.peaks[::-1]
        event = next(events)
        tree.add(event)
        leaf, salted = build_leaf(event, tree.chain)
    assert tree.signer
    receipt = pb.Receipt(worker_id="bo")
    receipt.entries.add(leaf=leaf, salt=salted["bo"][0], pay=salted["bo"][1], inclusion=peaks)
    receipt.attribution = tree.signer.sign(build_attribution(receipt))
    return MessageToDict(receipt) | checkpoint_of(day()[: tree.size])


@pytest.fixture(autouse=True)
def _files(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.chdir(tmp_path)
    write_log(Path("true.log"), day())
    Path("checkpoint.json").write_text(json.dumps(checkpoint_of(day())), "utf-8")
    Path("receipt.json").write_text(json.dumps(first_receipt()), "utf-8")


def evaluate(name: str) -> Any:
    text = gig("report", "evaluation", f"{name}.log", "--json").stdout
    Path(f"{name}.json").write_text(text, "utf-8")
    return json.loads(text)


def hide_waiting(events: list[pb.Event]) -> None:
    last = max(event.sequence for event in events if event.HasField("job_completed"))
    for event in events[last:]:
        event.time.CopyFrom(events[last - 1].time)


def reorder(events: list[pb.Event]) -> None:
    events[-2:] = events[-1], events[-2]
    events[-1].sequence, events[-2].sequence = events[-2].sequence, events[-1].sequence


@pytest.mark.parametrize("forge", [hide_waiting, reorder, list.pop])
def test_a_consistent_forgery_fails_with_a_checkpoint_and_is_called_unproved_without(
    forge: Callable[[list[pb.Event]], object],
) -> None:
    forge(events := [*map(copy_message, day())])
    write_log(Path("forged.log"), events)
    assert evaluate("forged")["checkpoint"] != evaluate("true")["checkpoint"]
    for command in (("log", "check", "forged.log"), ("report", "verify", "forged.json", "forged.log")):
        assert f"Not proved: that nobody has changed events 1 to {len(events)}" in gig(*command).stdout
        failed = gig(*command, "--proof", "checkpoint.json")
        assert (failed.exit_code, "checkpoint.json: " in failed.stderr, "Proved" in failed.stdout) == (1, True, False)
    assert gig("report", "verify", "true.json", "forged.log").exit_code == 1


def test_a_true_log_is_proved_up_to_the_newest_checkpoint_which_its_document_names() -> None:
    assert "\n{size}\n{root}\n".format(**evaluate("true")["checkpoint"]) in checkpoint_of(day())["checkpoint"]
    paid = int(first_receipt()["checkpoint"].split()[1])
    for command in (("log", "check", "true.log"), ("report", "verify", "true.json", "true.log")):
        assert f"nobody has changed events {paid + 1} to" in gig(*command, "--proof", "receipt.json").stdout
        whole = gig(*command, "--proof", "checkpoint.json", "--proof", "receipt.json")
        assert f"events 1 to {len(day())} are unchanged" in whole.stdout
        assert (whole.exit_code, "Not proved" in whole.stdout) == (0, False)


@pytest.mark.parametrize(("name", "code"), [("erased-0123456789abcdef", 0), ("the-operators-friend", 1)])
def test_a_receipt_allows_an_erasure_but_no_other_new_name(name: str, code: int) -> None:
    write_log(Path("new.log"), [redact_record(copy_message(event), Erased("bo", name, frozenset())) for event in day()])
    assert gig("log", "check", "new.log", "--proof", "checkpoint.json").exit_code == 0
    assert gig("log", "check", "new.log", "--proof", "receipt.json").exit_code == code


def test_an_erasure_is_pointed_out_and_cannot_give_a_name_to_somebody_else() -> None:
    events = [*map(copy_message, day())]
    for old, new, code, message in (("bo", f"erased-{0:016}", 0, "requested erasure"), ("ann", "bo", 1, "missing")):
        write_log(Path("new.log"), [redact_record(event, Erased(old, new, frozenset())) for event in events])
        done = gig("log", "check", "new.log", "--proof", "receipt.json")
        assert (done.exit_code, done.stderr.count(message)) == (code, 1)


def test_a_checkpoint_that_anybody_could_have_signed_does_not_accuse_the_operator() -> None:
    signer = Signer("gig-dispatch/paris", bytes(32))
    forged = {"checkpoint": signer.checkpoint(5, bytes(32)), "verifierKey": signer.verifier_key}
    Path("odd.json").write_text(json.dumps(forged), "utf-8")
    assert "a different key" in gig("log", "check", "true.log", "--proof", "odd.json").stderr


@pytest.mark.parametrize(
    "part", ["origin", "worker_id", "time_us", "job_id", "currency_code", "lines", "kind", "account", "minor_units"]
)
def test_a_signed_receipt_with_any_content_neither_crashes_nor_controls_the_terminal(part: str) -> None:
    for odd in (None, [1], -(10**400), float("inf"), "\x1bc"):
        line = {"kind": 1, "account": 2, "minor_units": "1", part: odd}
        about = {"time_us": "1", "job_id": "", "review_id": "", "currency_code": "EUR", "lines": [line], part: odd}
        pay = json.dumps(about)
        signer = Signer(str(about.get("origin", "log")), bytes(32))
        leaf = LEAF_HEAD.pack(1, 1, b"") + commitment(bytes(32), pay)
        receipt = pb.Receipt(checkpoint=signer.checkpoint(1, leaf_hash(leaf)), verifier_key=signer.verifier_key)
        receipt.worker_id = str(about.get("worker_id", "bo"))
        receipt.entries.add(leaf=leaf, salt=bytes(32), pay=pay)
        receipt.attribution = signer.sign(build_attribution(receipt))
        Path("odd.json").write_text(json.dumps(MessageToDict(receipt)), "utf-8")
        assert "\x1b" not in gig("log", "receipt", "odd.json").output


@pytest.mark.parametrize("url", ["gig.example.com", "http://", "http://[", "http://a:b", "http://a:b@127.0.0.1:1"])
def test_a_witness_names_a_malformed_address_and_raises_no_alarm(url: str) -> None:
    done = gig("log", "witness", url, "--token", "t")
    assert (done.exit_code in (2, 3), url in done.stderr) == (True, True)


def test_a_receipt_can_be_saved_with_the_response_around_it() -> None:
    Path("response.json").write_text(json.dumps({"receipt": first_receipt()}), "utf-8")
    assert gig("log", "receipt", "response.json").stdout == gig("log", "receipt", "receipt.json").stdout != ""


def test_a_witness_never_replaces_a_receipt() -> None:
    assert "contains a receipt" in gig("log", "witness", "http://", "--token", "t", "--file", "receipt.json").stderr


def test_a_pseudonymised_log_confirms_figures_and_says_why_it_confirms_no_checkpoint() -> None:
    evaluate("true")
    write_log(Path("new.log"), map(Pseudonyms(bytes(16)).rewrite, map(copy_message, day())))
    assert gig("report", "verify", "true.json", "new.log", "--figures-only").exit_code == 0
    assert "pseudonymised" in gig("log", "check", "new.log", "--proof", "checkpoint.json").stderr


def test_evidence_lists_each_line_once_until_it_is_changed() -> None:
    evidence = json.dumps([checkpoint_of(day()) | {"conflict": {}}, first_receipt(), first_receipt()])
    Path("evidence.json").write_text(evidence, "utf-8")
    assert gig("log", "receipt", "evidence.json").stdout == gig("log", "receipt", "receipt.json").stdout != ""
    for old, new in (('"bo"', '"cy"'), (r"minor_units\":\"", r"minor_units\":\"9")):
        Path("evidence.json").write_text(evidence.replace(old, new), "utf-8")
        assert gig("log", "receipt", "evidence.json").exit_code == 1


@pytest.mark.parametrize("content", [b"", b"\xff", b"[]", b"{}", b"null", b"[1]", b'"text"', b'{"entries": 1}'])
def test_a_file_without_a_proof_is_named(content: bytes) -> None:
    Path("odd.json").write_bytes(content)
    refused = gig("log", "check", "true.log", "--proof", "odd.json")
    assert refused.exit_code
    assert "odd.json" in refused.stderr


async def test_a_witness_keeps_its_checkpoint_whatever_a_server_responds() -> None:
    other_key = [*map(copy_message, day())]
    other_key[0].market_opened.secret = b"x" * 32
    restored = checkpoint_of(day()[:5]) | {"rewinds": [{"lastSequence": 5, "restored": True}]}
    cases = [
        *((web.json_response(odd), 3, "nothing was checked") for odd in ({}, [], None, 1, {"checkpoint": "x"})),
        (web.json_response(restored), 1, "a backup was restored"),
        (web.json_response(checkpoint_of(other_key)), 1, "does not match the log's key"),
        (web.json_response({"message": "try later"}, status=503), 3, "try later"),
        (web.Response(text="<html>"), 3, "nothing was checked"),
    ]
    responses = (response for response, _, _ in cases)

    async def respond(_request: web.BaseRequest) -> web.Response:
        return next(responses)

    async with RawTestServer(respond) as server:
        for _, code, message in cases:
            done = await asyncio.to_thread(gig, "log", "witness", str(server.make_url("/")), "--token", "t")
            assert (done.exit_code, message in done.stderr) == (code, True), done.stderr
    assert json.loads(Path("checkpoint.json").read_bytes()) == checkpoint_of(day())
    assert json.loads(Path("checkpoint.conflict.json").read_bytes())["checkpoint"] == restored["checkpoint"]


@pytest.mark.parametrize(("pause", "code"), [("1", 0), ("3600", 3), ("0", 3), ("-1", 3), ("nan", 3)])
async def test_a_witness_asks_again_if_the_pause_is_reasonable(pause: str, code: int) -> None:
    responses = [web.Response(status=503, headers={"Retry-After": pause}), web.json_response(checkpoint_of(day()))]

    async def respond(_request: web.BaseRequest) -> web.Response:
        return responses.pop(0)

    async with RawTestServer(respond) as server:
        done = await asyncio.to_thread(gig, "log", "witness", str(server.make_url("/")), "--token", "t")
    assert done.exit_code == code, done.stderr


def test_only_the_log_of_a_replay_and_its_documents_say_that_they_are_simulated() -> None:
    replayed: list[pb.Event] = []
    scenario = prepare_scenario(generate_day(5, 2, seed=5), policy.load("plain"), settings.load("fixed"), seed=1)
    TraceReplay(Market.new(), scenario, replayed.extend).run()
    write_log(Path("replayed.log"), replayed)
    for name, events in (("replayed", replayed), ("true", day())):
        data = evaluate(name)
        on_each_page = build_document(report(events), "en").alert
        texts = str(data["text"][0]), on_each_page, gig("measures", f"{name}.log", "--json").stderr
        assert {data["simulated"], *("simulated" in text.lower() for text in texts)} == {events is replayed}
