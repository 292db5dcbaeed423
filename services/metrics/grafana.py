"""Generate the Grafana dashboards. Run `make dashboards` to write them; a test checks that they are up to date."""

import json
from pathlib import Path
from typing import Any

from grafana_foundation_sdk.builders import dashboard
from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.models.dashboard import DashboardLinkType, VariableOption, VariableRefresh

from services.metrics.boards import BOARDS, Board
from services.metrics.boards.parts import EVENTS, STEP_S, MarkedEvent, select_installation
from services.metrics.panels import SOURCE, build_panels

DASHBOARDS_DIR = Path(__file__).parent / "dashboards"
# The dispatch desk's URL, which viewers can override with a dashboard variable.
DEFAULT_DESK_URL = "http://127.0.0.1:9464"
# In a small market, a shorter window would contain too few jobs.
DEFAULT_WINDOW = "15m"


def build_dashboard_json(board: Board) -> str:
    """Render a dashboard as Grafana JSON. The output is deterministic."""
    installation_variable = (
        dashboard.QueryVariable("installation")
        .label("Installation")
        .datasource(SOURCE)
        .query("query_result(group by (installation, pattern) (last_over_time(gig_installation_info[$__range])))")
        # The menu shows the label, and queries get the pattern.
        .regex('/installation="(?<text>[^"]+)".*pattern="(?<value>[^"]+)"/')
        .refresh(VariableRefresh.ON_TIME_RANGE_CHANGED)
    )
    market_variable = (
        dashboard.QueryVariable("market")
        .label("Market")
        .datasource(SOURCE)
        .query(f"label_values({select_installation('gig_policy_version')}, market)")
        .refresh(VariableRefresh.ON_TIME_RANGE_CHANGED)
    )
    window_variable = (
        dashboard.IntervalVariable("window")
        .label("Sliding window")
        .values("1m,5m,15m,1h,6h,1d")
        .current(VariableOption(selected=True, text=DEFAULT_WINDOW, value=DEFAULT_WINDOW))
    )
    dashboards_link = (
        dashboard.DashboardLink("Other dashboards")
        .type(DashboardLinkType.DASHBOARDS)
        .tags(["gig-dispatch"])
        .as_dropdown(True)
        .include_vars(True)
        .keep_time(True)
    )
    desk_link = (
        dashboard.DashboardLink("Dispatch desk")
        .type(DashboardLinkType.LINK)
        .url("${page}/?market=${market}")
        .target_blank(True)
    )
    for link in (dashboards_link, desk_link):
        link.build().placement = None  # type: ignore[assignment]  # the SDK's default hides the links in a menu

    builder = (
        dashboard.Dashboard(board.title)
        .uid(board.uid)
        .description(board.text)
        .tags(["gig-dispatch"])
        .readonly()
        .refresh("10s")
        .time("now-1h", "now")
        .timezone("browser")
        .with_variable(dashboard.DatasourceVariable("source").label("Prometheus").type("prometheus"))
        .with_variable(installation_variable)
        .with_variable(market_variable)
        .with_variable(window_variable)
        .with_variable(dashboard.TextBoxVariable("page").label("Dispatch desk").default_value(DEFAULT_DESK_URL))
        .link(dashboards_link)
        .link(desk_link)
    )

    for row in board.rows:
        builder = builder.with_row(dashboard.Row(row.question))
        for panel in build_panels(row):
            builder = builder.with_panel(panel)

    content = json.loads(JSONEncoder(sort_keys=True).encode(builder.build()))
    content["annotations"] = {"list": [_build_annotation(event) for event in EVENTS]}
    return json.dumps(content, indent=1, sort_keys=True) + "\n"


def _build_annotation(event: MarkedEvent) -> dict[str, Any]:
    """Build an event's annotation by hand, because the SDK is missing the fields that Prometheus needs."""
    return {
        "name": event.name,
        "datasource": {"type": SOURCE.type_val, "uid": SOURCE.uid},
        "enable": True,
        "iconColor": event.colour,
        "expr": event.expr,
        "step": f"{STEP_S}s",
        "titleFormat": event.title,
    }


def main() -> None:
    DASHBOARDS_DIR.mkdir(exist_ok=True)
    for board in BOARDS:
        (DASHBOARDS_DIR / f"{board.uid}.json").write_text(build_dashboard_json(board), "utf-8")


if __name__ == "__main__":
    main()
