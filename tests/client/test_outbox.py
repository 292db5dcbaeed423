"""The outbox of a courier's app: bounded, in order, and complete after each restart."""

import sqlite3
from contextlib import closing
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from gig.client import LimitReached
from gig.client.outbox import MAX_WAITING_MESSAGES, Entry, Message, Outbox, OutboxFile, State
from gig.v1 import pb
from tests.sizes import costly

OFFLINE = pb.ConnectRequest(go_offline=pb.GoOffline())


def positions() -> pb.ConnectRequest:
    return pb.ConnectRequest(locations=pb.LocationBatch(latitudes=[1.0], longitudes=[1.0]))


def step(job_id: str = "one") -> pb.ConnectRequest:
    return pb.ConnectRequest(progress=pb.Progress(job_id=job_id, step=pb.PROGRESS_STEP_ARRIVED))


def photo(job_id: str = "one", size: int = 1) -> pb.AddProofRequest:
    return pb.AddProofRequest(job_id=job_id, content=bytes(size))


def taken(outbox: Outbox) -> Entry:
    entry = outbox.take()
    assert entry is not None
    return entry


def test_a_full_outbox_drops_the_oldest_positions_but_no_report() -> None:
    outbox = Outbox()
    outbox.add(step())
    outbox.add(positions())
    for _ in range(MAX_WAITING_MESSAGES - 1):
        outbox.add(step())
    with pytest.raises(LimitReached, match="reconnect before adding more"):
        outbox.add(step())
    outbox.remove(first := taken(outbox))
    assert (first.place, taken(outbox).place, len(outbox)) == (1, 3, MAX_WAITING_MESSAGES - 1)


def test_a_new_stream_repeats_the_last_handled_message_and_the_unhandled_ones() -> None:
    outbox = Outbox()
    for _ in range(3):
        outbox.add(positions())
        outbox.take()
    outbox.begin_stream(handled_number=2)
    assert [entry.number for entry in iter(outbox.take, None)] == [2, 3]
    assert [entry.number for entry in outbox.acknowledge(3)] == [1, 2, 3]
    assert not outbox


def test_a_postponed_report_holds_up_only_its_job_and_the_end_of_the_shift() -> None:
    outbox = Outbox()
    locked, proof, offline, *others = map(outbox.add, (step(), photo(), OFFLINE, step("two"), positions()))
    outbox.postpone(taken(outbox))
    for other in others:
        assert outbox.acknowledge(taken(outbox).number) == [other]
    assert outbox.is_idle
    locked.state = State.WAITING
    for entry in (locked, proof, offline):
        assert taken(outbox) is entry
        outbox.remove(entry)


@costly()
@given(
    reports=st.lists(st.builds(step, st.sampled_from("ab")) | st.builds(photo, st.sampled_from("ab")), max_size=6),
    mishaps=st.lists(st.sampled_from(["none", "postponed", "request lost", "response lost"]), max_size=8),
)
def test_each_report_is_carried_out_once_and_in_the_order_of_its_job(
    tmp_path_factory: pytest.TempPathFactory, reports: list[Message], mishaps: list[str]
) -> None:
    path = tmp_path_factory.mktemp("outbox") / "outbox.db"
    outbox = Outbox(file := OutboxFile(path, "bo"))
    added = [outbox.add(report) for report in reports]

    # What a server remembers: the numbers of the stream, and the request ids of calls.
    numbers = {0}
    calls = set[int]()
    done = list[Entry]()
    while outbox:
        entry = outbox.take()
        mishap = mishaps.pop() if mishaps else "none"
        if entry is not None and mishap != "request lost":
            known, key = (numbers, entry.number) if entry.number else (calls, entry.place)
            if mishap == "postponed" and key not in known:
                numbers.add(entry.number)
                outbox.postpone(entry)
                continue

            done += [] if key in known else [entry]
            known.add(key)
            if mishap != "response lost":
                outbox.remove(entry)
                continue

        file.close()
        outbox = Outbox(file := OutboxFile(path, "bo"))
        outbox.begin_stream(max(numbers))
    file.close()

    for job in "ab":
        assert [one.place for one in done if one.subject == job] == [one.place for one in added if one.subject == job]


def test_a_file_of_the_first_format_keeps_its_messages_numbers_and_session(tmp_path: Path) -> None:
    with closing(sqlite3.connect(tmp_path / "outbox.db", isolation_level=None)) as old:
        old.execute("CREATE TABLE message (number INTEGER PRIMARY KEY AUTOINCREMENT, body BLOB NOT NULL)")
        old.execute("CREATE TABLE session (courier_id TEXT PRIMARY KEY, resume_token TEXT, last_received INTEGER)")
        old.execute("INSERT INTO session VALUES ('bo', 'token', 7)")
        old.executemany("INSERT INTO message (body) VALUES (?)", [(step().SerializeToString(),)] * 4)
        old.execute("DELETE FROM message WHERE number IN (1, 4)")
    with closing(OutboxFile(tmp_path / "outbox.db", "bo")) as file:
        outbox = Outbox(file)
        outbox.add(step())
        outbox.begin_stream(handled_number=1)
        assert [entry.message for entry in iter(outbox.take, None)] == [
            pb.ConnectRequest(number=number, progress=step().progress) for number in (2, 3)
        ]
        outbox.acknowledge(3)
        assert (taken(outbox).number, file.resume_token, file.last_received) == (5, "token", 7)


def test_the_file_shrinks_when_its_photos_have_left(tmp_path: Path) -> None:
    with closing(OutboxFile(tmp_path / "outbox.db", "bo")) as file:
        outbox = Outbox(file)
        outbox.remove(outbox.add(photo(size=2 << 20)))
        assert sum(path.stat().st_size for path in tmp_path.iterdir()) < 100_000


def test_an_answer_overtakes_a_backlog_of_fixes_but_a_report_does_not() -> None:
    outbox = Outbox()
    batches = [outbox.add(pb.ConnectRequest(locations={"latitudes": [1.0] * 30})) for _ in range(10)]
    report = outbox.add(step())
    assert list(iter(outbox.take, None)) == batches[:4]
    assert not batches[3].message.skip_ack

    answer = outbox.add(pb.ConnectRequest(answer={"offer_id": "offer"}))
    assert list(iter(outbox.take, None)) == [answer]

    later = []
    while outbox.acknowledge(100):
        later += iter(outbox.take, None)
    assert later == [*batches[4:], report]
