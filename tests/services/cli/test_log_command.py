"""`gig log check`, `audit` and pseudonymised exports, on logs made by the Market and damaged by hand."""

import base64
import json
from collections.abc import Callable
from pathlib import Path

import pytest
from typer.testing import CliRunner, Result

from dispatcher.core.commands import Command
from dispatcher.core.ids import set_deciders
from dispatcher.core.messages import copy_message
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.log.ack_log import write_ack_log
from dispatcher.log.audit import find_acts
from dispatcher.log.files import read_log, write_log
from dispatcher.log.privacy.pseudonyms import InvalidKey, Pseudonyms
from dispatcher.market import Market, queries
from gig.v1 import pb
from services.cli.main import app
from tests.support.kit import SECRET, MarketHarness, call_by, spec
from tests.support.logs import violations

KEY = b"a key of sixteen"


def worked() -> MarketHarness:
    """Return a market with a rating, a block, a review by humans, and privileged access to a person's data."""
    harness = MarketHarness()
    harness.online("bo-the-courier")
    request = call_by("ann-the-client", "place-1")
    harness.do(
        Command(pb.PlaceJobRequest(client_id="ann-the-client", spec=bench_spec()), item_id="job", request_key=request)
    )
    harness.round()
    harness.answer(harness.job().offer_id, "bo-the-courier")
    for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
        harness.progress(step, "job", "bo-the-courier")

    rating = pb.RateJobRequest(
        job_id="job", rater=1, rater_id="ann-the-client", stars=1, comment="rude words", tags=["safety"]
    )
    harness.do(Command(rating))

    harness.do(
        Command(
            pb.SetBlockRequest(
                client_id="ann-the-client", courier_id="bo-the-courier", blocked=True, operator_id="olu", reason="asked"
            )
        )
    )
    review_id = next(iter(queries.reviews(harness.market)))
    harness.do(Command(pb.ClaimReviewRequest(reviewer_id="ria", review_id=review_id)))
    harness.do(
        Command(pb.DecideReviewRequest(reviewer_id="ria", review_id=review_id, outcome=1, reason="heard both sides"))
    )

    harness.do(
        Command(pb.OpenReviewRequest(operator_id="olu", subject_id="bo-the-courier", statement="a second complaint"))
    )
    harness.do(
        Command(
            pb.DataAccessed(
                reader_id="olu", role="operator", method="CourierService/GetCourier", subject_ids=("bo-the-courier",)
            )
        )
    )
    return harness


def bench_spec():
    made = spec()
    made.pickup.label = "the blue door"
    return made


def log_command(folder: Path, command: str, events: list[pb.Event], *options: str) -> Result:
    write_log(folder / "day.log", events)
    return CliRunner().invoke(app(), ["log", command, str(folder / "day.log"), *options])


PROMISES = [
    {"kind": "placed", "client_id": "ann-the-client", "request_id": "place-1", "job_id": "job"},
    {"kind": "progress", "courier_id": "bo-the-courier", "job_id": "job", "step": "PROGRESS_STEP_COMPLETED"},
]


def test_a_valid_log_that_matches_all_acknowledgements_passes(tmp_path) -> None:
    write_ack_log(tmp_path / "acks", PROMISES)
    outcome = log_command(tmp_path, "check", worked().log, "--journal", str(tmp_path / "acks"), "--json")
    assert outcome.exit_code == 0, outcome.stderr
    report = json.loads(outcome.stdout)
    assert (report["jobs"], report["acknowledged"], report["faults"], report["first_faults"]) == (1, 2, 0, [])


@pytest.mark.parametrize(
    ("line", "message"),
    [
        (
            {"kind": "placed", "client_id": "ann-the-client", "request_id": "place-1", "job_id": "other"},
            "not in the log",
        ),
        (PROMISES[0] | {"client_id": "ben"}, "not in the log"),
        ({"kind": "cancelled", "client_id": "ann-the-client", "job_id": "job"}, "cancellation"),
        ({"kind": "answered", "courier_id": "bo-the-courier", "offer_id": "none", "accepted": True}, "offer none"),
        (
            {"kind": "progress", "courier_id": "cleo", "job_id": "job", "step": "PROGRESS_STEP_ARRIVED"},
            "PROGRESS_STEP_ARRIVED",
        ),
    ],
)
def test_an_acknowledgement_that_is_missing_from_the_log_is_reported(tmp_path, line, message) -> None:
    write_ack_log(tmp_path / "acks", [line])
    outcome = log_command(tmp_path, "check", worked().log, "--journal", str(tmp_path / "acks"))
    assert outcome.exit_code == 1
    assert message in outcome.stderr


def double(events: list[pb.Event]) -> None:
    """Create two jobs from one request."""
    twin = pb.Event.FromString(next(e for e in events if e.HasField("job_placed")).SerializeToString())
    twin.job_placed.job.job_id = "twin"
    events.append(twin)


def unbalance(events: list[pb.Event]) -> None:
    next(e for e in events if e.HasField("job_completed")).job_completed.postings.legs[0].minor_units += 1


def answer_again(events: list[pb.Event]) -> None:
    answered = next(e for e in events if e.HasField("offer_answered"))
    events.append(pb.Event.FromString(answered.SerializeToString()))


@pytest.mark.parametrize(
    ("harm", "message"),
    [
        (double, "one request placed 2 jobs"),
        (unbalance, "not to zero"),
        (answer_again, "is not open for this courier"),
    ],
)
def test_faults_of_a_log_are_reported_by_event(tmp_path, harm: Callable[[list[pb.Event]], None], message: str) -> None:
    events = worked().log
    harm(events)
    for number, event in enumerate(events, start=1):
        event.sequence = number
    write_ack_log(tmp_path / "acks", PROMISES)
    outcome = log_command(tmp_path, "check", events, "--journal", str(tmp_path / "acks"))
    assert outcome.exit_code == 1
    assert message in outcome.stderr


@pytest.mark.parametrize(
    ("line", "fault"),
    [
        ('{"kind": "placed"}', "client_id must be a string"),
        ('{"kind": "progress", "courier_id": "bo", "job_id": "job", "step": "COMPLETED"}', "step must be one of"),
    ],
)
def test_an_invalid_acknowledgement_log_is_reported_with_its_line(tmp_path, line, fault) -> None:
    (tmp_path / "acks").write_text(f"{line}\n", "utf-8")
    outcome = log_command(tmp_path, "check", worked().log, "--journal", str(tmp_path / "acks"))
    assert outcome.exit_code == 2
    assert f"acks:1: {fault}" in outcome.stderr


def test_privileged_access_is_listed(tmp_path) -> None:
    outcome = log_command(tmp_path, "audit", worked().log, "--json")
    acts = [json.loads(line) for line in outcome.stdout.splitlines()]
    assert [(act["person_id"], act["did"]) for act in acts] == [
        ("olu", "blocked a pair: asked"),
        ("ria", "claimed a review"),
        ("ria", "gave an opinion: upheld"),
        ("olu", "changed a standing to under_review"),
        ("olu", "requested a review"),
        ("olu", "read data with CourierService/GetCourier"),
    ]
    table = log_command(tmp_path, "audit", worked().log, "--person", "olu").stdout
    assert "bo-the-courier" in table
    assert "…" not in table, "long texts are wrapped, not cut off"


def test_each_event_is_shown_in_a_short_line_with_its_job_or_courier(tmp_path) -> None:
    log = worked().log
    lines = log_command(tmp_path, "show", log).stdout.splitlines()
    assert len(lines) == len(log)
    assert max(map(len, lines)) < 100
    about = {kind: rest for _, _, kind, *rest in (line.split(" ", 3) for line in lines)}
    assert about["courier_online"] == ["courier bo-the-courier"]
    assert about["job_placed"] == ["job job"]
    assert about["offer_made"] == about["job_completed"] == ["job job, courier bo-the-courier"]
    assert about["pair_blocked"] == ["courier bo-the-courier"]
    assert about["review_claimed"][0].startswith("review ")
    assert about["market_opened"] == []
    last = log_command(tmp_path, "show", log, "--last", "2").stdout.splitlines()
    assert last == lines[-2:]


def test_announced_policies_and_each_human_of_a_decision_are_acts() -> None:
    announced = pb.Event()
    announced.policy_announced.operator_id = "olu"
    announced.policy_announced.policy.name = "dearer"
    decided = pb.Event()
    decided.standing_changed.change.person_id = "bo"
    decided.standing_changed.change.after = pb.STANDING_LEVEL_WATCH
    set_deciders(decided.standing_changed.change, ["ria", "ria:tia"])
    blocked = pb.Event()
    blocked.pair_blocked.client_id = "a:b"
    blocked.pair_blocked.courier_id = "b"
    found = [act for event in (announced, decided, blocked) for act in find_acts(event)]
    assert [act.person_id for act in found] == ["olu", "ria", "ria:tia", ""]
    assert [act.about for act in found] == ["dearer", "bo", "bo", "a:b, b"]
    assert found[-1].people == ("a:b", "b")


def pseudonymised(harness: MarketHarness, key: bytes = KEY) -> list[pb.Event]:
    names = Pseudonyms(key)
    return [names.rewrite(pb.Event.FromString(event.SerializeToString())) for event in harness.log]


def test_the_markets_secret_is_neither_shown_nor_in_a_pseudonymised_log(tmp_path) -> None:
    harness = worked()
    harness.take(harness.market.decide_resumption(harness.now, secret=b"unused"))
    resumed = pb.Event(sequence=len(harness.log) + 1)
    resumed.market_resumed.secret = SECRET
    log = [*harness.log, resumed]
    shown = log_command(tmp_path, "show", log, "--json").stdout
    assert base64.b64encode(SECRET).decode() not in shown
    assert shown.count('"secret": "(removed)"') == 2
    names = Pseudonyms(KEY)
    rewritten = b"".join(names.rewrite(copy_message(event)).SerializeToString() for event in log)
    assert SECRET in b"".join(event.SerializeToString() for event in log)
    assert SECRET not in rewritten


def test_a_pseudonymised_log_has_no_names_and_no_texts_and_still_balances() -> None:
    harness = worked()
    events = pseudonymised(harness)
    raw = b"".join(event.SerializeToString() for event in events)
    for word in (b"ann-the-client", b"bo-the-courier", b"olu", b"ria", b"rude words", b"blue door", b"heard both"):
        assert word not in raw
    assert violations(events) == []
    ledger, faults = check_ledger(events)
    assert faults == []
    assert ledger.accounts == check_ledger(harness.log)[0].accounts
    # A replay gives the same market with other names.
    assert len(queries.couriers(Market.replay(events))) == 1


def test_a_pseudonym_depends_only_on_the_person_and_the_key() -> None:
    harness = worked()
    once = pseudonymised(harness)
    again = pseudonymised(harness)
    other = pseudonymised(harness, b"another long key")
    assert once == again
    online = [next(e for e in events if e.HasField("courier_online")).courier_online for events in (once, other)]
    assert online[0].courier_id != online[1].courier_id
    offer = next(e for e in once if e.HasField("offer_made")).offer_made.offer
    assert offer.courier_id == online[0].courier_id


@pytest.mark.parametrize("key", [b"", b"short", b"x" * 65])
def test_a_key_of_the_wrong_length_is_refused(key) -> None:
    with pytest.raises(InvalidKey, match="16 to 64 bytes"):
        Pseudonyms(key)


def test_an_export_reads_back_as_a_log(tmp_path) -> None:
    write_log(tmp_path / "p.log", pseudonymised(worked()))
    assert [event.sequence for event in read_log(tmp_path / "p.log")] == list(range(1, len(worked().log) + 1))
