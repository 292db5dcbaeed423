"""Draw a forecast as a web page that needs no network."""

from __future__ import annotations

from datetime import tzinfo
from html import escape

import plotly.graph_objects as go
from plotly.subplots import make_subplots

from gig.v1 import oversight_service_pb2 as pb

# The heat map has a row for this many of the largest areas.
MAX_ROWS = 15
JOBS_COLOUR, COURIERS_COLOUR = "#1f77b4", "#d95f02"


def forecast_page(week: pb.GetForecastResponse, shown: pb.AreaForecast, title: str, time_zone: tzinfo) -> str:
    """Return HTML with the jobs and couriers of ``shown`` by hour, and a heat map of the jobs of the areas."""
    # Hours are numbered, because a local time occurs twice when the clocks go back.
    starts = [start.ToDatetime(time_zone) for start in week.start_times]
    labels = [f"{start:%a %d %b %H:%M}" for start in starts]
    areas = week.areas[:MAX_ROWS]
    figure = make_subplots(
        rows=3,
        shared_xaxes=True,
        vertical_spacing=0.07,
        subplot_titles=("Expected jobs an hour", "Couriers needed", "Expected jobs an hour, by area"),
    )
    for row, values, colour in ((1, list(shown.jobs), JOBS_COLOUR), (2, list(shown.couriers), COURIERS_COLOUR)):
        bars = go.Bar(y=values, customdata=labels, marker_color=colour, name="")
        figure.add_trace(bars.update(hovertemplate="%{customdata}: %{y}"), row=row, col=1)
    heat_map = go.Heatmap(
        z=[list(area.jobs) for area in areas],
        y=[escape(area.area, quote=False) for area in areas],
        customdata=[labels] * len(areas),
        hovertemplate="%{y}, %{customdata}: %{z}",
        name="",
        colorscale="Blues",
        zmin=0,
        colorbar={"len": 0.3, "y": 0.14},
    )
    figure.add_trace(heat_map, row=3, col=1)
    midnights = [hour for hour, start in enumerate(starts) if start.hour == 0]
    days = [f"{starts[hour]:%a %d %b}" for hour in midnights]
    figure.update_xaxes(tickvals=midnights, ticktext=days, showgrid=True)
    figure.update_xaxes(title=f"Days begin at the marks ({time_zone})", row=3)
    figure.update_yaxes(type="category", autorange="reversed", row=3)
    figure.update_layout(title=escape(title, quote=False), template="simple_white", showlegend=False, height=850)
    return str(figure.to_html(include_plotlyjs=True, config={"displaylogo": False}))
