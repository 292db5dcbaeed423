"""The stored dashboards are up to date, and every query of dashboards and rules returns data of a real market."""

from __future__ import annotations

import asyncio
import json
import re
import shutil
import subprocess
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import numpy as np
import pytest
import yaml

from dispatcher.measures import METRICS
from load_tests.load.demo.demonstration import Demonstration, DemoSettings
from load_tests.load.people.scenario import LoadScenario
from load_tests.load.processes.server import ServerProcess, data_directory, free_port
from load_tests.research.cities.city import GeneratedCity
from services.local import prometheus
from services.observe.boards import BOARDS
from services.observe.boards.cluster import CLUSTER
from services.observe.boards.parts import EVENTS
from services.observe.grafana import dashboard_json
from tests.support.patience import patient_policy
from tests.support.tools import require_program
from tests.system.observe.client import PrometheusClient

ROOT = Path(__file__).parents[3]
OBSERVE = ROOT / "services/observe"
# Couriers need half an hour of market time under each of two policies, also if a busy machine starts them late.
SECONDS, SPEED, COURIERS = 18.0, 300.0, 30
# The present time, if the last scrapes have succeeded. On a busy machine one can time out, which hides all series.
SCRAPED = "vector(time()) and on() (min_over_time(up[3s]) == 1)"

# Metrics that can be missing after a demonstration, and why.
NO_SUCH_EVENTS = {
    "gig_courier_hourly_earnings": "no week is over",
    "gig_courier_exits": "nobody's 28 days are over",
    "gig:exits": "nobody's 28 days are over",
    "gig_lockouts": "nobody may have been locked out",
    "gig:lockout_short_notice": "nobody may have been locked out",
    "gig_review_kappa": "all second opinions may agree",
    "gig_nudge": "no courier may have been near higher surge",
    "gig:nudge": "no courier may have been near higher surge",
    "gig_standing_changes": "no rule may have changed a standing",
    "gig_accounts": "all may be in good standing",
    "gig_contest": "nobody may have contested a decision, or none may be answered yet",
    "gig:reversal_rate": "nobody may have contested a decision, or none may be answered yet",
    "gig_progress_flags": "all reports may be plausible",
    "gig_trips": "the policy may not learn travel times",
    "gig_decline_penalty": "nobody may have declined where another completed",
    "gig_ratings_excluded": "all ratings may count",
    "gig_router_": "the market has no roads",
    "gig_road_prices": "the market has no roads",
    "ALERTS": "no alert may be firing",
    "changes(": "the server and its policy stay the same",
}


def queries() -> dict[str, str]:
    """Return every expression of recording rules, and of the dashboards about markets and servers, by its place."""
    found = {}
    for board in BOARDS:
        if board is CLUSTER:  # tests/system/observe/test_cluster.py
            continue
        for row in board.rows:
            for panel in row.panels:
                for query in panel.queries:
                    found[f"{board.title}: {panel.title}: {query.legend}"] = query.expr
    found |= {event.name: event.expr for event in EVENTS}
    for group in yaml.safe_load((OBSERVE / "rules/recording.yml").read_text())["groups"]:
        for rule in group["rules"]:
            found[rule["record"]] = rule["expr"]
            found[f"{rule['record']} as recorded"] = rule["record"]
    return found


@pytest.mark.parametrize("board", BOARDS, ids=lambda board: board.uid)
def test_the_stored_dashboards_are_up_to_date(board) -> None:
    kept = (OBSERVE / f"dashboards/{board.uid}.json").read_text("utf-8")
    assert kept == dashboard_json(board), "run: make dashboards"


def test_every_dashboard_marks_events_and_links_to_the_operators_page() -> None:
    for board in BOARDS:
        made = json.loads(dashboard_json(board))
        marked = [annotation["name"] for annotation in made["annotations"]["list"]]
        assert marked == ["Policy changes", "Restarts", "Takeovers"]
        assert "${page}/" in [link["url"] for link in made["links"]]


def test_the_list_of_alerts_links_each_to_its_market() -> None:
    made = json.loads(dashboard_json(BOARDS[0]))
    (alerts,) = (panel for panel in made["panels"] if panel["title"] == "Firing alerts")
    (override,) = alerts["fieldConfig"]["overrides"]
    assert override["properties"][0]["value"][0]["url"] == "${page}/?market=${__data.fields.Market}"


def test_each_panel_has_a_unique_title() -> None:
    for board in BOARDS:
        made = json.loads(dashboard_json(board))
        assert made["uid"] == board.uid
        titles = [panel["title"] for panel in made["panels"] if panel["type"] != "row"]
        assert len(titles) == len(set(titles))


async def _until_two_policies_are_compared(server: ServerProcess, client: PrometheusClient) -> None:
    """Give the couriers, who stay online, half an hour under two policies if a busy machine has left them less."""
    load = LoadScenario(server.target, server.wallet, 0)
    await load.connect()
    try:
        operator = load.people.operator()
        for attempt in range(4):
            if client.values("gig_policy_losers_ratio"):
                return
            if attempt:
                policy = (await operator.policy()).policy
                policy.description = f"The same rules, {attempt}."
                await operator.set_policy(policy)
            await load.clock.sleep_until(load.clock.seconds() + 2_700)
    finally:
        await load.close()


async def _demonstrate(folder: Path, port: int) -> None:
    rng = np.random.default_rng(7)
    city = GeneratedCity(rng)
    zones = folder / "zones.geojson"
    zones.write_text(city.zones_geojson, "utf-8")
    server = ServerProcess(
        *("--policy", patient_policy(folder), "--clock-speed", f"{SPEED:g}", "--zones", str(zones)),
        data_dir=folder,
        output=folder / "server.log",
    )
    await server.start()
    source = prometheus.Source(f"127.0.0.1:{server.http_port}")
    watcher = prometheus.start(require_program("prometheus"), folder / "prometheus", source, port, "1s")
    try:
        plan = DemoSettings(SECONDS, COURIERS, 2.0, 7, bicycles=True, governs=True)
        account = await Demonstration(server.target, server.wallet, city, plan, lambda *_: None).run(asyncio.Event())
        assert account.states["lost"] == 0
        client = PrometheusClient(port)
        await _until_two_policies_are_compared(server, client)
        with urllib.request.urlopen(f"http://127.0.0.1:{server.http_port}/metrics", timeout=10) as answer:
            exported = answer.read().decode()
        command = [require_program("promtool"), "check", "metrics"]
        checked = subprocess.run(command, input=exported, capture_output=True, text=True)
        (moment,) = client.wait_until(SCRAPED)
        (folder / "results.json").write_text(
            json.dumps(
                {
                    "queries": {where: client.values(expr, str(moment)) for where, expr in queries().items()},
                    "promtool_output": checked.stdout + checked.stderr,
                    "alerts": client.get("alerts")["data"]["alerts"],
                    "rules": client.get("rules")["data"]["groups"],
                }
            ),
            "utf-8",
        )
    finally:
        watcher.terminate()
        watcher.wait()
        await server.stop()


@pytest.fixture(scope="session")
def watched() -> Iterator[dict]:
    require_program("prometheus")
    folder = data_directory()
    asyncio.run(_demonstrate(folder, free_port()))
    yield json.loads((folder / "results.json").read_text("utf-8"))
    shutil.rmtree(folder)


def test_prometheus_scrapes_the_server_and_evaluates_every_rule_without_errors(watched: dict) -> None:
    for group in watched["rules"]:
        assert [(rule["name"], rule.get("lastError")) for rule in group["rules"] if rule["health"] != "ok"] == []


def test_promtool_accepts_everything_that_a_server_exports(watched: dict) -> None:
    assert watched["promtool_output"] == ""


def test_a_query_is_empty_only_if_there_were_no_such_events(watched: dict) -> None:
    empty = [where for where, values in watched["queries"].items() if not values]
    exprs = queries()
    unexplained = [where for where in empty if not any(name in exprs[where] for name in NO_SUCH_EVENTS)]
    assert [(where, exprs[where]) for where in unexplained] == []
    assert len(empty) < len(exprs) / 6


def test_no_alert_about_missing_data_fires_during_a_demonstration(watched: dict) -> None:
    firing = {alert["labels"]["alertname"] for alert in watched["alerts"] if alert["state"] == "firing"}
    assert not firing & {"DecisionsUnexplained", "OffersIncomplete", "ServerDown", "MeasuresMissing"}


def test_rules_and_dashboards_query_only_metrics_that_exist() -> None:
    known = {metric.name for metric in METRICS}
    modules = [path for path in (ROOT / "services").rglob("*.py") if OBSERVE not in path.parents]
    service = "".join(path.read_text("utf-8") for path in modules)
    for where, expr in queries().items():
        for name in re.findall(r"\bgig_[a-z0-9_]+", expr):
            base = re.sub(r"_(total|bucket|sum|count)\Z", "", name)
            assert base in known or name in known or f'"{base}"' in service, f"{where}: {name}"
