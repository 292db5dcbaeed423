"""Give damaged files to a reader, which must read each one or raise its own error, in limited time."""

from __future__ import annotations

import signal
import tempfile
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import hypothesis
from hypothesis import HealthCheck, Phase, Verbosity
from hypothesis import strategies as st

from load_tests.fuzz.mutations import damaged
from load_tests.fuzz.readers import Reader
from load_tests.fuzz.samples import Files

# Seconds within which a small file must be read.
LIMIT_S = 20


class _TooLong(BaseException):
    """A reader took too long. Not an Exception, so that neither the reader nor Hypothesis catches it."""


def fuzz_reader(reader: Reader, count: int, seed: int, progress: Callable[[int], None]) -> dict[str, Any]:
    """Return how many files were read and refused.

    ``failures``: the first unexpected error, with the smallest damage that causes it. Its files stay on disk.
    """
    samples = reader.samples()
    result: dict[str, Any] = {"read": 0, "refused": 0, "failures": []}
    tried: Files = {}

    @hypothesis.seed(seed)
    @hypothesis.settings(
        max_examples=count,
        database=None,
        deadline=None,
        phases=(Phase.generate, Phase.shrink),
        report_multiple_bugs=False,
        suppress_health_check=list(HealthCheck),
        verbosity=Verbosity.quiet,
    )
    @hypothesis.given(st.data())
    def read(data: st.DataObject) -> None:
        nonlocal tried
        sample = data.draw(st.sampled_from(samples))
        name = data.draw(st.sampled_from(list(sample)))
        tried = {**sample, name: data.draw(damaged(name, sample[name]))}
        with tempfile.TemporaryDirectory() as folder, _within(LIMIT_S):
            try:
                reader.read(written(tried, Path(folder)))
                result["read"] += 1
            except reader.errors:
                result["refused"] += 1
        progress(result["read"] + result["refused"])

    try:
        read()
    except (Exception, _TooLong) as error:  # Every other error is a finding.
        kept = written(tried, Path(tempfile.mkdtemp(prefix="gig-fuzz-")))
        frames = "".join(traceback.format_tb(error.__traceback__, -3))
        result["failures"].append(f"{type(error).__name__}: {error!s:.300}\n{frames}The files are in {kept}")
    return result


def written(files: Files, folder: Path) -> Path:
    """Write the files into the folder, and return it."""
    for name, data in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(data)
    return folder


@contextmanager
def _within(seconds: int) -> Iterator[None]:
    """Raise _TooLong in the main thread if the block takes longer."""

    def stop(_signal: int, _frame: object) -> None:
        raise _TooLong(f"not read within {seconds} s")

    before = signal.signal(signal.SIGALRM, stop)
    signal.alarm(seconds)
    try:
        yield
    finally:
        signal.alarm(0)
        signal.signal(signal.SIGALRM, before)
