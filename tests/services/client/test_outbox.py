"""The outbox of a courier's app: bounded, and numbered without repetitions."""

from __future__ import annotations

from pathlib import Path

import pytest

from gig.v1 import courier_service_pb2 as pb
from services.client import LimitReached
from services.client.outbox import MAX_WAITING, MemoryStorage, Outbox, OutboxFile


def positions() -> pb.ConnectRequest:
    return pb.ConnectRequest(locations=pb.LocationBatch(latitudes=[1.0], longitudes=[1.0]))


def step() -> pb.ConnectRequest:
    return pb.ConnectRequest(progress=pb.Progress(job_id="one", step=pb.PROGRESS_STEP_ARRIVED))


def test_a_full_outbox_drops_the_oldest_positions_but_no_report() -> None:
    outbox = Outbox(MemoryStorage())
    outbox.add(step())
    outbox.add(positions())
    for _ in range(MAX_WAITING - 1):
        outbox.add(step())
    sent = [outbox.next_unsent() for _ in range(MAX_WAITING)]
    assert [message.number for message in sent if message is not None] == [1, *range(3, MAX_WAITING + 2)]
    with pytest.raises(LimitReached, match="connect before you add others"):
        outbox.add(step())


def test_only_unhandled_messages_are_sent_again() -> None:
    outbox = Outbox(MemoryStorage())
    for _ in range(3):
        outbox.add(step())
        outbox.next_unsent()
    outbox.begin_stream(handled=2)
    again = outbox.next_unsent()
    assert again is not None
    assert (again.number, outbox.next_unsent(), outbox.is_settled) == (3, None, False)
    assert [message.number for message in outbox.acknowledge(3)] == [1, 2, 3]
    assert outbox.is_settled


def test_numbers_continue_after_a_restart_of_the_app(tmp_path: Path) -> None:
    file = OutboxFile(tmp_path / "outbox.db", "bo")
    outbox = Outbox(file)
    outbox.add(step())
    outbox.add(step())
    outbox.acknowledge(2)
    outbox.add(step())
    file.save_session("token", 7)
    file.close()
    file = OutboxFile(tmp_path / "outbox.db", "bo")
    restarted = Outbox(file)
    restarted.add(positions())
    assert [message.number for message in restarted.acknowledge(9)] == [3, 4]
    assert (file.resume_token, file.last_received) == ("token", 7)
    file.close()
