"""Trace and experiment exceptions, and their handling in the CLI.

`gig demo` imports this module, so it must not depend on the `research` extra.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from pydantic import ValidationError

from services.cli.failures import FAILED, USAGE, exit_on_error, fail


class TraceError(ValueError):
    """An input file cannot be read. The message identifies the file, the location and the problem."""


class ExperimentError(ValueError):
    """An experiment cannot run as configured. The message identifies the argument and explains how to fix it."""


class ClusterError(ExperimentError):
    """A Ray cluster cannot be used. The message explains why and how to fix it."""


@contextmanager
def wrap_settings_errors(origin: object) -> Iterator[None]:
    """Convert errors from reading or validating a TOML file into a TraceError that cites ``origin`` and the fields."""
    try:
        yield
    except ValidationError as error:
        problems = []
        for problem in error.errors():
            field = ".".join(map(str, problem["loc"]))
            problems.append(f"{field}: {problem['msg']}")
        raise TraceError(f"{origin}: {'; '.join(problems)}") from error
    except (OSError, ValueError) as error:  # ValueError: invalid TOML, or a number with too many digits
        raise TraceError(f"{origin}: {error}") from error


@contextmanager
def exit_on_trace_error(*usage_errors: type[Exception]) -> Iterator[None]:
    """Catch expected errors, print them without a traceback and exit. The exit code is 2 for invalid input."""
    invalid_input: tuple[type[Exception], ...] = (TraceError, ExperimentError, *usage_errors)
    with exit_on_error():
        try:
            yield
        except ClusterError as error:
            fail(str(error), FAILED)
        except invalid_input as error:
            fail(str(error), USAGE)
