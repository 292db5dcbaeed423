"""The server and the file readers survive a short run of `gig fuzz`."""

from __future__ import annotations

import pytest

from load_tests.fuzz.files import fuzz_reader
from load_tests.fuzz.readers import READERS
from load_tests.fuzz.services import fuzz_services


async def test_a_server_gives_clear_errors_keeps_matching_and_loses_nothing_under_bad_requests() -> None:
    found = await fuzz_services(400, restarts=1, seed=7, progress=lambda _text: None)
    assert found["failures"] == []
    assert found["restarts"] == 1
    assert any(codes["INVALID_ARGUMENT"] for codes in found["codes"].values())


@pytest.mark.parametrize("name", READERS)
def test_a_reader_reads_or_clearly_refuses_each_damaged_file(name: str) -> None:
    found = fuzz_reader(READERS[name], 40, seed=7, progress=lambda _done: None)
    assert found["failures"] == []
    assert found["refused"] > 0
