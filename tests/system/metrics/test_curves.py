"""The curves of the pages, from a real Prometheus that holds samples whose true values are known."""

import asyncio
import subprocess
import time
from collections.abc import Iterator
from typing import Any

import pytest
from aiohttp import test_utils, web

from office.pages import curves
from office.pages.curves import WINDOWS_S, NoCurves, Scope, fetch_curves
from services.local.ports import free_port
from services.metrics import prometheus
from services.metrics.boards import BOARDS
from services.metrics.boards.parts import Board, Row, Unit, build_alerts_panel, lines, number
from tests.support.tools import require_program
from tests.system.metrics.client import PrometheusClient

# On the clock of each market: its first sample, and the change of its policy.
OPENING_S = 1_700_000_000
CHANGE_S = OPENING_S + 4500
# By market: the speed of its clock, and the wall seconds between its samples and since the first.
MARKETS = {"a.b": (1, 15, 5 * 3600), "a-b": (10, 1, 540), "quick": (90, 1, 60)}
# The samples go on for this long, so that they are recent also in a slow run.
FUTURE_S = 1200

CLOCK = 'gig_market_time_seconds{market="$market"}'
PANELS = (
    number("Period", "", Unit.SECONDS, f"delta({CLOCK}[$__range])"),
    lines("Window", "", Unit.SECONDS, f"delta({CLOCK}[$window])"),
    lines("Clock", "", Unit.SECONDS, CLOCK),
    lines("Infinite", "", Unit.COUNT, f"{CLOCK} / 0"),
    lines("Words", "", Unit.COUNT, {"{{market}}: {{stop}}": f'label_replace({CLOCK}, "stop", "dropoff", "", "")'}),
    number("Markets", "", Unit.COUNT, "count(gig_policy_version)"),
    number("Ambiguous", "", Unit.COUNT, "gig_policy_version + on () gig_policy_version"),
    build_alerts_panel("Alerts", "$market"),
)
BOARD = Board("test", "", "", (Row("", PANELS),))


def iter_samples(now_s: int) -> Iterator[str]:
    for market, (speed, interval_s, age_s) in (MARKETS | {"no-rules": (1, 15, 60)}).items():
        for passed_s in range(0, age_s + FUTURE_S, interval_s):
            wall_s = now_s - age_s + passed_s
            market_s = OPENING_S + speed * passed_s
            yield f'gig_market_time_seconds{{market="{market}"}} {market_s} {wall_s}'
            yield f'gig_policy_version{{market="{market}"}} {1 if market_s < CHANGE_S else 2} {wall_s}'
            yield f'ALERTS{{alertname="JobsWaitLong",alertstate="firing",market="{market}"}} 1 {wall_s}'
            if market in MARKETS:
                yield f'gig:totals{{metric="gig_log_age_seconds",market="{market}"}} {passed_s} {wall_s}'


@pytest.fixture(scope="module")
def url(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    folder = tmp_path_factory.mktemp("curves")
    (folder / "samples").write_text("\n".join([*iter_samples(int(time.time())), "# EOF\n"]), "utf-8")
    command = [require_program("promtool"), "tsdb", "create-blocks-from", "openmetrics", "samples", "data"]
    subprocess.run(command, cwd=folder, check=True, capture_output=True)

    port = free_port()
    with prometheus.start(
        require_program("prometheus"), folder, prometheus.ScrapeTarget("127.0.0.1:1"), port, "1h"
    ) as process:
        try:
            PrometheusClient(port).wait_until("gig_policy_version")
            yield f"http://127.0.0.1:{port}"
        finally:
            process.kill()


@pytest.fixture(autouse=True)
def patience(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(curves, "TIME_LIMIT_S", 120)


async def fetch(url: str, market: str = "a.b", period_s: int = 3600, board: Board = BOARD) -> dict[str, Any]:
    return await fetch_curves(url, board, period_s, Scope(market, [market], covers_server=True))


@pytest.mark.parametrize("market", MARKETS)
@pytest.mark.parametrize("period_s", WINDOWS_S)
async def test_lines_fill_the_period_or_all_history_on_the_markets_clock(url: str, market: str, period_s: int) -> None:
    found = await fetch(url, market, period_s)

    speed, interval_s, _ = MARKETS[market]
    times = found["times"]
    step_s = times[1] - times[0] + speed * interval_s
    covered_s = min(period_s, times[-1] - OPENING_S)
    values = {title: series[0]["values"] for title, series in found["panels"].items() if series}

    assert 30 < len(times) < 200
    assert times[-1] - times[0] == pytest.approx(covered_s, abs=step_s)
    assert values["Clock"] == pytest.approx(times, abs=speed * interval_s)
    assert values["Period"] == [pytest.approx(covered_s, abs=speed * interval_s + 1)]
    assert found["window_s"] == WINDOWS_S[period_s]
    assert values["Window"][-1] == pytest.approx(min(found["window_s"], covered_s), rel=0.02)

    change = {"time": pytest.approx(CHANGE_S, abs=step_s), "version": 2}
    assert found["policies"] == ([change] if values["Clock"][0] < CHANGE_S else [])


@pytest.mark.parametrize("board", BOARDS, ids=lambda board: board.uid)
async def test_prometheus_runs_each_query_of_each_board(url: str, board: Board) -> None:
    panels = (await fetch(url, board=board))["panels"]
    assert list(panels) == [panel.title for row in board.rows for panel in row.panels]
    assert None not in panels.values()


async def test_a_panel_without_a_result_leaves_the_others_their_values_and_words(url: str) -> None:
    panels = (await fetch(url))["panels"]
    assert (panels["Infinite"], panels["Ambiguous"]) == ([], None)
    assert panels["Markets"][0]["values"] == [len(MARKETS) + 1]
    assert panels["Words"][0]["legend"] == "a.b: drop-off"


async def test_an_operator_of_one_market_gets_nothing_of_another_even_if_its_id_matches_as_a_pattern(url: str) -> None:
    panels = (await fetch_curves(url, BOARD, 3600, Scope("a.b", ["a.b"], covers_server=False)))["panels"]
    assert "Markets" not in panels
    assert [alert["labels"]["market"] for alert in panels["Alerts"]] == ["a.b"]


async def test_a_market_that_prometheus_does_not_read_has_no_curves(url: str) -> None:
    with pytest.raises(NoCurves, match="no_samples"):
        await fetch(url, "elsewhere")


async def test_a_prometheus_without_the_recording_rules_does_not_pass_for_an_idle_market(url: str) -> None:
    with pytest.raises(NoCurves, match="no_rules"):
        await fetch(url, "no-rules")


async def test_a_prometheus_that_is_gone_is_unreachable() -> None:
    with pytest.raises(NoCurves, match="unreachable"):
        await fetch("http://127.0.0.1:1")


async def test_a_prometheus_that_hangs_is_slow(monkeypatch: pytest.MonkeyPatch) -> None:
    async def hang(_request: web.BaseRequest) -> web.Response:
        return await asyncio.Future()

    monkeypatch.setattr(curves, "TIME_LIMIT_S", 0.05)
    async with test_utils.RawTestServer(hang) as server:
        with pytest.raises(NoCurves, match="slow"):
            await fetch(f"http://127.0.0.1:{server.port}")


def matrix(values: str) -> str:
    return f'{{"data": {{"result": [{{"metric": {{}}, "values": {values}}}]}}}}'


JUNK = {
    "an error": (500, matrix("[]")),
    "a page": (200, "<html>Sign in</html>"),
    "other JSON": (200, '{"data": [1]}'),
    "words": (200, matrix('[[1, "one"]]')),
    "no numbers": (200, matrix('[[1, "NaN"], [2, "+Inf"]]')),
    "huge times": (200, matrix('[[1e300, "1"], [1e301, "2"]]')),
    "too much": (200, matrix("[]") + " " * (2 << 20)),
}


@pytest.mark.parametrize(("status", "text"), JUNK.values(), ids=JUNK)
async def test_a_response_that_prometheus_would_not_send_is_invalid(status: int, text: str) -> None:
    async def respond(_request: web.BaseRequest) -> web.Response:
        return web.Response(status=status, text=text)

    async with test_utils.RawTestServer(respond) as server:
        with pytest.raises(NoCurves, match="invalid"):
            await fetch(f"http://127.0.0.1:{server.port}")
