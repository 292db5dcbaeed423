"""Build and lay out Grafana panels."""

from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from string import ascii_uppercase

from grafana_foundation_sdk.builders import common, dashboard, prometheus, stat, table, timeseries
from grafana_foundation_sdk.models.common import (
    BigValueGraphMode,
    BigValueTextMode,
    GraphDrawStyle,
    GraphThresholdsStyleMode,
    LegendDisplayMode,
    LegendPlacement,
    StackingMode,
    VizOrientation,
)
from grafana_foundation_sdk.models.dashboard import (
    DashboardSpecialValueMapOptions,
    DataSourceRef,
    DataTransformerConfig,
    DynamicConfigValue,
    SpecialValueMap,
    SpecialValueMatch,
    Threshold,
    ThresholdsMode,
    ValueMap,
    ValueMappingResult,
)
from grafana_foundation_sdk.models.prometheus import PromQueryFormat

from dispatcher.core.money import DIGITS
from gig.v1 import pb
from services.metrics.audit_tests import AuditTest
from services.metrics.boards.parts import (
    LABEL_WORDS,
    Limit,
    Panel,
    PanelKind,
    Row,
    Unit,
    current,
    number,
    select_series,
)

SOURCE = DataSourceRef(type_val="prometheus", uid="${source}")
GOOD = "green"
BAD = "red"
NEUTRAL = "text"
# In Grafana grid units. Two rows with their headings are 22 units high, which fills one screen.
GRID_WIDTH = 24
NUMBER_HEIGHT = 4
CHART_HEIGHT = 6
NUMBER_KINDS = (PanelKind.NUMBER, PanelKind.PRICE_CHANGE)
# The columns of the alert table, in order, keyed by label.
ALERT_COLUMNS = {"alertname": "Alert", "severity": "Severity", "market": "Market", "process": "Process"}
VERDICTS = {
    str(pb.AUDIT_VERDICT_FOUND): ValueMappingResult("Found", BAD),
    str(pb.AUDIT_VERDICT_NOT_FOUND): ValueMappingResult("Not found", NEUTRAL),
    str(pb.AUDIT_VERDICT_TOO_LITTLE_DATA): ValueMappingResult("Not enough data", NEUTRAL),
}
AUDIT_AGE = number(
    "Audit age",
    "Time since the last audit, which covers seven days of offers. It shows differences, not their causes.",
    Unit.SECONDS,
    current("gig_audit_age_seconds"),
    empty="No audit results yet. An operator can run `gig audit` to generate them.",
)
AUDIT_RATE_CARDS = number(
    "Offers on a rate card",
    "The share of audited offers whose pay follows a fixed formula, so that couriers can predict it.",
    Unit.SHARE,
    current("gig_audit_rate_card_ratio"),
    empty="No audit with enough offers yet. An operator can run `gig audit`.",
)

AnyPanel = stat.Panel | timeseries.Panel | table.Panel


def build_panels(row: Row) -> Iterator[AnyPanel]:
    """Yield the builders for a row's panels, with the number panels on one line and the others on the next."""
    numbers = [panel for panel in row.panels if panel.kind in NUMBER_KINDS]
    others = [panel for panel in row.panels if panel.kind not in NUMBER_KINDS]

    if row.audit_tiles:
        tiles_per_line = Counter(tile.unit for tile in row.audit_tiles)
        yield from (_build_audit_tile(tile).span(GRID_WIDTH // tiles_per_line[tile.unit]) for tile in row.audit_tiles)
        numbers += [AUDIT_RATE_CARDS, AUDIT_AGE]

    for line, height in ((numbers, NUMBER_HEIGHT), (others, CHART_HEIGHT)):
        for index, panel in enumerate(line):
            width = GRID_WIDTH * (index + 1) // len(line) - GRID_WIDTH * index // len(line)
            title = f"{panel.title} ({panel.span.value})"
            builder = BUILDERS[panel.kind](panel).title(title).description(panel.text).no_value(panel.empty)
            yield builder.datasource(SOURCE).height(height).span(width)


def _build_number(panel: Panel) -> stat.Panel:
    """Build a stat panel that shows the current value. It is coloured only if it has both a limit and a value."""
    empty_mapping = DashboardSpecialValueMapOptions(SpecialValueMatch.NULL, ValueMappingResult(panel.empty, NEUTRAL))
    has_legend = panel.unit is Unit.MONEY

    builder = (
        stat.Panel()
        .reduce_options(common.ReduceDataOptions().calcs(["last"]))
        .graph_mode(BigValueGraphMode.NONE)
        .text_mode(BigValueTextMode.VALUE_AND_NAME if has_legend else BigValueTextMode.VALUE)
        .mappings([SpecialValueMap(empty_mapping)])
        .targets([target.instant() for target in _build_targets(panel)])
    )
    return _apply_scale(builder, panel)


def _build_audit_tile(tile: AuditTest) -> stat.Panel:
    """Build a tile with a test's verdict, effect and interval, or an upper bound if no effect was found."""
    verdict = current("gig_audit_verdict", f'test="{tile.name}"')
    not_found = f"{verdict} == {pb.AUDIT_VERDICT_NOT_FOUND}"
    estimate, low, high = (
        current("gig_audit_effect", f'test="{tile.name}", bound="{bound}"') for bound in ("estimate", "low", "high")
    )
    bounds = select_series("gig_audit_effect", f'test="{tile.name}"')
    queries = {
        "verdict": verdict,
        "effect": f"{estimate} unless {not_found}",
        "interval from": f"{low} unless {not_found}",
        "to": f"{high} unless {not_found}",
        "at most": f"max(abs({bounds})) and {not_found}",
    }
    panel = number(tile.title, f"Effect: {tile.meaning}.", Unit.INDEX, queries, empty="Not audited yet")

    return (
        _build_number(panel)
        .title(f"{panel.title} (last audit)")
        .description(panel.text)
        .no_value(panel.empty)
        .datasource(SOURCE)
        .height(CHART_HEIGHT)
        .unit(f"suffix:{tile.unit}")
        .decimals(1)
        .text_mode(BigValueTextMode.VALUE_AND_NAME)
        .orientation(VizOrientation.HORIZONTAL)
        .override_by_name("verdict", [DynamicConfigValue("mappings", [ValueMap(VERDICTS)])])
    )


def _build_chart(panel: Panel) -> timeseries.Panel:
    legend = common.VizLegendOptions().display_mode(LegendDisplayMode.LIST).placement(LegendPlacement.BOTTOM)
    builder = (
        timeseries.Panel()
        .draw_style(GraphDrawStyle.LINE)
        .line_width(1)
        .legend(legend.show_legend(any(panel.queries)))
        .targets(list(_build_targets(panel)))
    )

    for legend_format in panel.queries:
        for value, words in LABEL_WORDS.get(legend_format.strip("{}"), {}).items():
            builder.override_by_name(value, [DynamicConfigValue("displayName", words)])

    if panel.unit not in (Unit.STARS, Unit.MULTIPLIER):
        builder.axis_soft_min(0)
    if panel.kind is PanelKind.STACK:
        builder.stacking(common.StackingConfig().mode(StackingMode.NORMAL)).fill_opacity(30)
    if panel.limit is not None:
        builder.thresholds_style(common.GraphThresholdsStyleConfig().mode(GraphThresholdsStyleMode.DASHED))
    return _apply_scale(builder, panel)


def _build_targets(panel: Panel) -> Iterator[prometheus.Dataquery]:
    """Yield a panel's queries, filtering out NaN and infinity so that a division by zero shows the empty message."""
    for ref_id, (legend, expr) in zip(ascii_uppercase, panel.queries.items(), strict=False):
        # Grafana cannot take a unit from a label, so show the currency in the legend.
        name = ("{{currency}} " + legend).strip() if panel.unit is Unit.MONEY else legend
        yield prometheus.Dataquery().expr(f"({expr}) > -Inf < +Inf").ref_id(ref_id).legend_format(name or panel.title)


def _apply_scale[ScaledPanel: (stat.Panel, timeseries.Panel)](builder: ScaledPanel, panel: Panel) -> ScaledPanel:
    builder.unit(panel.unit.value).thresholds(_build_thresholds(panel.limit))
    if panel.unit is Unit.MONEY:
        builder.decimals(max(DIGITS.values()))  # an upper bound: the query rounds to the currency's minor unit
    return builder


def _build_thresholds(limit: Limit | None) -> dashboard.ThresholdsConfig:
    """Build a panel's colour thresholds. The first step has no value, and applies below all the others."""
    if limit is None:
        steps = [Threshold(None, NEUTRAL)]
    elif limit.below:
        steps = [Threshold(None, BAD), Threshold(limit.value, GOOD)]
    else:
        steps = [Threshold(None, GOOD), Threshold(limit.value, BAD)]

    return dashboard.ThresholdsConfig().mode(ThresholdsMode.ABSOLUTE).steps(steps)


def _build_alert_table(panel: Panel) -> table.Panel:
    """Build a table of firing alerts, each linked to its section of the runbook."""
    (expr,) = panel.queries.values()
    target = prometheus.Dataquery().expr(expr).ref_id("A").instant().format(PromQueryFormat.TABLE)

    options = {"include": {"names": list(ALERT_COLUMNS)}}
    order = {name: index for index, name in enumerate(ALERT_COLUMNS)}
    link = {"title": "Open the runbook", "url": "${page}/runbook#${__data.fields.Alert}", "targetBlank": True}

    return (
        table.Panel()
        .show_header(True)
        .with_target(target)
        .with_transformation(DataTransformerConfig("filterFieldsByName", options=options))
        .with_transformation(
            DataTransformerConfig("organize", options={"indexByName": order, "renameByName": ALERT_COLUMNS})
        )
        .override_by_name("Alert", [DynamicConfigValue("links", [link])])
    )


BUILDERS: Mapping[PanelKind, Callable[[Panel], AnyPanel]] = {
    PanelKind.NUMBER: _build_number,
    PanelKind.PRICE_CHANGE: _build_number,
    PanelKind.LINES: _build_chart,
    PanelKind.STACK: _build_chart,
    PanelKind.ALERTS: _build_alert_table,
}
