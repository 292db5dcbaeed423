"""A compressed log is read whatever the case of its name, unless it expands too much."""

import gzip

import pytest

from dispatcher import policy
from dispatcher.core import compression
from dispatcher.log.files import LogFileError, read_log, write_log
from tests.support.kit import MarketHarness


def test_a_log_is_read_after_its_name_became_upper_case(tmp_path) -> None:
    harness = MarketHarness(policy.load("plain"))
    harness.online()
    write_log(tmp_path / "day.log.gz", harness.log)
    renamed = (tmp_path / "day.log.gz").rename(tmp_path / "DAY.LOG.GZ")
    assert list(read_log(renamed)) == harness.log


def test_a_log_that_expands_too_much_is_rejected(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(compression, "FREE_BYTES", 0)
    (tmp_path / "zeros.log.gz").write_bytes(gzip.compress(bytes(1 << 20)))
    with pytest.raises(LogFileError, match="expands more than 100 times"):
        list(read_log(tmp_path / "zeros.log.gz"))
