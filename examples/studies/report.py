"""Build tables and figures from study results. Rows have seed, setting and case columns, plus one per result."""

import textwrap
from collections.abc import Sequence
from pathlib import Path

import matplotlib as mpl
import polars as pl
from matplotlib.figure import Figure
from scipy.special import stdtrit

Row = dict[str, str | float]
# Colours of Okabe and Ito, which people with colour blindness can distinguish.
COLOURS = ("#999999", "#0072B2", "#E69F00")


def format_tables(rows: pl.DataFrame) -> str:
    """Return a Markdown table for each setting: means over seeds, and paired differences from the first case."""
    lines = []
    for (setting,), part in rows.group_by("setting", maintain_order=True):
        baseline, *others = part.partition_by("case")
        headings = [setting, baseline["case"][0]]
        for other in others:
            headings += [other["case"][0], "difference"]

        table = [headings, ["---", *["---:"] * (len(headings) - 1)]]
        for result in rows.drop("seed", "setting", "case").columns:
            decimals = 2 if (rows[result].abs() < 10).all() else 1
            cells = [result, f"{baseline[result].to_numpy().mean():z.{decimals}f}"]
            for other in others:
                cells.append(f"{other[result].to_numpy().mean():z.{decimals}f}")
                cells.append(_format_difference(other[result] - baseline[result], decimals))
            table.append(cells)

        lines += [*(f"| {' | '.join(cells)} |" for cells in table), ""]
    return "\n".join(lines)


def _format_difference(differences: pl.Series, decimals: int) -> str:
    """Return the mean, and half the width of its 95 % confidence interval by Student's t."""
    values = differences.to_numpy()
    half_width = stdtrit(values.size - 1, 0.975) * values.std(ddof=1) / values.size**0.5
    return f"{values.mean():+z.{decimals}f} ± {half_width:.{decimals}f}"


def draw_figure(rows: pl.DataFrame, panels: Sequence[str], path: Path) -> None:
    """Write a figure with a panel for each of these results. A bar is a mean, and a dot is a seed."""
    settings = rows["setting"].unique(maintain_order=True).to_list()
    cases = rows["case"].unique(maintain_order=True).to_list()
    width = 0.8 / len(cases)

    figure = Figure((9, 3.2), layout="constrained")
    for axes, result in zip(figure.subplots(ncols=len(panels), squeeze=False)[0], panels, strict=True):
        for (setting, case), part in rows.group_by("setting", "case", maintain_order=True):
            number = cases.index(case)
            x = settings.index(setting) - 0.4 + (number + 0.5) * width
            values = part[result].to_numpy()
            axes.bar(x, values.mean(), width, color=COLOURS[number])
            axes.plot([x] * len(values), values, "k.", markersize=4, clip_on=False)

        axes.set_title(result, fontsize=10)
        axes.set_xticks(range(len(settings)), [textwrap.fill(setting, 33 // len(settings)) for setting in settings])
        axes.spines[["top", "right"]].set_visible(False)

    bars = figure.axes[0].patches[: len(cases)]
    figure.legend(bars, cases, loc="outside lower center", ncols=len(cases), frameon=False)
    with mpl.rc_context({"svg.fonttype": "none", "svg.hashsalt": "study"}):
        figure.savefig(path, metadata={"Date": None})
