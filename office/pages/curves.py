"""Run a dashboard's Prometheus queries on behalf of the web pages.

Prometheus uses wall-clock time, but a demo's market clock runs faster and at a varying speed. Market time is therefore
exported as a metric of its own and used to convert periods, windows and time axes.
"""

import asyncio
import math
import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from http import HTTPStatus
from itertools import pairwise
from typing import Annotated, Any

import aiohttp
import numpy as np
from pydantic import AliasPath, BaseModel, Field

from services.metrics.boards.parts import LABEL_WORDS, LEGEND_LABEL, Board, Panel, PanelKind, current, select_series

HOUR_S = 3600
DAY_S = 24 * HOUR_S
# The periods that a viewer can select, each with the sliding window for its charts, in seconds of market time.
WINDOWS_S = {HOUR_S: 600, 3 * HOUR_S: 900, DAY_S: HOUR_S, 7 * DAY_S: 6 * HOUR_S, 30 * DAY_S: DAY_S}
# Windows are widened to contain at least this many samples, because a rate needs several.
MIN_WINDOW_SAMPLES = 3
# A measured clock speed below this is treated as real time with uneven sampling.
MIN_FAST_SPEED = 1.5
MAX_STEPS = 180
MAX_RESPONSE_BYTES = 1 << 20
MAX_CONCURRENT_QUERIES = 4
# The total timeout for a dashboard's queries, in wall-clock seconds.
TIME_LIMIT_S = 10.0

CLOCK_METRIC = "gig_market_time_seconds"
CLOCK = f"{current(CLOCK_METRIC)} > 0"
POLICY_VERSION = current("gig_policy_version")
RECORDED_TOTALS = current("gig:totals")
UNLABELLED_HISTORY = 'gig_installation_info{pattern="$installation|"}[5m]'


class NoCurves(Exception):
    """No time series are available. The message is the reason: no_samples, no_rules, slow, unreachable or invalid."""


@dataclass(frozen=True, slots=True)
class Scope:
    """The markets that a viewer is allowed to see.

    Attributes:
        market_id: The market to show. It is interpolated into queries, so it must be one of this server's markets.
        allowed_ids: All the markets that the viewer can access.
        covers_server: Whether ``allowed_ids`` includes every market on the server.
        installation: The market's installation label. Queries use it as a regular expression.
    """

    market_id: str
    allowed_ids: Collection[str]
    covers_server: bool
    installation: str = ""

    def includes(self, panel: Panel) -> bool:
        return self.covers_server or all("$market" in query for query in panel.queries.values())


async def fetch_curves(url: str, board: Board, period_s: int, scope: Scope) -> dict[str, Any]:
    """Run a dashboard's queries and return JSON-serialisable results. Raises NoCurves.

    Args:
        url: The Prometheus base URL.
        board: The dashboard to query.
        period_s: A key in WINDOWS_S. The series start later if Prometheus does not have samples that old.
        scope: The markets that the viewer is allowed to see.

    Returns:
        ``times``, ``window_s`` and ``policies`` (each change's time and version), in seconds of market time, and
        ``panels``, which maps each title to its series. Chart series have a value or None for each time. A panel is
        None if Prometheus cannot compute it, and is omitted if it is out of scope.
    """
    connector = aiohttp.TCPConnector(limit=MAX_CONCURRENT_QUERIES)
    try:
        async with asyncio.timeout(TIME_LIMIT_S), aiohttp.ClientSession(connector=connector) as session:
            prometheus = await _include_history(_Prometheus(session, url, scope))
            return await _fetch_board(prometheus, board, period_s)
    except TimeoutError:
        raise NoCurves("slow") from None
    except aiohttp.ClientConnectionError:
        raise NoCurves("unreachable") from None
    except (aiohttp.ClientError, ValueError, LookupError, ArithmeticError) as error:  # the response is untrusted
        is_starting = isinstance(error, aiohttp.ClientResponseError) and error.status == HTTPStatus.SERVICE_UNAVAILABLE
        raise NoCurves("unreachable" if is_starting else "invalid") from None


# --- Queries


class _Series(BaseModel):
    """A time series, with its labels and its samples as (wall-clock time, value) pairs."""

    metric: dict[str, str]
    values: list[tuple[Annotated[float, Field(ge=0, lt=1e11)], float]]

    def align(self, times_s: range) -> list[float | None]:
        """Return the value at each time, or None for a gap or a division by zero."""
        by_time = {time_s: value for time_s, value in self.values if math.isfinite(value)}
        return [by_time.get(time_s) for time_s in times_s]


class _Response(BaseModel):
    series: list[_Series] = Field(validation_alias=AliasPath("data", "result"))


@dataclass(frozen=True, slots=True)
class _Prometheus:
    session: aiohttp.ClientSession
    url: str
    scope: Scope

    async def query(self, expression: str, times_s: range | None = None) -> list[_Series]:
        """Evaluate a query at the given wall-clock times. Without ``times_s``, it must return a range vector."""
        path = "query"
        expression = expression.replace("$installation", self.scope.installation)
        parameters: dict[str, str | int] = {"query": expression.replace("$market", self.scope.market_id)}
        if times_s is not None:
            path = "query_range"
            parameters |= {"start": times_s[0], "end": times_s[-1], "step": times_s.step}

        body = bytearray()
        async with self.session.get(f"{self.url}/api/v1/{path}", params=parameters, raise_for_status=True) as response:
            async for chunk in response.content.iter_any():
                body += chunk
                if len(body) > MAX_RESPONSE_BYTES:
                    raise NoCurves("invalid")

        # An operator's own Prometheus may also contain markets from other servers.
        allowed_ids = {"", *self.scope.allowed_ids}
        found = _Response.model_validate_json(body).series
        return [series for series in found if series.metric.get("market", "") in allowed_ids]

    async def read_samples(self, expression: str, times_s: range | None = None) -> list[tuple[float, float]]:
        """Return the samples from all of a query's series, sorted by time. Raises NoCurves if there are none."""
        samples = sorted(sample for series in await self.query(expression, times_s) for sample in series.values)
        if not samples:
            raise NoCurves("no_samples")
        return samples


async def _include_history(prometheus: _Prometheus) -> _Prometheus:
    """Widen the scope to series without an installation label, if the installation is older than that label."""
    if not await prometheus.query(UNLABELLED_HISTORY):
        return prometheus
    scope = replace(prometheus.scope, installation=f"{prometheus.scope.installation}|")
    return replace(prometheus, scope=scope)


# --- The time axis


@dataclass(frozen=True, slots=True)
class _Axis:
    """A dashboard's time axis in wall-clock and market time, plus the query variables in wall-clock seconds."""

    wall_s: range
    market_s: Sequence[int]
    range_s: int
    window_s: float
    speed: float

    def fill(self, query: str) -> str:
        return query.replace("$__range", f"{self.range_s}s").replace("$window", f"{round(1000 * self.window_s)}ms")


async def _find_axis(prometheus: _Prometheus, period_s: int) -> _Axis:
    # Give up after a minute of failed scrapes, so that stale values are not mistaken for current ones.
    await prometheus.read_samples(f"({CLOCK})[1m:1s]")
    latest = await prometheus.read_samples(f"{select_series(CLOCK_METRIC)}[5m]")
    if len(latest) < 2:
        raise NoCurves("no_samples")

    scrape_interval_s = float(np.quantile(np.diff([time_s for time_s, _ in latest]), 0.5, method="lower"))
    last_s, market_now_s = latest[-1]
    end_s = math.ceil(last_s)
    start_s = await _find_wall_time(prometheus, market_now_s - period_s, _divide(end_s - period_s, end_s))

    wall_s = _divide(start_s, end_s, min_step_s=round(scrape_interval_s))
    sampled_s, clock_s = zip(*await prometheus.read_samples(CLOCK, wall_s), strict=True)
    # The sampled clock stays constant between scrapes, and has gaps while the server is down.
    ticks_s, first_places = np.unique(clock_s, return_index=True)
    tick_times_s = np.take(sampled_s, first_places)
    market_s = [round(time_s) for time_s in np.interp(wall_s, tick_times_s, ticks_s)]

    speed = float(np.ptp(ticks_s) / max(np.ptp(tick_times_s), 1))
    if speed < MIN_FAST_SPEED:
        speed = 1.0
    window_s = max(WINDOWS_S[period_s] / speed, MIN_WINDOW_SAMPLES * scrape_interval_s)
    return _Axis(wall_s, market_s, end_s - start_s + 1, window_s, speed)


async def _find_wall_time(prometheus: _Prometheus, market_s: float, candidates_s: range) -> int:
    """Return the first wall-clock second at which Prometheus saw the market clock at or after ``market_s``."""
    while True:
        query = f"max_over_time({select_series(CLOCK_METRIC)}[{candidates_s.step}s]) >= {market_s}"
        samples = await prometheus.read_samples(query, candidates_s)
        first_s = int(samples[0][0])
        if candidates_s.step == 1:
            return first_s
        candidates_s = _divide(first_s - candidates_s.step, first_s)


def _divide(start_s: int, end_s: int, min_step_s: int = 1) -> range:
    """Return evenly spaced times that end at ``end_s``, in at most MAX_STEPS steps."""
    step_s = max(math.ceil((end_s - start_s) / MAX_STEPS), min_step_s, 1)
    return range(end_s, start_s - 1, -step_s)[::-1]


# --- Panels


async def _fetch_board(prometheus: _Prometheus, board: Board, period_s: int) -> dict[str, Any]:
    axis = await _find_axis(prometheus, period_s)
    # Without the recording rules, most panels would wrongly show no activity.
    if not await prometheus.query(RECORDED_TOTALS, axis.wall_s[-1:]):
        raise NoCurves("no_rules")

    versions = await prometheus.read_samples(POLICY_VERSION, axis.wall_s)
    policies = [
        {"time": axis.market_s[axis.wall_s.index(int(time_s))], "version": int(version)}
        for (_, before), (time_s, version) in pairwise(versions)
        if version != before
    ]

    panels = [panel for row in board.rows for panel in row.panels if prometheus.scope.includes(panel)]
    tasks = [asyncio.create_task(_fetch_panel(prometheus, panel, axis)) for panel in panels]
    try:
        results = await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()

    return {
        "times": axis.market_s,
        "window_s": round(axis.window_s * axis.speed),
        "policies": policies,
        "panels": {panel.title: series for panel, series in zip(panels, results, strict=True)},
    }


async def _fetch_panel(prometheus: _Prometheus, panel: Panel, axis: _Axis) -> list[dict[str, Any]] | None:
    """Return a panel's non-empty series, or None if Prometheus cannot run a query (for example, too many samples)."""
    times_s = axis.wall_s if panel.kind in (PanelKind.LINES, PanelKind.STACK) else axis.wall_s[-1:]
    results = []
    for legend, query in panel.queries.items():
        try:
            found = await prometheus.query(axis.fill(query), times_s)
        except aiohttp.ClientResponseError as error:
            if error.status == HTTPStatus.UNPROCESSABLE_ENTITY:
                return None
            raise

        for series in found:
            values = series.align(times_s)
            if any(value is not None for value in values):
                results.append({"legend": _fill_legend(legend, series), "labels": series.metric, "values": values})
    return results


def _fill_legend(legend: str, series: _Series) -> str:
    """Expand a legend template into English text. Currencies are omitted, as the UI shows them with each amount."""

    def fill(match: re.Match[str]) -> str:
        label = match[1]
        value = "" if label == "currency" else series.metric.get(label, "")
        return LABEL_WORDS.get(label, {}).get(value, value)

    return LEGEND_LABEL.sub(fill, legend)
