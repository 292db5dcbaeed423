"""The stored dashboards read at a glance, and their queries give known values. promtool runs the queries."""

import json
import re
import subprocess
from pathlib import Path

import pytest
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.cog.plugins import register_default_plugins
from grafana_foundation_sdk.models.dashboard import Dashboard

from dispatcher.measures import METRICS
from dispatcher.measures.declaration import MEASURES
from office.pages.curves import CLOCK, UNLABELLED_HISTORY
from services.metrics.boards import BOARDS
from services.metrics.boards.parts import EVENTS, LABEL_WORDS, LEGEND_LABEL, PanelKind, Span
from services.metrics.grafana import build_dashboard_json
from tests.support.tools import require_program
from tests.system.metrics.stored import (
    DASHBOARDS,
    DECLARED,
    MAX_SERIES,
    OBSERVE,
    PANELS,
    RULES,
    TITLED,
    Json,
    filled,
    no_value,
    queries,
)

MINOR_UNITS = {metric.name for metric in METRICS if "in minor units" in metric.help}
OF_PEOPLE = {metric.name for metric in METRICS if metric.people}
each_panel = pytest.mark.parametrize("panel", TITLED.values(), ids=TITLED)


def metrics_in(text: str) -> set[str]:
    """Return the names of the metrics and recording rules in a text, without the suffixes of their samples."""
    return {re.sub(r"_(total|bucket|sum|count)\Z", "", name) for name in re.findall(r"\bgig[_:][a-z0-9_:]+", text)}


def metrics_of(panel: Json) -> set[str]:
    return metrics_in(" ".join(queries(panel, "m").values()))


# --- The JSON


def test_the_stored_dashboards_are_up_to_date() -> None:
    assert {board.uid: json.loads(build_dashboard_json(board)) for board in BOARDS} == DASHBOARDS, (
        "run: make dashboards"
    )


@pytest.mark.parametrize("uid", DASHBOARDS)
def test_the_models_of_grafanas_schema_know_every_field_of_the_panels_and_variables(uid: str) -> None:
    register_default_plugins()
    stored = DASHBOARDS[uid] | {"annotations": {}}  # the schema lacks the fields of Prometheus's annotations
    model = Dashboard.from_json(stored)
    for link in model.links:
        link.placement = None  # the SDK always adds one
    assert json.loads(JSONEncoder().encode(model)) == stored


def test_every_dashboard_marks_events_and_links_to_the_operators_page() -> None:
    for board in DASHBOARDS.values():
        assert [mark["name"] for mark in board["annotations"]["list"]] == ["Policy changes", "Restarts", "Failovers"]
        assert "${page}/?market=${market}" in [link.get("url") for link in board["links"]]


def test_every_selector_of_every_dashboard_is_limited_to_one_installation() -> None:
    exprs = [target["expr"] for panel in TITLED.values() for target in panel["targets"]]
    for expr in (*exprs, *(event.expr for event in EVENTS)):
        selectors = re.findall(r'(?<!")\b(?:gig[_:][\w:]+|ALERTS)(\{.*?\})?', expr)
        assert all('installation=~"$installation' in selector for selector in selectors), expr


def test_the_list_of_alerts_links_each_to_the_runbook() -> None:
    (override,) = TITLED["Firing alerts"]["fieldConfig"]["overrides"]
    assert override["properties"][0]["value"][0]["url"] == "${page}/runbook#${__data.fields.Alert}"


def test_no_two_panels_share_a_title() -> None:
    assert len(TITLED) == sum(map(len, PANELS.values()))


def test_the_first_dashboard_answers_two_questions_on_one_screen() -> None:
    panels = DASHBOARDS[BOARDS[0].uid]["panels"]
    questions = [panel["title"] for panel in panels if panel["type"] == "row"]
    assert questions == ["How are couriers treated?", "Are clients being served?"]
    assert len(panels) - len(questions) <= 14
    assert max(panel["gridPos"]["y"] + panel["gridPos"]["h"] for panel in panels) <= 22


@pytest.mark.parametrize("uid", DASHBOARDS)
def test_panels_fill_the_grid_without_gaps_or_overlaps(uid: str) -> None:
    places = [panel["gridPos"] for panel in DASHBOARDS[uid]["panels"]]
    cells = [(at["y"] + y, at["x"] + x) for at in places for y in range(at["h"]) for x in range(at["w"])]
    assert sorted(cells) == [divmod(cell, 24) for cell in range(len(cells))]


@each_panel
def test_an_empty_panel_says_why(panel: Json) -> None:
    assert len(no_value(panel).split()) >= 3
    assert no_value(panel).startswith("Fewer than ten couriers") == bool(metrics_of(panel) & OF_PEOPLE)


@each_panel
def test_the_unit_of_a_panel_fits_its_queries(panel: Json) -> None:
    unit = panel["fieldConfig"]["defaults"].get("unit")
    metrics = metrics_of(panel)
    is_money = bool(metrics & MINOR_UNITS) and unit != "percentunit"
    assert unit is not None or panel["type"] == "table"
    assert (unit == "locale") == is_money
    for legend, expr in queries(panel, "m").items():
        assert ("gig_currency_minor_units" in expr) == ("{{currency}}" in legend) == is_money
        assert expr.startswith("(3600 * ") == (unit == "suffix:per hour")
    if unit == "reqps":
        assert not metrics & {metric.name for metric in METRICS}, "show business events by the hour"
    if any(re.search(r"[_:]ratio", name) for name in metrics):
        assert unit == "percentunit"


def test_panels_and_rules_use_every_metric_and_no_other() -> None:
    modules = [path.read_text("utf-8") for path in OBSERVE.parent.rglob("*.py")]
    exporters = "".join(text for text in modules if "prometheus_client" in text)
    exported = {metric.name for metric in METRICS} | set(re.findall(r'"(gig_[a-z0-9_]+)"', exporters))
    recorded = {name for name in RULES if name.startswith("gig:")}

    used = metrics_in(" ".join([CLOCK, UNLABELLED_HISTORY, *RULES.values()])).union(*map(metrics_of, TITLED.values()))
    assert used | metrics_in(" ".join(event.expr for event in EVENTS)) == exported | recorded


def test_the_rule_of_totals_records_those_that_panels_and_rules_read() -> None:
    (pattern,) = re.findall(r"__name__=~'(.*?)'", RULES["gig:totals"])
    suffixes = {"gauge": [""], "counter": ["_total"], "histogram": ["_bucket", "_count", "_sum"]}
    names = [metric.name + suffix for metric in METRICS for suffix in suffixes[metric.kind.value]]
    exprs = " ".join(expr for panel in DECLARED.values() for expr in panel.queries.values())
    exprs += " ".join(RULES.values())
    assert set(re.findall(r'metric="(.*?)"', exprs)) == {name for name in names if re.fullmatch(pattern, name)}


def test_each_measure_belongs_to_one_row() -> None:
    slugs = [slug for board in BOARDS for row in board.rows for slug in row.measures]
    assert sorted(slugs) == sorted(MEASURES)


def test_a_panel_of_a_gauge_names_the_window_of_its_measure() -> None:
    for panel in DECLARED.values():
        if panel.kind is PanelKind.NUMBER and panel.span not in (Span.PERIOD, Span.NOW):
            assert {MEASURES[slug].period.name for slug, _ in panel.present.values()} <= {panel.span.name}, panel.title


def test_legends_have_words_for_all_labels_but_names() -> None:
    labels = set(LEGEND_LABEL.findall(" ".join(legend for panel in DECLARED.values() for legend in panel.queries)))
    assert labels - {"area", "kind", "method", "parameter", "reason", "version", "role", "vehicle"} == set(LABEL_WORDS)


# --- Known values


def check(folder: Path, series: dict[str, str], expected: dict[str, dict[str, float]]) -> None:
    """Assert the values of queries, by labels, after 10 minutes with a sample of each series in every minute."""
    cases = [
        {"expr": expr, "eval_time": "10m", "exp_samples": [{"labels": k, "value": v} for k, v in samples.items()]}
        for expr, samples in expected.items()
    ]
    inputs = [{"series": name, "values": values} for name, values in series.items()]
    test = {"interval": "1m", "input_series": inputs, "promql_expr_test": cases}
    path = folder / "test.yml"
    path.write_text(json.dumps({"rule_files": [str(OBSERVE / "rules/recording.yml")], "tests": [test]}))
    done = subprocess.run([require_program("promtool"), "test", "rules", str(path)], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def test_each_market_shows_earnings_in_units_of_its_own_currency(tmp_path: Path) -> None:
    series = {}
    expected = {}
    for currency, minor_units, shown in (("USD", 100, 12.47), ("JPY", 1, 1247), ("KWD", 1000, 1.247)):
        market = f'market="{currency}"'
        # Sixty couriers are online for an hour in each minute.
        series[f'gig_courier_time_seconds{{{market}, phase="P3"}}'] = "0+3600x10"
        series[f'gig_pay_minor{{{market}, line="base", currency="{currency}"}}'] = "0+1247x10"
        series[f'gig_currency_minor_units{{{market}, currency="{currency}"}}'] = f"{minor_units}+0x10"
        (expr,) = queries(TITLED["Average earnings per online hour"], currency).values()
        expected[expr] = {f'{{currency="{currency}"}}': shown}
    check(tmp_path, series, expected)


@pytest.mark.parametrize("edge", ["600", "600.0"])
def test_a_bucket_is_found_however_its_edge_is_spelled(edge: str, tmp_path: Path) -> None:
    counts = {"60.0": 1, edge: 2, "3600.0": 3, "+Inf": 4}
    series = {f'gig_wait_for_pickup_seconds_bucket{{market="m", le="{le}"}}': f"0+{n}x10" for le, n in counts.items()}
    (expr,) = queries(TITLED["Pickups within 10 min"], "m").values()
    check(tmp_path, series, {expr: {"{}": 0.5}})


@pytest.mark.parametrize(
    ("verdict", "shown"), [(1, {"effect": -3, "interval from": -4, "to": -2}), (2, {"at most": 4})]
)
def test_an_audit_tile_shows_the_interval_or_the_upper_bound(verdict: int, shown: Json, tmp_path: Path) -> None:
    labels = 'market="m", test="pay:courier"'
    series = {f"gig_audit_verdict{{{labels}}}": f"{verdict}+0x10"}
    for bound, value in (("low", -4), ("estimate", -3), ("high", -2)):
        series[f'gig_audit_effect{{{labels}, bound="{bound}"}}'] = f"{value}+0x10"

    samples = {legend: {"{}": value} for legend, value in (shown | {"verdict": verdict}).items()}
    exprs = queries(TITLED["Personalised pay"], "m")
    check(tmp_path, series, {expr: samples.get(legend, {}) for legend, expr in exprs.items()})


def test_a_policy_that_comes_with_another_process_is_marked(tmp_path: Path) -> None:
    series = {}
    for market, version in (("same", 1), ("changed", 2)):
        series[f'gig_policy_version{{market="{market}", instance="a"}}'] = "1+0x9"
        series[f'gig_policy_version{{market="{market}", instance="b"}}'] = f"_x10 {version}"
    expr = EVENTS[0].expr
    check(tmp_path, series, {filled(expr, "same"): {}, filled(expr, "changed"): {'{market="changed"}': 2}})


def test_a_market_without_couriers_shows_the_reason_in_place_of_a_division_by_zero(tmp_path: Path) -> None:
    series = {f'gig_{name}_seconds{{market="m"}}': "0+0x10" for name in ("courier_time", "unpaid_time")}
    (expr,) = queries(TITLED["Unpaid time"], "m").values()
    check(tmp_path, series, {"count(gig:unpaid_time:ratio1h)": {"{}": 1}, expr: {}})


def test_no_panel_grows_with_the_markets_the_processes_or_the_methods(tmp_path: Path) -> None:
    charts = [panel for panel in TITLED.values() if panel["type"] != "table"]
    exprs = [expr for panel in charts for expr in queries(panel, "m0").values()]
    series = {
        f'{name}{{market="m{market}", process="p{n}", instance="i{n}", method="f{n}", job="gig-dispatch"}}': "1+1x10"
        for name in set(re.findall(r"\b(?:gig[_:]|process_)[a-z0-9_:]+", " ".join(exprs)))
        for n in range(MAX_SERIES + 1)
        for market in {0, n}
    }
    check(tmp_path, series, {f"count({expr}) > {MAX_SERIES}": {} for expr in exprs})
