"""Draw the charts of a study side by side, as SVG."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from reportlab.graphics import renderSVG
from reportlab.graphics.charts.legends import Legend
from reportlab.graphics.charts.lineplots import LinePlot
from reportlab.graphics.shapes import Drawing, Rect, String
from reportlab.lib.colors import HexColor, white

from load_tests.studies.estimates import half_width
from load_tests.studies.study import Chart

# Colours of Okabe and Ito, which people with colour blindness can distinguish.
COLOURS = (HexColor("#0072B2"), HexColor("#D55E00"), HexColor("#000000"))
FONT, FONT_SIZE = "Helvetica", 11
# The size of one chart with its labels, and the space on its left, in pixels.
WIDTH, HEIGHT, MARGIN = 360, 290, 50


def svg_of(charts: Sequence[Chart]) -> str:
    """Return an SVG document. Vertical bars are confidence intervals."""
    drawing = Drawing(WIDTH * len(charts), HEIGHT)
    drawing.add(Rect(0, 0, drawing.width, HEIGHT, fillColor=white, strokeColor=None))
    for number, chart in enumerate(charts):
        left = number * WIDTH + MARGIN
        drawing.add(String(left - 30, HEIGHT - 20, chart.y_label, fontName=FONT, fontSize=FONT_SIZE))
        drawing.add(String(left + 145, 35, chart.x_label, fontName=FONT, fontSize=FONT_SIZE, textAnchor="middle"))
        plot = _plot(chart)
        plot.x, plot.y, plot.width, plot.height = left, 70, WIDTH - MARGIN - 20, HEIGHT - 105
        if plot.data:
            drawing.add(plot)
    legend = Legend()
    legend.x, legend.y, legend.columnMaximum, legend.alignment = MARGIN, 20, 1, "right"
    legend.fontName, legend.fontSize, legend.strokeColor = FONT, FONT_SIZE, None
    legend.colorNamePairs = [(COLOURS[number], series.label) for number, series in enumerate(charts[0].series)]
    drawing.add(legend)
    return str(renderSVG.drawToString(drawing))


def _plot(chart: Chart) -> LinePlot:
    plot, lines = LinePlot(), []
    for colour, series in zip(COLOURS, chart.series, strict=False):
        known = [
            (x, samples) for x, samples in zip(series.x, series.samples, strict=True) if np.isfinite(samples).all()
        ]
        points = [(x, float(samples.mean()), half_width(samples)) for x, samples in known]
        if points:
            lines.append((colour, [(x, y) for x, y, _ in points]))
        lines += [(colour, [(x, y - half), (x, y + half)]) for x, y, half in points if half]
    plot.data = [line for _, line in lines]
    for number, (colour, _) in enumerate(lines):
        plot.lines[number].strokeColor, plot.lines[number].strokeWidth = colour, 1.5
    for axis in (plot.xValueAxis, plot.yValueAxis):
        axis.labels.fontName, axis.labels.fontSize, axis.labelTextFormat = FONT, FONT_SIZE, "%g"
        axis.rangeRound = "both"
    return plot
