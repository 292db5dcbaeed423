"""The measurement window: the period covered by a replay's results, which is the same for every policy and seed."""

from datetime import datetime
from typing import TypedDict
from zoneinfo import ZoneInfo

from dispatcher.core.formatting import format_moment
from dispatcher.core.times import to_unix_us
from dispatcher.measures import report
from dispatcher.measures.records.window import WHOLE_LOG, Window
from gig.v1 import pb
from load_tests.simulation.replay.day import compute_due_us, require_requests
from load_tests.traces.columns import to_utc_us
from load_tests.traces.errors import ExperimentError
from load_tests.traces.formats import get_zone_name
from load_tests.traces.reading import Trace

EXAMPLE = "2025-05-16T18:00..2025-05-16T20:00"
# The window that also covers the shifts before the first request and after the last.
WHOLE_REPLAY = "all"


class WindowData(TypedDict):
    """A window as stored in result files: ISO 8601 bounds (None for the whole replay) and a readable description."""

    start: str | None
    end: str | None
    text: str


def get_market_zone(trace: Trace, policy: pb.Policy) -> ZoneInfo:
    """Return the market's time zone for a replay: the policy's if set, otherwise the trace's, otherwise UTC."""
    return ZoneInfo(policy.time_zone or get_zone_name(trace.metadata) or "UTC")


def find_default_window(trace: Trace) -> Window:
    """Return the window from the first request to the last request or the last due pickup, whichever is later.

    Raises:
        TraceError: The trace has no requests.
    """
    require_requests(trace)
    return Window(int(to_utc_us(trace.requests["request_time"]).min()), int(compute_due_us(trace).max()))


def parse_window(text: str | None, trace: Trace, policy: pb.Policy) -> Window | None:
    """Parse a user-specified window, or return None if ``text`` is None.

    Args:
        text: "START..END" in ISO 8601, or WHOLE_REPLAY. An omitted bound is taken from the default window.
        trace: The trace to replay.
        policy: The baseline policy. Times without a UTC offset are interpreted in its market's time zone.

    Raises:
        ExperimentError: ``text`` is invalid, or the window does not contain any requests.
        TraceError: The trace has no requests.
    """
    if text is None:
        return None
    if text == WHOLE_REPLAY:
        return WHOLE_LOG
    if not isinstance(text, str) or text.count("..") != 1:
        raise ExperimentError(f"window must be a string such as {EXAMPLE}, not {text!r:.60}")

    zone = get_market_zone(trace, policy)
    default = find_default_window(trace)
    start, end = map(str.strip, text.split(".."))
    start_us = _parse_time_us(start, zone) if start else default.start_us
    end_us = _parse_time_us(end, zone) if end else default.end_us
    if start and end and end_us < start_us:
        raise ExperimentError(f"window: {text} ends before it begins")

    request_us = to_utc_us(trace.requests["request_time"])
    if not ((start_us <= request_us) & (request_us <= end_us)).any():
        requests = _format_span(default.start_us, int(request_us.max()), zone)
        raise ExperimentError(f"window: {text} contains no requests; the trace has requests from {requests}")
    return Window(start_us, end_us)


def _parse_time_us(text: str, zone: ZoneInfo) -> int:
    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        raise ExperimentError(
            f"window: {text!r:.60} is not a valid date and time: use a window such as {EXAMPLE}"
        ) from None

    if not 1970 <= time.year < 2200:
        raise ExperimentError(f"window: {text} must be in the years 1970 to 2199")
    if time.tzinfo is None:
        time = time.replace(tzinfo=zone)
        if time.utcoffset() != time.replace(fold=1).utcoffset():
            raise ExperimentError(f"window: clocks in {zone} skip or repeat {text}; add an offset: {time.isoformat()}")
    return to_unix_us(time)


def serialise_window(window: Window, zone: ZoneInfo) -> WindowData:
    """Serialise a window for JSON output and reports, using the market's time zone."""
    if window == WHOLE_LOG:
        return {"start": None, "end": None, "text": "the whole replay, from the first shift to the last"}

    text = _format_span(window.start_us, window.end_us, zone)
    if window.start_us == window.end_us:
        text += " (one moment, so no waiting for jobs counts: set a longer window)"

    ends = report.serialise_window(window, zone)
    return {"start": ends["start"], "end": ends["end"], "text": text}


def _format_span(start_us: int, end_us: int, zone: ZoneInfo) -> str:
    return f"{format_moment(start_us, zone)} to {format_moment(end_us, zone)}"
