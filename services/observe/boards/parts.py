"""The parts from which dashboards are declared: panels, common queries, marked events and thresholds."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

# --- Panels and queries

MARKET = 'market=~"$market"'


@dataclass(frozen=True, slots=True)
class Query:
    expr: str
    legend: str = ""


@dataclass(frozen=True, slots=True)
class Panel:
    """``kind``: lines, stack, number or alerts. ``text``: the description that Grafana shows beside the title."""

    title: str
    text: str
    unit: str
    queries: tuple[Query, ...]
    kind: str = "lines"


@dataclass(frozen=True, slots=True)
class Row:
    title: str
    panels: tuple[Panel, ...]


@dataclass(frozen=True, slots=True)
class Board:
    """``uid``: the stable name in links and of the JSON file."""

    uid: str
    title: str
    text: str
    rows: tuple[Row, ...]


def lines(title: str, text: str, unit: str, *queries: Query) -> Panel:
    return Panel(title, text, unit, queries)


def stack(title: str, text: str, unit: str, *queries: Query) -> Panel:
    return Panel(title, text, unit, queries, "stack")


def number(title: str, text: str, unit: str, *queries: Query) -> Panel:
    return Panel(title, text, unit, queries, "number")


def alerts() -> Row:
    """Return a list of the firing alerts of the selected markets, and of alerts without a market."""
    text, query = (
        "What is wrong now. Select an alert to open the operator's page.",
        'ALERTS{alertstate="firing", market=~"$market|"}',
    )
    return Row("Alerts", (Panel("Firing alerts", text, "short", (Query(query),), "alerts"),))


def series(metric: str, selector: str = "") -> str:
    """Return a query for the metric in the selected markets."""
    inside = f"{MARKET}, {selector}" if selector else MARKET
    return f"{metric}{{{inside}}}"


def each(metric: str, legend: str, selector: str = "") -> Query:
    """Return a query with separate lines for each selected market."""
    return Query(series(metric, selector), f"{{{{market}}}}: {legend}")


def total(metric: str, selector: str = "", by: str = "") -> str:
    """Return a query for the sum of the metric, for each value of the labels ``by``."""
    return f"sum by ({by}) ({series(metric, selector)})" if by else f"sum({series(metric, selector)})"


def rate(metric: str, by: str, selector: str = "") -> str:
    """Return a query for the increase of a counter per second, for each value of the labels ``by``."""
    return f"sum by ({by}) (rate({series(metric, selector)}[$__rate_interval]))"


def quantile(share: float, metric: str, by: str = "") -> str:
    """Return a query for a quantile of the latest values of a histogram."""
    groups = f"{by}, le" if by else "le"
    return f"histogram_quantile({share}, sum by ({groups}) (rate({series(f'{metric}_bucket')}[$__rate_interval])))"


# --- Events that every dashboard marks on its time axis

# Seconds between two values of the queries, and how far each looks back. The overlap finds changes between two periods,
# and Grafana joins marks that follow each other.
STEP_S, LOOK_BACK_S = 60, 120


@dataclass(frozen=True, slots=True)
class MarkedEvent:
    """``expr``: has a value when the event has happened within LOOK_BACK_S. ``title``: a template with labels."""

    name: str
    expr: str
    title: str
    colour: str


EVENTS = (
    MarkedEvent(
        "Policy changes",
        f"changes({series('gig_policy_version')}[{LOOK_BACK_S}s]) > 0",
        "{{market}}: another policy is in force",
        "blue",
    ),
    MarkedEvent(
        "Restarts",
        f'changes(process_start_time_seconds{{job="gig-dispatch"}}[{LOOK_BACK_S}s]) > 0',
        "{{role}} {{process}} {{instance}} has restarted",
        "orange",
    ),
    MarkedEvent(
        "Takeovers",
        f"changes(max by (market) ({series('gig_market_epoch')})[{LOOK_BACK_S}s:5s]) > 0",
        "{{market}}: another process serves the market",
        "purple",
    ),
)


# --- Thresholds


@dataclass(frozen=True, slots=True)
class Limit:
    """A panel turns red at ``value`` or above, or under it if ``below``. ``alert``: the alert with the same limit.

    ``warning``: the value at which the panel turns orange.
    """

    value: float
    alert: str = ""
    below: bool = False
    warning: float | None = None


# By the uid of the dashboard, and the title of the panel.
LIMITS: Mapping[tuple[str, str], Limit] = {
    ("gig-market", "Longest wait"): Limit(900, "JobsWaitLong", warning=300),
    ("gig-market", "Couriers online"): Limit(1, below=True),
    ("gig-market", "Wait for a courier"): Limit(900, "JobsWaitLong"),
    ("gig-dispatch", "Complete offers"): Limit(1, "OffersIncomplete", below=True),
    ("gig-dispatch", "Extra wait after declining"): Limit(300, "DecliningPunished"),
    ("gig-pay", "Unpaid share of time"): Limit(0.6, "UnpaidTimeHigh"),
    ("gig-pay", "Couriers below the floor"): Limit(0.5, "EarningsBelowFloor"),
    ("gig-decisions", "Explained decisions"): Limit(1, "DecisionsUnexplained", below=True),
    ("gig-decisions", "Overdue reviews"): Limit(1, "ReviewsOverdue"),
    ("gig-decisions", "Reversal rate"): Limit(0.5, "DecisionsOftenReversed"),
    ("gig-decisions", "Agreement of reviewers"): Limit(0.2, "ReviewersDisagree", below=True),
    ("gig-decisions", "Meaningful reviews"): Limit(0.9, "ReviewsPerfunctory", below=True),
    ("gig-service", "Errors"): Limit(0.05, "CallsFail"),
    ("gig-service", "Duration of appends"): Limit(0.25, "LogAppendsSlow"),
    ("gig-service", "Event loop lag"): Limit(0.25, "EventLoopLags"),
    ("gig-service", "Age of positions"): Limit(120, "PositionsStale"),
    ("gig-service", "Accepting calls"): Limit(1, "MarketNotAccepting", below=True),
    ("gig-cluster", "Processes lost"): Limit(1, "ProcessLost"),
    ("gig-cluster", "Standbys"): Limit(1, below=True),
    ("gig-cluster", "Standbys behind"): Limit(10_000, "StandbyBehind"),
    ("gig-cluster", "Delay of the feed"): Limit(60, "FeedBehind"),
}
