"""Recording rules compute the expected values, and each alert fires at its threshold. promtool runs these tests."""

import json
import re
import subprocess
from itertools import accumulate
from pathlib import Path
from typing import Any

import pytest
import yaml
from aiohttp import web
from aiohttp.test_utils import TestClient, TestServer

from office.pages import assets
from services.metrics import kubernetes
from services.metrics.boards import BOARDS
from tests.support.tools import require_program

ROOT = Path(__file__).parents[3]
OBSERVE = ROOT / "services/metrics"
RULES = sorted(OBSERVE.glob("rules/*.yml"))
ALERTS, RECORDING = (
    [rule for group in yaml.safe_load((OBSERVE / f"rules/{name}.yml").read_text())["groups"] for rule in group["rules"]]
    for name in ("alerts", "recording")
)

PANELS = [panel for board in BOARDS for row in board.rows for panel in row.panels]

M = 'market="m"'


def histogram(name: str, quick: int) -> list[str]:
    """Return nine observations a minute: ``quick`` of them up to 0.25 s, the others up to 0.5 s."""
    buckets = (("0.25", quick), ("0.5", 9), ("+Inf", 9))
    return [f'{name}_bucket{{le="{edge}"}} 0+{count}x300' for edge, count in buckets]


def counters(**values: str) -> list[str]:
    return [f"gig_{name}_total{{{M}}} {text}" for name, text in values.items()]


def disk(folder: str, **sizes: float) -> list[str]:
    return [f'gig_disk_{name}_bytes{{folder="{folder}"}} {size:.0f}+0x300' for name, size in sizes.items()]


def calls(code: str) -> list[str]:
    """Return calls of which 30 % end with this code."""
    return [f'gig_grpc_calls_total{{method="a", code="{name}"}} 0+{n}x300' for name, n in ((code, 30), ("OK", 70))]


def replica(process: str, state: str) -> str:
    return f'gig_market_replicas{{{M}, process="{process}", state="{state}"}} 1+0x300'


def standby(lag: int) -> list[str]:
    lag_series = f'gig_standby_lag_events{{{M}, process="worker-2"}} {lag}+0x300'
    return [replica("worker-1", "serving"), replica("worker-2", "standby"), lag_series]


def total(*phases: tuple[int, float]) -> str:
    """Return the values of a total, given the minutes and the growth per minute of each phase."""
    steps = [growth for minutes, growth in phases for _ in range(minutes)]
    return " ".join(str(int(value)) for value in accumulate(steps, initial=0))


def jobs(abandoned: str = "0x300", overdue: int = 0, **ended: str) -> list[str]:
    states = {"completed": "0x300", "expired": "0x300"} | ended
    return [
        *(f'gig_jobs_ended_total{{{M}, state="{state}"}} {values}' for state, values in states.items()),
        *counters(jobs_abandoned=abandoned),
        f"gig_jobs_overdue{{{M}}} {overdue}x300",
    ]


def clients(**results: int) -> list[str]:
    return [f'gig_ordering_clients{{{M}, result="{result}"}} {count}x300' for result, count in results.items()]


def pay(*phases: tuple[int, float, int], version: int = 2) -> list[str]:
    """Return 90 min in which jobs pay 80 of a fare of 100, then phases of (minutes, jobs per minute, pay per job)."""
    phases = ((90, 1, 80), *phases)
    fares = total(*((minutes, rate * 100) for minutes, rate, _ in phases))
    paid = total(*((minutes, rate * amount) for minutes, rate, amount in phases))
    return [
        *jobs(completed=total(*((minutes, rate) for minutes, rate, _ in phases))),
        f"gig_net_fares_minor{{{M}}} {fares}",
        f'gig_pay_minor{{{M}, line="base"}} {paid}',
        f"gig_policy_version{{{M}}} 1x90 {version}x900",
    ]


def repriced(change: float, jobs_compared: int) -> list[str]:
    return [
        f'gig_price_change_ratio{{{M}, side="pay"}} {change}x300',
        f'gig_price_change_jobs{{{M}, result="compared"}} {jobs_compared}x300',
    ]


def unpaid(percent: int, jobs_per_minute: float) -> list[str]:
    times = [f"gig_unpaid_time_seconds{{{M}}} 0+{percent}x300", f"gig_courier_time_seconds{{{M}}} 0+100x300"]
    return [*times, *jobs(completed=total((300, jobs_per_minute)))]


BELOW_FLOOR = f'gig_courier_below_floor_ratio{{{M}, basis="net"}}'
LONG_WAIT = f"gig_oldest_waiting_job_seconds{{{M}}} 901x300"

# "Alert" or "Alert: case" -> minutes, series that make it fire after this time, and similar series that do not.
FIRES: dict[str, tuple[int, list[str], list[str] | None]] = {
    "Watchdog": (1, [], None),
    "JobsNotServed: clients give up, rather than cancel early": (
        40,
        jobs(completed="0+1x300", cancelled="0+1x300", abandoned="0+1x300"),
        jobs(completed="0+1x300", cancelled="0+1x300"),
    ),
    "JobsNotServed: large market": (
        40,
        jobs(completed="0+750x300", expired="0+150x300", failed="0+100x300"),
        jobs(completed="0+850x300", expired="0+150x300", overdue=50),
    ),
    "JobsNotServed: deliveries wait for hours, unlike in an empty market": (200, jobs(overdue=4), jobs()),
    "JobsNotServed: not for a brief rush in a small market": (
        35,
        jobs(completed="0x30 15x30", abandoned="0x30 7x30"),
        jobs(completed="0x30 15x30", abandoned="0x30 5x30"),
    ),
    "JobsNotServed: quiet night": (35, jobs(expired="0x30 4x30"), jobs(expired="0x30 3x30")),
    "JobsNotServed: lasts until jobs are served again": (
        90,
        jobs(expired=total((20, 1), (70, 0))),
        jobs(expired=total((20, 1), (70, 0)), completed=total((50, 0), (40, 1))),
    ),
    "OrdersRejected: several clients, not one": (60, clients(rejected=3, accepted=0), clients(rejected=1, accepted=0)),
    "JobsNotServed: tiny market": (
        170,
        jobs(abandoned=total((300, 0.1))),
        jobs(abandoned=total((300, 0.05)), completed=total((300, 0.1))),
    ),
    "JobsNotServed: ends at the usual rate of losses": (
        260,
        jobs(completed="0+85x300", expired=total((200, 15), (10, 200), (90, 15))),
        jobs(completed="0+85x300", expired=total((10, 200), (290, 15))),
    ),
    "AuditFinding: lasts through a restart": (
        7,
        [f'gig_audit_verdict{{{M}, test="a"}} 1x5 stale'],
        [f'gig_audit_verdict{{{M}, test="a"}} 1x5 2'],
    ),
    "OrdersRejected: two shops that keep trying": (
        20,
        [*clients(rejected=2, accepted=0), *counters(orders_rejected="0+1x300")],
        [*clients(rejected=1, accepted=0), *counters(orders_rejected="0+1x300")],
    ),
    "OrdersRejected: large market": (5, clients(rejected=7, accepted=13), clients(rejected=5, accepted=15)),
    "OrdersRejected: empty market": (5, clients(rejected=20, accepted=0), clients(rejected=0, accepted=0)),
    "PayShareFell: a cut for the same jobs": (10, repriced(-0.06, 5), repriced(-0.04, 500)),
    "PayShareFell: not for a few jobs": (10, repriced(-0.25, 5), repriced(-0.25, 4)),
    "PayShareFell: within 40 min": (130, pay((40, 1, 56)), pay((40, 1, 76))),
    "PayShareFell: small fall after a policy change": (150, pay((60, 1, 68)), pay((60, 1, 68), version=1)),
    "PayShareFell: large fall without one": (170, pay((80, 1, 56), version=1), pay((80, 1, 80), version=1)),
    "PayShareFell: lasts until pay is restored": (490, pay((400, 1, 56)), pay((340, 1, 56), (60, 1, 80))),
    "PayShareFell: a quiet night neither ends nor starts it": (
        300,
        pay((60, 1, 56), (150, 0, 0)),
        pay((60, 0, 0), (150, 0.03, 40)),
    ),
    "AuditFinding": (
        5,
        [f'gig_audit_verdict{{{M}, test="a"}} 1x300'],
        [f'gig_audit_verdict{{{M}, test="a"}} 2x300', f'gig_audit_verdict{{{M}, test="b"}} 3x300'],
    ),
    "JobsWaitLong: unless its time window allows it": (5, [LONG_WAIT, *jobs(overdue=1)], [LONG_WAIT, *jobs()]),
    "EarningsBelowFloor": (725, [f"{BELOW_FLOOR} 0.6x800"], [f"{BELOW_FLOOR} 0.5x800"]),
    "EarningsBelowFloor: quiet night": (725, [f"{BELOW_FLOOR} 1x800"], [f"{BELOW_FLOOR} 0x240 1x500"]),
    "UnpaidTimeHigh": (150, unpaid(80, 1), unpaid(70, 1)),
    "UnpaidTimeHigh: quiet night": (150, unpaid(95, 0.2), unpaid(95, 0.1)),
    "MeasuresMissing: unless the server is down": (5, ['up{job="gig-dispatch"} 1x9'], ['up{job="gig-dispatch"} 0x9']),
    "SolverFallsBack: not for one crash": (
        16,
        counters(solver_fallbacks="0x9 2x9"),
        counters(solver_fallbacks="0x9 1x9"),
    ),
    "MarketWithoutStandby: standby is behind": (10, standby(10_001), standby(10_000)),
    "DecisionsUnexplained": (
        5,
        counters(decisions="10+0x300", decisions_explained="9+0x300"),
        counters(decisions="10+0x300", decisions_explained="10+0x300"),
    ),
    "OffersIncomplete": (
        5,
        [f"gig_offers_made_total{{{M}}} 10+2x300", f"gig_offers_complete_total{{{M}}} 10+1x300"],
        [f"gig_offers_made_total{{{M}}} 10+2x300", f"gig_offers_complete_total{{{M}}} 0+2x300"],
    ),
    "JobsWaitLong": (
        10,
        [f"gig_oldest_waiting_job_seconds{{{M}}} 901+0x300"],
        [f"gig_oldest_waiting_job_seconds{{{M}}} 900+0x300"],
    ),
    "LongDays": (
        20,
        [f'gig_long_shifts_total{{{M}, at_least="12h"}} 0x9 1+0x300'],
        [f'gig_long_shifts_total{{{M}, at_least="10h"}} 0x9 1+0x300'],
    ),
    "LockedOutWithoutNotice": (
        20,
        [f'gig_lockouts_total{{{M}, notice="under_72h"}} 0x9 1+0x300'],
        [f'gig_lockouts_total{{{M}, notice="72h_or_more"}} 0x9 1+0x300'],
    ),
    "ReviewsOverdue": (10, [f"gig_reviews_overdue{{{M}}} 1+0x300"], [f"gig_reviews_overdue{{{M}}} 0+0x300"]),
    "DecisionsOftenReversed": (
        90,
        [
            f'gig_contests_total{{{M}, kind="score", outcome="overturned"}} 15+0x300',
            f'gig_contests_total{{{M}, kind="score", outcome="upheld"}} 5+0x300',
        ],
        [
            f'gig_contests_total{{{M}, kind="score", outcome="overturned"}} 15+0x300',
            f'gig_contests_total{{{M}, kind="score", outcome="upheld"}} 15+0x300',
        ],
    ),
    "ReviewersDisagree": (
        90,
        [f'gig_review_kappa{{{M}, instance="a"}} 0.1+0x300', f"gig_review_second_opinions_total{{{M}}} 20+0x300"],
        [f'gig_review_kappa{{{M}, instance="a"}} 0.1+0x300', f"gig_review_second_opinions_total{{{M}}} 19+0x300"],
    ),
    "ReviewsPerfunctory": (
        90,
        [f"gig_reviews_meaningful_total{{{M}}} 10+0x300", f'gig_reviews_total{{{M}, result="decided"}} 20+0x300'],
        [f"gig_reviews_meaningful_total{{{M}}} 19+0x300", f'gig_reviews_total{{{M}, result="decided"}} 20+0x300'],
    ),
    "ServerDown": (5, ['up{job="gig-dispatch"} 0+0x300'], ['up{job="gig-dispatch"} 1+0x300']),
    "ServerDown: under another job name, and for hours": (
        200,
        ['up{job="taxi", instance="a"} 1x5 0x300', 'gig_build_info{job="taxi", instance="a"} 1x5'],
        ['up{job="taxi", instance="b"} 1x5 0x300', 'gig_build_info{job="taxi", instance="a"} 1x5'],
    ),
    "MeasuresMissing": (5, ["up 1+0x300"], [f"gig_policy_version{{{M}}} 1+0x300"]),
    "MarketNotAccepting": (5, [f"gig_market_accepting{{{M}}} 0+0x300"], [f"gig_market_accepting{{{M}}} 1+0x300"]),
    "LogAppendsSlow": (
        30,
        histogram("gig_log_append_seconds", 1),
        histogram("gig_log_append_seconds", 9),
    ),
    "Overloaded": (30, ["gig_overload_level 2+0x300"], ["gig_overload_level 0.5+0x300"]),
    "EventLoopSaturated": (
        30,
        histogram("gig_event_loop_lag_seconds", 1),
        histogram("gig_event_loop_lag_seconds", 9),
    ),
    "EventLoopSaturated: busy": (
        30,
        ["gig_event_loop_busy_seconds_total 0+54x300"],
        ["gig_event_loop_busy_seconds_total 0+48x300"],
    ),
    "EventLoopSaturated: queueing": (
        30,
        histogram("gig_grpc_queue_seconds", 1),
        histogram("gig_grpc_queue_seconds", 9),
    ),
    "SolverFallsBack": (
        30,
        [f"gig_solver_fallbacks_total{{{M}}} 0+1x300"],
        [f"gig_solver_fallbacks_total{{{M}}} 3+0x300"],
    ),
    "RouterDown": (
        30,
        [f'gig_router_up{{{M}, profile="car"}} 0+0x300'],
        [f'gig_router_up{{{M}, profile="car"}} 1+0x300'],
    ),
    "ItemsSetAside": (
        30,
        [f'gig_attention_items{{{M}, kind="quarantined"}} 1+0x300'],
        [f'gig_attention_items{{{M}, kind="quarantined"}} 0+0x300'],
    ),
    "InternalErrors": (
        30,
        [f'gig_skipped_errors_total{{{M}, loop="surge"}} 0+1x300'],
        [f'gig_skipped_errors_total{{{M}, loop="surge"}} 3+0x300'],
    ),
    "EventsLost": (30, counters(log_lost_events="5+0x300"), counters(log_lost_events="0+0x300")),
    "BackupMissing": (
        200,
        ["gig_backup_failed 0+0x300", "gig_backup_timestamp_seconds 1+0x300"],
        ["gig_backup_failed 0+0x300", "gig_backup_timestamp_seconds 1+60x300"],
    ),
    "RestoreNotLive": (10, [f"gig_rehearsal{{{M}}} 1+0x300"], [f"gig_rehearsal{{{M}}} 0+0x300"]),
    "DiskSpaceLow": (
        10,
        disk("backups", free=0.9e9, size=10e9),
        [*disk("backups", free=1.1e9, size=10e9), *disk("large", free=11e9, size=1e12), *disk("gone", free=0, size=0)],
    ),
    "ClockSkewed": (
        5,
        [f"gig_clock_skew_seconds{{{M}}} 61 61 61 61 -61+0x300"],
        [f"gig_clock_skew_seconds{{{M}}} 60+0x300", 'gig_clock_skew_seconds{market="behind"} -60+0x300'],
    ),
    "JobsStuck": (
        30,
        [f'gig_attention_items{{{M}, kind="stuck_job"}} 1+0x300'],
        [f'gig_attention_items{{{M}, kind="stuck_job"}} 0+0x300'],
    ),
    "ContactLost": (
        30,
        [f'gig_attention_items{{{M}, kind="lost_contact"}} 1+0x300'],
        [f'gig_attention_items{{{M}, kind="lost_contact"}} 0+0x300'],
    ),
    "LogAppendsSlow: projections lag": (
        30,
        [f"gig_projection_lag_events{{{M}}} 20001+0x300"],
        [f"gig_projection_lag_events{{{M}}} 20000+0x300"],
    ),
    "PositionsStale": (
        30,
        [f'gig_ping_age_seconds{{{M}, share="0.9"}} 121+0x300'],
        [f'gig_ping_age_seconds{{{M}, share="0.99"}} 121+0x300'],
    ),
    "CallsFail": (
        30,
        calls("INTERNAL"),
        calls("NOT_FOUND"),
    ),
    "CallsFail: not after a brief outage": (
        7,
        calls("UNAVAILABLE"),
        ['gig_grpc_calls_total{method="a", code="UNAVAILABLE"} 0+600x2 1200+0x300'],
    ),
    "CallsTurnedAway": (
        30,
        ['gig_requests_rejected_total{limit="capacity"} 0+61x300'],
        [
            'gig_requests_rejected_total{limit="capacity"} 0+59x300',
            'gig_requests_rejected_total{limit="calls"} 0+600x300',
        ],
    ),
    "MarketNotAccepting: no worker": (
        5,
        [replica("worker-1", "standby"), replica("worker-2", "standby")],
        [replica("worker-1", "serving"), f"gig_edge_market_served{{{M}}} 1+0x300"],
    ),
    "MarketWithoutStandby": (
        10,
        [replica("worker-1", "serving")],
        [replica("worker-1", "serving"), replica("worker-2", "standby")],
    ),
    "StandbyBehind": (
        15,
        [f'gig_standby_serves_watches{{{M}, process="worker-2"}} 0+0x300'],
        [f'gig_standby_serves_watches{{{M}, process="worker-2"}} 1x8 0 1x300'],
    ),
    "WebhooksBehind": (20, [f"gig_webhooks_failing{{{M}}} 1+0x300"], [f"gig_webhooks_failing{{{M}}} 0+0x300"]),
    "FeedBehind": (5, [f"gig_feed_lag_seconds{{{M}}} 61+0x300"], [f"gig_feed_lag_seconds{{{M}}} 60+0x300"]),
    "ProcessLost: reconnects": (15, ["gig_bus_reconnects_total 0+1x300"], ["gig_bus_reconnects_total 3+0x300"]),
    "ProcessLost": (
        5,
        ['up{job="gig-dispatch", role="edge"} 0+0x300'],
        ['up{job="gig-dispatch", role="edge"} 1+0x300', 'up{job="gig-dispatch"} 0+0x300'],
    ),
    "InternalErrors: no snapshots": (
        30,
        [f"gig_snapshot_lag_events{{{M}}} 1000001+0x300"],
        [f"gig_snapshot_lag_events{{{M}}} 999999+0x300"],
    ),
}


def promtool(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([require_program("promtool"), *arguments], capture_output=True, text=True, check=False)


@pytest.mark.parametrize("path", RULES, ids=lambda path: path.stem)
def test_promtool_finds_no_fault_in_the_rules(path: Path) -> None:
    done = promtool("check", "rules", "--lint=all", "--lint-fatal", str(path))
    assert done.returncode == 0, done.stdout + done.stderr


def test_promtool_finds_no_fault_in_the_configuration() -> None:
    done = promtool("check", "config", str(OBSERVE / "prometheus.yml"))
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_recording_rules_compute_the_expected_values() -> None:
    done = promtool("test", "rules", str(Path(__file__).with_name("rules_test.yml")))
    assert done.returncode == 0, done.stdout + done.stderr


def test_every_alert_has_a_test_a_severity_and_the_standard_annotations() -> None:
    assert {rule["alert"] for rule in ALERTS} == {case.partition(":")[0] for case in FIRES}
    for rule in ALERTS:
        assert set(rule["annotations"]) == {"summary", "description", "runbook_url"}
        assert all(len(text.split()) >= 3 for text in rule["annotations"].values()), rule["alert"]
        assert rule["labels"]["severity"] in (("none",) if rule["alert"] == "Watchdog" else ("warning", "critical"))


async def test_every_alert_links_to_its_section_of_the_served_runbook() -> None:
    app = web.Application()
    app.add_routes(assets.routes())
    async with TestClient(TestServer(app)) as client:
        page = await (await client.get("/runbook")).text()

    sections = dict(re.findall(r'<h3 id="(\w+)">(.*?)(?=<h3|</main>)', page, re.DOTALL))
    # The dashboards list a rebuild with the alerts, although nobody is notified of it.
    assert set(sections) == {rule["alert"] for rule in ALERTS} | {"MeasuresRebuilding"}
    for rule in ALERTS:
        assert rule["annotations"]["runbook_url"] == "{{ $externalLabels.page }}/runbook#" + rule["alert"]
        assert re.findall(r"<strong>(\w+)", sections[rule["alert"]]) == ["Impact", "Diagnosis", "Remedy"]


def test_the_runbook_refers_only_to_panels_that_exist() -> None:
    text = " ".join((ROOT / "docs/guides/runbook.md").read_text().split())
    mentioned = set(re.findall(r"\*(\w[^*]*) > ([^*]+)\*", text))
    panels = {(board.title, panel.title) for board in BOARDS for row in board.rows for panel in row.panels}
    assert mentioned - panels == {("Dashboard", "Panel")}


def needed_rules(expr: str) -> list[dict[str, Any]]:
    """Return the recording rules that an expression uses, directly or not, in their order."""
    needed: list[dict[str, Any]] = []
    for rule in reversed(RECORDING):
        if any(rule["record"] in text for text in (expr, *(other["expr"] for other in needed))):
            needed.insert(0, rule)
    return needed


def test_each_alert_fires_above_its_threshold_and_not_below(tmp_path: Path) -> None:
    paths = []
    for name, (minutes, wrong, right) in FIRES.items():
        (alert,) = (rule for rule in ALERTS if rule["alert"] == name.partition(":")[0])

        # promtool evaluates every rule of a file in every minute, so each alert gets a file with only what it needs.
        rules = tmp_path / f"{name}-rules.yml"
        rules.write_text(json.dumps({"groups": [{"name": name, "rules": [*needed_rules(alert["expr"]), alert]}]}))
        tests = [
            {
                # Prometheus prints the name of a test that fails.
                "name": f"{name} {'should fire' if fires else 'should be quiet'}",
                "interval": "1m",
                "input_series": [dict(zip(("series", "values"), _split(line), strict=True)) for line in series],
                "promql_expr_test": [
                    {
                        "expr": 'count(ALERTS{alertstate="firing"}) or vector(0)',
                        "eval_time": f"{minutes}m",
                        "exp_samples": [{"labels": "{}", "value": int(fires)}],
                    }
                ],
            }
            for series, fires in ((wrong, True), (right, False))
            if series is not None
        ]

        paths.append(tmp_path / f"{name}.yml")
        paths[-1].write_text(json.dumps({"rule_files": [str(rules)], "evaluation_interval": "1m", "tests": tests}))

    done = promtool("test", "rules", *map(str, paths))
    assert done.returncode == 0, f"{done.stdout}{done.stderr}"


def label_series(lines: list[str], installation: str, job: str) -> list[dict[str, str]]:
    """Return a process's series for promtool, as one job scrapes them."""
    found = []
    for series, values in map(_split, lines):
        name, _, labels = series.removesuffix("}").partition("{")
        added = f'installation="{installation}", job="{job}", instance="{installation}"'
        found.append({"series": f"{name}{{{added}, {labels}}}", "values": values})
    return found


def test_an_alert_fires_only_for_its_installation_even_if_the_other_is_scraped_twice(tmp_path: Path) -> None:
    paths = []
    for name, (minutes, wrong, right) in FIRES.items():
        if right is None or any(re.search(r"^up\b|instance=", line) for line in (*wrong, *right)):
            continue

        (alert,) = (rule for rule in ALERTS if rule["alert"] == name.partition(":")[0])
        rules = tmp_path / f"{name}-rules.yml"
        rules.write_text(json.dumps({"groups": [{"name": name, "rules": [*needed_rules(alert["expr"]), alert]}]}))
        series = [
            *label_series(wrong, "bad", "a"),
            *label_series(right, "good", "a"),
            *label_series(right, "good", "b"),
        ]
        case = {
            "expr": 'group by (installation) (ALERTS{alertstate="firing"})',
            "eval_time": f"{minutes}m",
            "exp_samples": [{"labels": '{installation="bad"}', "value": 1}],
        }
        test = {"name": name, "interval": "1m", "input_series": series, "promql_expr_test": [case]}
        paths.append(tmp_path / f"{name}.yml")
        paths[-1].write_text(json.dumps({"rule_files": [str(rules)], "evaluation_interval": "1m", "tests": [test]}))

    done = promtool("test", "rules", *map(str, paths))
    assert done.returncode == 0, f"{done.stdout}{done.stderr}"


def test_the_prometheus_rule_has_every_rule_in_groups_with_unique_names(tmp_path: Path) -> None:
    assert kubernetes.MANIFEST.read_text("utf-8") == kubernetes.build_prometheus_rule(), "run: make dashboards"
    spec = yaml.safe_load(kubernetes.build_prometheus_rule())["spec"]
    assert [rule for group in spec["groups"] for rule in group["rules"]] == [*RECORDING, *ALERTS]

    # The operator writes the spec to one rule file. Like its schema, promtool rejects a repeated group name.
    (tmp_path / "rules.yml").write_text(yaml.safe_dump(spec))
    done = promtool("check", "rules", "--lint=all", "--lint-fatal", str(tmp_path / "rules.yml"))
    assert done.returncode == 0, done.stdout + done.stderr


def test_an_alert_links_to_the_runbook_on_its_own_server(tmp_path: Path) -> None:
    name = "OffersIncomplete"
    minutes, series, _ = FIRES[name]
    (rule,) = (rule for rule in ALERTS if rule["alert"] == name)
    page = {"runbook_url": "https://gig.example/runbook#OffersIncomplete"}
    expected = {key: text.replace("{{ $labels.market }}", "m") for key, text in rule["annotations"].items()} | page
    labels = {"market": "m", "severity": rule["labels"]["severity"]}
    alert = {"exp_labels": labels, "exp_annotations": expected}
    test = {
        "external_labels": {"page": "https://gig.example"},
        "interval": "1m",
        "input_series": [dict(zip(("series", "values"), _split(line), strict=True)) for line in series],
        "alert_rule_test": [{"eval_time": f"{minutes}m", "alertname": name, "exp_alerts": [alert]}],
    }
    path = tmp_path / "link.yml"
    path.write_text(yaml.safe_dump({"rule_files": [str(path) for path in RULES], "tests": [test]}))
    done = promtool("test", "rules", str(path))
    assert done.returncode == 0, f"{done.stdout}{done.stderr}"


def test_the_threshold_of_a_panel_is_that_of_its_alert() -> None:
    exprs = {rule["alert"]: rule["expr"] for rule in ALERTS}
    for limit in (panel.limit for panel in PANELS):
        if limit is not None and limit.alert:
            numbers = [float(text) for text in re.findall(r"(?<![\w\[])\d+(?:\.\d+)?(?![\w\]])", exprs[limit.alert])]
            # An alert about the first item fires above 0, and one about a missing item at 0.
            assert limit.value in numbers or (limit.value == 1 and 0 in numbers), limit


def test_a_panel_or_an_alert_uses_every_recording_rule() -> None:
    exprs = [rule["expr"] for rule in ALERTS] + [expr for panel in PANELS for expr in panel.queries.values()]
    assert needed_rules(" ".join(exprs)) == RECORDING


def _split(line: str) -> tuple[str, str]:
    """Return the series and its values, separated by the first space outside of braces."""
    match = re.fullmatch(r"([^{ ]+(?:\{[^}]*\})?) (.*)", line)
    assert match is not None, line
    return match[1], match[2]
