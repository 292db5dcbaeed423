"""Building blocks for dashboards: panels, common queries and event annotations.

A dashboard shows one market at a time, so it never mixes currencies and stays the same size as markets are added.
Queries can use three variables: ``$market``, ``$__range`` (the selected period) and ``$window`` (the sliding window
for time series).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum

from services.metrics.audit_tests import AuditTest

# --- Panels


class PanelKind(Enum):
    NUMBER = "number"
    LINES = "lines"
    STACK = "stack"
    ALERTS = "alerts"


class Unit(Enum):
    """The units of panels, by their ids in Grafana."""

    COUNT = "short"
    INDEX = "none"
    SHARE = "percentunit"
    SECONDS = "s"
    BYTES = "bytes"
    PER_HOUR = "suffix:per hour"
    CALLS_PER_SECOND = "reqps"
    STARS = "suffix:stars"
    MULTIPLIER = "suffix:\N{MULTIPLICATION SIGN}"
    # Queries give whole units of the currency, such as dollars, and the label ``currency``.
    MONEY = "locale"


class Span(Enum):
    """The time that each value of a panel's queries covers, in the words that stand beside its title."""

    NOW = "now"
    MOMENT = "at each moment"
    PERIOD = "chosen period"
    WINDOW = "over $window"
    FIVE_MINUTES = "over 5 min"
    WEEK = "this week"
    RECENT = "full history of recent couriers"
    LOG = "since the start"


# The words for a legend such as "{{cause}}", by label and value. Other labels hold names, which are shown as they are.
LABEL_WORDS: Mapping[str, Mapping[str, str]] = {
    "cause": {
        "waiting_for_work": "waiting for jobs",
        "driving_to_pickup": "en route to pickup",
        "waiting_at_pickup": "waiting at pickup",
        "cancelled": "cancelled jobs",
    },
    "decider": {"rule": "a rule", "solver": "the solver", "human": "a human"},
    "outcome": {
        "accepted": "accepted",
        "declined": "declined",
        "timed_out": "not answered",
        "withdrawn": "withdrawn",
        "taken": "taken by another courier",
    },
    "remaining": {
        "0-2 min": "last 2 min",
        "2-5 min": "2 to 5 min left",
        "5-15 min": "5 to 15 min left",
        "over 15 min": "over 15 min left",
    },
    "source": {
        "router": "the router",
        "table": "a travel time table",
        "straight_line": "a straight line",
        "off_map": "an off-map estimate",
    },
    "stage": {
        "bookings": "planning booked work",
        "nearest": "finding couriers",
        "costs": "computing costs",
        "flow": "assigning jobs",
        "prices": "comparing alternatives",
        "best_choice": "choosing pairs",
        "answer": "building the result",
    },
    "standing": {"watch": "on watch", "under_review": "under review", "restricted": "restricted", "ended": "ended"},
    "stars": {"1": "1 star", "2": "2 stars", "3": "3 stars", "4": "4 stars", "5": "5 stars"},
    "stop": {"pickup": "pickup", "dropoff": "drop-off"},
}


@dataclass(frozen=True, slots=True)
class Limit:
    """The value at which a panel turns red.

    Attributes:
        value: The panel is red at this value or above.
        alert: The name of the alert with the same limit.
        below: Whether the panel is red under the value instead.
    """

    value: float
    alert: str = ""
    below: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Panel:
    """A panel of a dashboard.

    Attributes:
        text: The description beside the title.
        queries: PromQL by legend; a single series needs no legend. A legend is words, or one label: "{{cause}}".
        span: The time that each value of the queries covers.
        present: The catalogue's values that stand in for the queries, by legend: the slug of a measure, and the key of
            its value, or "" if it has only one. They have the measure's own window and unit.
        empty: Why the queries can have no result. The panel then shows this text.
    """

    kind: PanelKind
    title: str
    text: str
    unit: Unit
    queries: Mapping[str, str]
    span: Span = Span.NOW
    present: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    empty: str
    limit: Limit | None = None


@dataclass(frozen=True, slots=True)
class Row:
    """The panels that answer a question: a line of numbers, then a line of the others.

    Attributes:
        measures: The slugs of the measures on this question. The tab lists all their values on request, below the
            panels. Each measure of the catalogue belongs to one row.
        audit_tiles: Shown instead of panels. Web pages fill them from the AuditSummary, so they need no Prometheus.
    """

    question: str
    panels: tuple[Panel, ...]
    measures: tuple[str, ...] = ()
    audit_tiles: tuple[AuditTest, ...] = ()


@dataclass(frozen=True, slots=True)
class Board:
    """A dashboard. ``uid`` is its stable name in links, and the name of its JSON file."""

    uid: str
    title: str
    text: str
    rows: tuple[Row, ...]


# In Panel.present, in place of a slug: the counts that only the desk has (services/web/desk/measures.js).
STATE = "state"

# Why panels are empty.
NOT_SERVED = "No metrics from this market"
NO_PROCESS = "No metrics from any process"
FEW_COURIERS = "Fewer than ten couriers"
NOBODY_ONLINE = "No couriers online in this period"
NO_JOB = "No jobs in this period"
NO_RATING = "No ratings in this period"

# The two times over which queries take sums: the chosen period for numbers, and a sliding window for lines.
PERIOD = "$__range"
WINDOW = "$window"


@dataclass(frozen=True, slots=True)
class _PanelBuilder:
    """Declares panels of one kind."""

    kind: PanelKind

    def __call__(
        self,
        title: str,
        text: str,
        unit: Unit,
        queries: str | Mapping[str, str],
        *,
        present: tuple[str, str] | Mapping[str, tuple[str, str]] | None = None,
        span: Span | None = None,
        empty: str = NOT_SERVED,
        limit: Limit | None = None,
    ) -> Panel:
        """Return a panel. A single series needs no legend, and the span follows from the queries by default."""
        if isinstance(queries, str):
            queries = {"": queries}
        if isinstance(present, tuple):
            present = {"": present}

        return Panel(
            kind=self.kind,
            title=title,
            text=text,
            unit=unit,
            queries=queries,
            span=span or self._find_span(" ".join(queries.values())),
            present=present or {},
            empty=empty,
            limit=limit,
        )

    def _find_span(self, queries: str) -> Span:
        if self.kind is PanelKind.NUMBER:
            return Span.PERIOD if PERIOD in queries else Span.NOW
        return Span.WINDOW if WINDOW in queries else Span.MOMENT


number = _PanelBuilder(PanelKind.NUMBER)
lines = _PanelBuilder(PanelKind.LINES)
stack = _PanelBuilder(PanelKind.STACK)


def build_alerts_panel(title: str, markets: str) -> Panel:
    """Return a list of the firing alerts whose market matches a regular expression, or that have no market."""
    query = f'ALERTS{{alertstate="firing", severity!="none", market=~"{markets}|"}}'
    text = "Each alert links to the runbook, which explains what it means and how to respond."
    return Panel(
        kind=PanelKind.ALERTS,
        title=title,
        text=text,
        unit=Unit.COUNT,
        queries={"": query},
        empty="No alerts are firing",
    )


# --- Queries

# The number of series that a panel shows of a label with many values.
TOP = 5


def select_series(metric: str, selector: str = "") -> str:
    """Return a query for the metric in the selected market."""
    if selector:
        return f'{metric}{{market="$market", {selector}}}'
    return f'{metric}{{market="$market"}}'


def current(metric: str, selector: str = "", by: str = "") -> str:
    """Return a query for a gauge, for each value of the labels ``by``. Its lines continue across a takeover."""
    return f"max by ({by}) ({select_series(metric, selector)})"


def total(metric: str, selector: str = "") -> str:
    """Return a query for the sum of a gauge's series. During a takeover, it counts only one of the two processes."""
    return f"max(sum by (instance) ({select_series(metric, selector)}))"


def growth(metric: str, window: str, selector: str = "", by: str = "") -> str:
    """Return a query for the growth of a total that follows from the log, for each value of the labels ``by``.

    Only divide one such query by another. Prometheus extends each to the edges of the window, by the same factor.
    The rule ``gig:totals`` must list the metric; rules/recording.yml explains why.
    """
    selectors = f'metric="{metric}", {selector}' if selector else f'metric="{metric}"'
    return f"sum by ({by}) (delta({select_series('gig:totals', selectors)}[{window}]))"


def share(metric: str, window: str, part: str, whole: str = "", by: str = "") -> str:
    """Return a query for the growth of the series that match ``part``, as a share of those that match ``whole``."""
    return f"{growth(metric, window, part, by)} / {growth(metric, window, whole, by)}"


def mean(histogram: str, window: str, by: str = "") -> str:
    """Return a query for the mean of the values that a histogram of the catalogue has counted."""
    return f"{growth(f'{histogram}_sum', window, by=by)} / {growth(f'{histogram}_count', window, by=by)}"


def share_within(histogram: str, edge: int) -> str:
    """Return a query for the share of the period's values up to the edge of a bucket, written as 600 or 600.0."""
    return share(f"{histogram}_bucket", PERIOD, f'le=~"{edge}([.]0)?"', 'le="+Inf"')


def per_hour(metric: str, selector: str = "", by: str = "") -> str:
    """Return a query for the growth of a total in an hour of the market's clock.

    It divides by the growth of the log's age, which is the market time that Prometheus has observed. So the rate is
    also right if Prometheus has just started, or if the clock of a demonstration runs fast.
    """
    return f"3600 * {growth(metric, WINDOW, selector, by)} / scalar({growth('gig_log_age_seconds', WINDOW)})"


def per_second(metric: str, selector: str = "", by: str = "") -> str:
    """Return a query for the rate of a counter that begins at 0 in each process."""
    return f"sum by ({by}) (rate({select_series(metric, selector)}[{WINDOW}]))"


def quantile(rank: float, metric: str, by: str = "") -> str:
    """Return a query for a quantile of a latency of the server. It is an estimate from the buckets."""
    labels = f"{by}, le" if by else "le"
    return f"histogram_quantile({rank}, {per_second(f'{metric}_bucket', by=labels)})"


def to_major_units(minor_units: str, window: str = "5m") -> str:
    """Convert a query from minor units to units of the market's currency, and give it the label ``currency``."""
    factor = f"max by (currency) (last_over_time({select_series('gig_currency_minor_units')}[{window}]))"
    return f"round({minor_units}) / on () group_left (currency) {factor}"


def select_top_series(metric: str) -> str:
    """Return a query for the TOP series with the highest peaks in the dashboard's time range.

    A plain topk would select different series at each point in time.
    """
    return f"{metric} and topk({TOP}, max_over_time({metric}[$__range] @ end()))"


# --- Events that every dashboard marks on its time axis

# Seconds between two values of the queries.
STEP_S = 60
# How far each value looks back. It exceeds STEP_S, so that no change falls between two windows. Grafana merges the
# adjacent marks that result.
LOOK_BACK_S = 120


@dataclass(frozen=True, slots=True)
class MarkedEvent:
    """An event that dashboards mark on their time axis.

    Attributes:
        expr: A query that has a value when the event has happened within LOOK_BACK_S.
        title: A template with labels.
    """

    name: str
    expr: str
    title: str
    colour: str


_POLICIES = f"{select_series('gig_policy_version')}[{LOOK_BACK_S}s]"

EVENTS = (
    MarkedEvent(
        name="Policy changes",
        expr=f"max by (market) (max_over_time({_POLICIES})) > min by (market) (min_over_time({_POLICIES}))",
        title="{{market}}: the policy changed",
        colour="blue",
    ),
    MarkedEvent(
        name="Restarts",
        expr=f'changes(process_start_time_seconds{{job="gig-dispatch"}}[{LOOK_BACK_S}s]) > 0',
        title="{{role}} {{process}} {{instance}} has restarted",
        colour="orange",
    ),
    MarkedEvent(
        name="Failovers",
        expr=f"changes(max by (market) ({select_series('gig_market_epoch')})[{LOOK_BACK_S}s:5s]) > 0",
        title="{{market}}: another process took over the market",
        colour="purple",
    ),
)
