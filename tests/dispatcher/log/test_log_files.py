"""Damaged log files are refused in time, and equal logs give equal files."""

import gzip
from pathlib import Path
from unittest.mock import patch

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.ledger.accounts import CASH_FARE
from dispatcher.ledger.journal import COURIER
from dispatcher.log.files import BLOCK_BYTES, LogFileError, read_log, write_log
from gig.v1 import pb
from tests.support.raw_calls import padded


@pytest.mark.parametrize("start", [b"", b"\x02\xff"], ids=["length", "tag"])
def test_a_number_without_an_end_is_refused(tmp_path: Path, start: bytes) -> None:
    """Reading it bit by bit would take hours."""
    (tmp_path / "day.log").write_bytes(start + b"\xff" * 10_000_000)
    with pytest.raises(LogFileError, match="damaged after event 0"):
        list(read_log(tmp_path / "day.log"))


def test_a_compressed_log_does_not_depend_on_when_it_was_written(tmp_path: Path) -> None:
    file = tmp_path / "day.log.gz"
    written = set()
    for now_s in (1_000.0, 2_000.0):
        with patch("time.time", return_value=now_s):
            write_log(file, [pb.Event(sequence=1)])
        written.add(file.read_bytes())
    assert len(written) == 1


@given(place=st.integers(0, 2 * BLOCK_BYTES), bit=st.integers(0, 7))
def test_a_compressed_log_with_a_flipped_bit_yields_no_event(
    tmp_path_factory: pytest.TempPathFactory, place: int, bit: int
) -> None:
    folder = tmp_path_factory.mktemp("flipped")
    placed = {"job": {"job_id": "x" * 1000}}
    write_log(folder / "day.log", (pb.Event(sequence=number, job_placed=placed) for number in range(1, 3000)))
    content = bytearray((folder / "day.log").read_bytes())
    checksum_and_size = gzip.compress(content, 1)[-8:]
    content[place] ^= 1 << bit
    (folder / "day.log.gz").write_bytes(gzip.compress(content, 1)[:-8] + checksum_and_size)
    (folder / "day.log").unlink()
    with pytest.raises(LogFileError, match="damaged: CRC check failed"):
        next(read_log(folder / "day.log.gz"))


@pytest.mark.parametrize(
    "body",
    [
        {"job_placed": {"job": pb.Job.FromString(b"\x22\x00")}},  # field 4 was the order
        {"policy_set": {"policy": {"floor": {"per_online_hour": 900}}}},
        {"job_completed": {"postings": {"transfers": [{"account": COURIER, "line": CASH_FARE}]}}},
        {"operator_acted": {"intervention": {"person_id": "bo"}, "postings": {"transfers": [{"account": COURIER}]}}},
    ],
    ids=["job without stops", "floor", "cash without its account", "settlement without an account"],
)
def test_a_file_from_before_version_0_3_0_is_refused(tmp_path: Path, body) -> None:
    write_log(tmp_path / "main.log", [pb.Event(sequence=1, **body)])
    with pytest.raises(LogFileError, match=r"before 0\.3\.0: export it"):
        list(read_log(tmp_path / "main.log"))


def test_the_fields_of_a_newer_version_are_dropped(tmp_path: Path) -> None:
    job = pb.Job(job_id="job")
    write_log(tmp_path / "main.log", [pb.Event(sequence=1, job_placed={"job": pb.Job.FromString(padded(job))})])
    assert [event.job_placed.job for event in read_log(tmp_path / "main.log")] == [job]
