"""Report a missing library of an extra."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from services.cli.failures import FAILED, fail

# Import names of the libraries in the extra research. Replays, experiments, trace files, load and benchmarks need them.
RESEARCH = frozenset(
    {
        "grpc_status",
        "hdrh",
        "hypothesis",
        "jinja2",
        "markupsafe",
        "optuna",
        "plotly",
        "polars",
        "ptars",
        "pyarrow",
        "pyproj",
        "reportlab",
        "shapefile",
        "tomli_w",
    }
)

# The extra that installs each library, by import name.
EXTRAS = {"rattler": "postgres", "ray": "ray"} | dict.fromkeys(RESEARCH, "research")


@contextmanager
def missing_extra_reported() -> Iterator[None]:
    """End the command with a message if it imports a library of an extra that is not installed."""
    try:
        yield
    except ModuleNotFoundError as error:
        extra = EXTRAS.get(error.name or "")
        if extra is None:
            raise
        fail(
            f"this command needs {error.name}, which is not installed. Run: pip install 'gig-dispatch[{extra}]'"
            + (", or in a clone: make setup" if extra == "research" else ""),
            FAILED,
        )
