"""Building blocks for dashboards: panels, common queries and event annotations.

A dashboard shows one market of one installation at a time, so it never mixes currencies and stays the same size as
markets are added. Queries can use four variables: ``$installation`` (the pattern in ``gig_installation_info``),
``$market``, ``$__range`` (the selected period) and ``$window`` (the sliding window for time series).
"""

import re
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
    # A sentence on the web page, which fills it from the market's overview, and a number in Grafana.
    PRICE_CHANGE = "price_change"


class Unit(Enum):
    """Panel units. The values are Grafana unit IDs."""

    COUNT = "short"
    INDEX = "none"
    SHARE = "percentunit"
    SECONDS = "s"
    BYTES = "bytes"
    PER_HOUR = "suffix:per hour"
    CALLS_PER_SECOND = "reqps"
    STARS = "suffix:stars"
    MULTIPLIER = "suffix:\N{MULTIPLICATION SIGN}"
    # Queries return major currency units per hour, such as dollars, with a ``currency`` label.
    MONEY = "locale"


class Span(Enum):
    """The time span that each of a panel's values covers. The enum value is shown next to the panel's title."""

    NOW = "now"
    MOMENT = "over time"
    PERIOD = "selected period"
    WINDOW = "over $window"
    FIVE_MINUTES = "over 5 min"
    WEEK = "this week"
    RECENT = "all time, recently active couriers"
    LOG = "all time"
    PRICES = "since the recent price changes"


LEGEND_LABEL = re.compile(r"\{\{(\w+)\}\}")
# Display text for legends such as "{{cause}}", by label and value. Other labels contain names, which are shown as is.
LABEL_WORDS: Mapping[str, Mapping[str, str]] = {
    "cause": {
        "waiting_for_work": "waiting for jobs",
        "driving_to_pickup": "en route to pickup",
        "waiting_at_pickup": "waiting at pickup",
        "cancelled": "cancelled jobs",
    },
    "decider": {"rule": "a rule", "solver": "the algorithm", "human": "a person"},
    "hours": {
        "new": "newcomers",
        "0-15": "under 15 h",
        "15-30": "15 to 30 h",
        "30+": "30 h or more",
        "new and 0-15": "newcomers and under 15 h",
        "new and 0-15 and 15-30": "newcomers and under 30 h",
        "new and 0-15 and 15-30 and 30+": "all couriers",
        "0-15 and 15-30": "under 30 h",
        "0-15 and 15-30 and 30+": "all but newcomers",
        "15-30 and 30+": "15 h or more",
    },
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
    "waits_for": {
        "offered": "offered to a courier",
        "planned": "a courier is lined up",
        "other_jobs_first": "couriers took other jobs",
        "no_free_courier": "no courier is free",
        "next_round": "not matched yet",
        "position": "phones not responding",
        "vehicle": "wrong vehicle type",
        "zone": "vehicle not allowed in zone",
        "capacity": "not enough room",
        "skills": "missing skill",
        "queue": "not next in zone queue",
        "reach": "couriers too far away",
        "blocked": "couriers blocked",
        "declined": "declined or missed",
        "destination": "couriers heading elsewhere",
        "shift_end": "shifts ending",
        "reserved": "couriers reserved",
        "promise": "would break a promised time",
        "pickup_limit": "couriers kept for closer rides",
        "nearest": "not among the closest couriers",
        "truncated": "matching ran out of time",
    },
    "source": {
        "router": "routing service",
        "table": "travel time table",
        "straight_line": "straight line",
        "off_map": "off-map estimate",
    },
    "stage": {
        "bookings": "planning bookings",
        "nearest": "finding couriers",
        "costs": "computing costs",
        "flow": "assigning jobs",
        "prices": "comparing alternatives",
        "best_choice": "choosing pairs",
        "answer": "building the result",
    },
    "standing": {"watch": "on watch", "under_review": "under review", "restricted": "restricted", "ended": "closed"},
    "stars": {"1": "1 star", "2": "2 stars", "3": "3 stars", "4": "4 stars", "5": "5 stars"},
    "stop": {"pickup": "pickup", "dropoff": "drop-off"},
}


@dataclass(frozen=True, slots=True)
class Limit:
    """The threshold at which a panel turns red.

    Attributes:
        value: The panel is red at or above this value.
        alert: The name of the alert that uses the same threshold.
        below: Whether the panel is red below the value instead.
    """

    value: float
    alert: str = ""
    below: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Panel:
    """A dashboard panel.

    Attributes:
        text: The description shown next to the title.
        queries: PromQL queries by legend, which is plain text, one label ("{{cause}}"), or empty for a single series.
        span: The time span that each value covers.
        covers_period: Whether that is the selected period, which the web page shows as a duration instead.
        present: The catalogue measures that can stand in for the queries, by legend. Each is a measure slug and a value
            key ("" if the measure has only one value). These values use the measure's own window and unit.
        empty: The message shown when the queries return no data, explaining why.
        needs_ten: Whether the value is withheld while it would describe fewer than ten couriers.
    """

    kind: PanelKind
    title: str
    text: str
    unit: Unit
    queries: Mapping[str, str]
    span: Span = Span.NOW
    covers_period: bool = False
    present: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    empty: str
    needs_ten: bool = False
    limit: Limit | None = None


@dataclass(frozen=True, slots=True)
class Row:
    """A group of panels that answer one question, laid out as a row of numbers followed by the other panels.

    Attributes:
        measures: The slugs of the related measures. The Dashboards tab can list all their values below the panels.
            Every measure in the catalogue belongs to exactly one row.
        audit_tiles: Tiles shown instead of panels. The web UI fills them from the AuditSummary, without Prometheus.
    """

    question: str
    panels: tuple[Panel, ...]
    measures: tuple[str, ...] = ()
    audit_tiles: tuple[AuditTest, ...] = ()


@dataclass(frozen=True, slots=True)
class Board:
    """A dashboard. ``uid`` is the stable ID used in links and as the name of its JSON file."""

    uid: str
    title: str
    text: str
    rows: tuple[Row, ...]


# A pseudo-slug in Panel.present for counts that only the desk has (office/web/desk/measures.js).
STATE = "state"

# Messages for empty panels.
NOT_SERVED = "No data for this market"
NO_PROCESS = "No processes are reporting metrics"
FEW_COURIERS = "Fewer than ten couriers"
NOBODY_ONLINE = "No couriers online in this period"
NO_JOB = "No jobs in this period"
NO_PRICE_CHANGE = "No price changes in the last seven days"
NO_RATING = "No ratings in this period"

# The two aggregation ranges: the selected period for numbers, and a sliding window for time series.
PERIOD = "$__range"
WINDOW = "$window"


@dataclass(frozen=True, slots=True)
class _PanelBuilder:
    """A factory for one kind of panel."""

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
        """Build a panel. A single query does not need a legend, and the span is inferred if omitted."""
        if isinstance(queries, str):
            queries = {"": queries}
        if isinstance(present, tuple):
            present = {"": present}

        span = span or self._find_span(" ".join(queries.values()))
        return Panel(
            kind=self.kind,
            title=title,
            text=text,
            unit=unit,
            queries=queries,
            span=span,
            covers_period=span is Span.PERIOD,
            present=present or {},
            empty=empty,
            needs_ten=FEW_COURIERS in empty,
            limit=limit,
        )

    def _find_span(self, queries: str) -> Span:
        if self.kind is PanelKind.NUMBER:
            return Span.PERIOD if PERIOD in queries else Span.NOW
        return Span.WINDOW if WINDOW in queries else Span.MOMENT


number = _PanelBuilder(PanelKind.NUMBER)
lines = _PanelBuilder(PanelKind.LINES)
stack = _PanelBuilder(PanelKind.STACK)
price_change = _PanelBuilder(PanelKind.PRICE_CHANGE)


def build_alerts_panel(title: str, markets: str) -> Panel:
    """Build a panel that lists firing alerts whose market matches the regex ``markets``, or that have no market."""
    query = f'ALERTS{{alertstate="firing", severity!="none", {OURS_OR_UNKNOWN}, market=~"{markets}|"}}'
    # This needs no action, and so is no alert, but it explains why other panels are empty.
    rebuilding = select_installation("gig_measures_rebuilding", f'market=~"{markets}"')
    query += f' or label_replace({rebuilding} == 1, "alertname", "MeasuresRebuilding", "", "")'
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

# How many series a panel shows for a high-cardinality label.
TOP = 5
# Keeps the series of gig-dispatch processes, whatever their scrape job is called.
OF_OUR_PROCESSES = 'and on (job, instance) gig_build_info{installation=~"$installation"}'
# A process that has never responded has no installation label, and neither have the alerts about it.
OURS_OR_UNKNOWN = 'installation=~"$installation|"'


def select_installation(metric: str, selector: str = "") -> str:
    """Return a query for the metric in the selected installation, across its markets."""
    if selector:
        return f'{metric}{{installation=~"$installation", {selector}}}'
    return f'{metric}{{installation=~"$installation"}}'


def select_series(metric: str, selector: str = "") -> str:
    """Return a query for the metric in the selected market."""
    return select_installation(metric, f'market="$market", {selector}' if selector else 'market="$market"')


def deduplicate(query: str) -> str:
    """Return a query that has each process's series once, even if several scrape jobs read it. Use it before a sum."""
    return f"max without (job, role, process) ({query})"


def current(metric: str, selector: str = "", by: str = "") -> str:
    """Return a query for a gauge, grouped by the labels in ``by``. The series stay continuous across a failover."""
    return f"max by ({by}) ({select_series(metric, selector)})"


def total(metric: str, selector: str = "") -> str:
    """Return a query for the sum of a gauge's series, without double-counting the two processes during a failover."""
    return f"max(sum by (installation, instance) ({deduplicate(select_series(metric, selector))}))"


def growth(metric: str, window: str, selector: str = "", by: str = "") -> str:
    """Return a query for the increase in a total derived from the event log, grouped by the labels in ``by``.

    Use these queries only in ratios: Prometheus extrapolates each to the window's edges, and the factor cancels out.
    The ``gig:totals`` recording rule must list the metric; rules/recording.yml explains why.
    """
    selectors = f'metric="{metric}", {selector}' if selector else f'metric="{metric}"'
    return f"sum by ({by}) (delta({select_series('gig:totals', selectors)}[{window}]))"


def share(metric: str, window: str, part: str, whole: str = "", by: str = "") -> str:
    """Return a query for the increase in the series matching ``part``, as a share of those matching ``whole``."""
    return f"{growth(metric, window, part, by)} / {growth(metric, window, whole, by)}"


def mean(histogram: str, window: str, by: str = "") -> str:
    """Return a query for the mean observation of a histogram in the measure catalogue."""
    return f"{growth(f'{histogram}_sum', window, by=by)} / {growth(f'{histogram}_count', window, by=by)}"


def share_within(histogram: str, edge: int) -> str:
    """Return a query for the share of the period's observations up to a bucket boundary (``le`` 600 or 600.0)."""
    return share(f"{histogram}_bucket", PERIOD, f'le=~"{edge}([.]0)?"', 'le="+Inf"')


def per_hour(metric: str, selector: str = "", by: str = "") -> str:
    """Return a query for a total's increase per hour of market time.

    The divisor is the increase in the log's age, which is the market time that Prometheus has observed. The rate is
    therefore correct even if Prometheus has just started, or if a demo's clock is running fast.
    """
    return f"3600 * {growth(metric, WINDOW, selector, by)} / scalar({growth('gig_log_age_seconds', WINDOW)})"


def per_second(metric: str, selector: str = "", by: str = "", window: str = WINDOW) -> str:
    """Return a query for the per-second rate of a counter that starts at 0 in each process."""
    return sum_rates(select_series(metric, selector), window, by)


def sum_rates(series: str, window: str, by: str = "") -> str:
    """Return a query for the per-second rate of some counter series, summed over processes."""
    return f"sum by ({by}) ({deduplicate(f'rate({series}[{window}])')})"


def quantile(rank: float, metric: str, by: str = "") -> str:
    """Return a query for a server latency quantile, estimated from histogram buckets."""
    labels = f"{by}, le" if by else "le"
    return f"histogram_quantile({rank}, {per_second(f'{metric}_bucket', by=labels)})"


def to_major_units(minor_units: str, window: str = "5m") -> str:
    """Convert a query from minor to major units of the market's currency, and add a ``currency`` label."""
    factor = f"max by (currency) (last_over_time({select_series('gig_currency_minor_units')}[{window}]))"
    return f"round({minor_units}) / on () group_left (currency) {factor}"


def select_top_series(series: str) -> str:
    """Return a query for the TOP series with the highest peaks in the dashboard's time range.

    A plain topk would select different series at each point in time.
    """
    return f"{series} and topk({TOP}, max_over_time({series}[$__range] @ end()))"


# --- Events that every dashboard marks on its time axis

# The step for annotation queries, in seconds.
STEP_S = 60
# The look-back window for each step. It exceeds STEP_S so that no change falls between two windows. Grafana merges the
# resulting adjacent annotations.
LOOK_BACK_S = 120


@dataclass(frozen=True, slots=True)
class MarkedEvent:
    """An event that dashboards show as an annotation on their time axis.

    Attributes:
        expr: A query that returns a value if the event occurred within the last LOOK_BACK_S.
        title: The title template, which can reference labels.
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
        expr=f"changes(process_start_time_seconds[{LOOK_BACK_S}s]) > 0 {OF_OUR_PROCESSES}",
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
