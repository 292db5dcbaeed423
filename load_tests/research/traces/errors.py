"""The error for a trace that cannot be read, and how commands report it.

`gig demo` imports this module, so it must not import the libraries of the extra `research`.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from services.cli.failures import USAGE, fail, reported


class TraceError(ValueError):
    """A file that cannot be read. The message names the file, the place in it and the problem."""


@contextmanager
def exit_on_trace_error() -> Iterator[None]:
    """Print an error in the block without a traceback, and exit. An invalid trace gives exit code 2."""
    with reported():
        try:
            yield
        except TraceError as error:
            fail(str(error), USAGE)
