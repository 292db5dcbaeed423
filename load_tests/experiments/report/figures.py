"""Experiment charts, drawn in the colour-blind-safe Okabe-Ito palette."""

from collections.abc import Sequence

import numpy as np
import plotly.graph_objects as go
import polars as pl

from dispatcher.core.money import get_minor_units_per_unit
from geo.units import Floats
from load_tests.experiments.report.measure_rows import format_measure

# Each policy has the same colour in every chart.
COLOURS = ("#0072B2", "#D55E00", "#009E73", "#CC79A7", "#E69F00", "#56B4E9", "#F0E442", "#000000")
PHASES = (
    ("p1_s", "waiting for jobs"),
    ("p2_s", "en route to pickup"),
    ("p2w_s", "waiting at pickup"),
    ("p3_s", "on job"),
)
POINTS = np.linspace(0, 1, 201)


def draw_waits(jobs: pl.DataFrame, labels: Sequence[str]) -> go.Figure:
    """Draw the cumulative distribution of wait times, pooled across seeds."""
    figure = _create_figure("minutes from request to pickup", "share of completed jobs")
    for index, label in enumerate(labels):
        values = jobs.filter((pl.col("policy") == label) & pl.col("wait_s").is_not_null())["wait_s"].to_numpy()
        if values.size:
            figure.add_scatter(x=np.quantile(values, POINTS) / 60, y=POINTS, name=label, line_color=get_colour(index))

    figure.update_yaxes(range=[0, 1.02], tickformat=".0%")
    return figure


def draw_intervals(differences: pl.DataFrame, labels: Sequence[str]) -> go.Figure:
    """Draw each measure's paired difference and its confidence interval, relative to the baseline's mean."""
    figure = _create_figure(f"change from {labels[0]}", "")
    rows = differences.filter(pl.col("baseline_mean") != 0).with_columns(
        pl.col("difference", "low", "high") / pl.col("baseline_mean").abs()
    )

    for index, label in enumerate(labels[1:], start=1):
        own = rows.filter(policy=label)
        figure.add_scatter(
            x=own["difference"].to_list(),
            y=[format_measure(name) for name in own["measure"]],
            error_x={"array": (own["high"] - own["difference"]).to_list()},
            name=label,
            mode="markers",
            orientation="h",
            marker={"color": get_colour(index), "size": 9},
            showlegend=True,
        )

    figure.update_layout(scattermode="group", height=140 + 14 * (rows.height + rows["measure"].n_unique()))
    figure.update_xaxes(tickformat="+~%", zeroline=True, rangemode="tozero")
    figure.update_yaxes(autorange="reversed", automargin=True, showgrid=True)
    return figure


def draw_earnings(couriers: pl.DataFrame, labels: Sequence[str], currency: str) -> go.Figure:
    """Draw the distribution of courier earnings per hour online."""
    figure = _create_figure(f"{currency} earned per hour online", "share of hours online")
    work = {label: select_earnings_and_hours(couriers, label) for label in labels}
    hourly = {label: earned / hours / get_minor_units_per_unit(currency) for label, (earned, hours) in work.items()}
    all_values = np.concatenate([values for values in hourly.values() if values.size] or [np.zeros(1)])
    edges = np.linspace(0, max(float(np.quantile(all_values, 0.995)), 1.0), 41)

    for index, (label, values) in enumerate(hourly.items()):
        if values.size:
            _, hours = work[label]
            shares, _ = np.histogram(np.clip(values, edges[0], edges[-1]), edges, weights=hours / hours.sum())
            figure.add_scatter(
                x=(edges[:-1] + edges[1:]) / 2,
                y=shares,
                name=label,
                line_color=get_colour(index),
                line_shape="hvh",
                fill="tozeroy",
                fillcolor=_get_faint_colour(index),
            )

    figure.update_yaxes(tickformat=".0%")
    return figure


def draw_lorenz(couriers: pl.DataFrame, labels: Sequence[str]) -> go.Figure:
    """Draw the Lorenz curve: cumulative earnings against hours online, lowest-paid couriers first (Lorenz 1905)."""
    figure = _create_figure("share of hours online, lowest-paid couriers first", "share of earnings")
    figure.add_scatter(x=[0, 1], y=[0, 1], name="equal earnings", line={"color": "#999999", "dash": "dot"})

    for index, label in enumerate(labels):
        earned, hours = select_earnings_and_hours(couriers, label)
        if earned.sum() > 0:
            order = np.argsort(earned / hours)
            share = np.concatenate([[0.0], np.cumsum(earned[order]) / earned.sum()])
            time = np.concatenate([[0.0], np.cumsum(hours[order]) / hours.sum()])
            figure.add_scatter(x=POINTS, y=np.interp(POINTS, time, share), name=label, line_color=get_colour(index))

    figure.update_xaxes(tickformat=".0%")
    figure.update_yaxes(tickformat=".0%")
    return figure


def draw_hours(couriers: pl.DataFrame, labels: Sequence[str]) -> go.Figure:
    """Draw how couriers spent their time online."""
    figure = _create_figure("", "share of time online")
    for index, label in enumerate(labels):
        seconds = np.array([couriers.filter(policy=label)[name].sum() for name, _ in PHASES])
        shares = seconds / max(seconds.sum(), 1e-9)
        figure.add_bar(
            x=[text for _, text in PHASES],
            y=shares,
            name=label,
            marker_color=get_colour(index),
            text=[f"{share:.0%}" for share in shares],
        )

    figure.update_yaxes(tickformat=".0%")
    return figure


def draw_decisions(results: pl.DataFrame, labels: Sequence[str]) -> go.Figure:
    """Draw the number of decisions about people by kind, averaged across seeds."""
    figure = _create_figure("decisions", "")
    decision_rows = results.filter(pl.col("measure").str.starts_with("Decisions: "))
    kinds = decision_rows["measure"].unique(maintain_order=True).to_list()

    for index, label in enumerate(labels):
        means = [
            decision_rows.filter((pl.col("policy") == label) & (pl.col("measure") == kind))["value"].mean()
            for kind in kinds
        ]
        names = [format_measure(kind).removeprefix("Decisions: ") for kind in kinds]
        figure.add_bar(y=names, x=means, name=label, orientation="h", marker_color=get_colour(index))

    figure.update_yaxes(autorange="reversed")
    return figure


def draw_pay_changes(earnings: pl.DataFrame, currency: str) -> go.Figure:
    """Draw the change in each courier's pay, keeping the table's row order."""
    figure = _create_figure("couriers, sorted by change in pay", f"change in pay, {currency}")
    changes = earnings["difference_minor"] / get_minor_units_per_unit(currency)
    figure.add_bar(x=earnings["courier_id"], y=changes, marker_color=COLOURS[0])
    figure.update_xaxes(type="category", showticklabels=False, ticks="")
    figure.update_yaxes(zeroline=True)
    return figure


def draw_side_by_side(recorded: Floats, replayed: Floats, text: str) -> go.Figure:
    """Draw the recorded and predicted cumulative distributions. ``text`` is the x-axis label."""
    figure = _create_figure(text, "share of completed jobs")
    middle = np.linspace(0.01, 0.99, 197)
    for index, (label, values) in enumerate((("recorded", recorded), ("predicted", replayed))):
        figure.add_scatter(x=np.quantile(values, middle), y=middle, name=label, line_color=get_colour(index))
    figure.update_yaxes(range=[0, 1.02], tickformat=".0%")
    return figure


def draw_frontier(points: pl.DataFrame, column: str, text: str) -> go.Figure:
    """Plot hourly earnings against ``column``, highlighting Pareto-efficient points. ``text`` is the x-axis label."""
    figure = _create_figure(text, "earnings per hour online")
    for is_efficient, name, colour in ((False, "other settings", "#999999"), (True, "efficient settings", COLOURS[1])):
        group = points.filter(pl.col("efficient") == is_efficient)
        marker = {"color": colour, "size": 8}
        figure.add_scatter(
            x=group[column],
            y=group["hourly"],
            mode="markers",
            name=name,
            marker=marker,
            text=group["label"],
            showlegend=True,
        )
    return figure


def select_earnings_and_hours(couriers: pl.DataFrame, label: str) -> tuple[Floats, Floats]:
    """Return (earnings in minor units, hours online) for the couriers who were online under a policy."""
    policy_rows = couriers.filter(pl.col("policy") == label)
    online_h = sum((policy_rows[name].to_numpy() for name, _ in PHASES), np.zeros(policy_rows.height)) / 3600
    was_online = online_h > 0
    return policy_rows["earned_minor"].to_numpy()[was_online], online_h[was_online]


def _create_figure(x_title: str, y_title: str) -> go.Figure:
    figure = go.Figure(layout={"template": "none"})  # the page applies its own template
    figure.update_layout(
        height=340,
        margin={"l": 60, "r": 20, "t": 60, "b": 50},
        legend={"orientation": "h", "y": 1.02, "yanchor": "bottom"},
        font={"family": "system-ui, sans-serif", "size": 13},
    )
    figure.update_xaxes(title=x_title)
    figure.update_yaxes(title=y_title)
    return figure


def get_colour(index: int) -> str:
    """Return the colour of the policy at this position in the experiment."""
    return COLOURS[index % len(COLOURS)]


def _get_faint_colour(index: int) -> str:
    red, green, blue = bytes.fromhex(get_colour(index).removeprefix("#"))
    return f"rgba({red},{green},{blue},0.18)"
