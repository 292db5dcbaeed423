"""Render a self-contained HTML report with key facts, charts and tables."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from importlib import resources
from pathlib import Path

import jinja2
import plotly.graph_objects as go
import plotly.io
from markupsafe import Markup
from plotly.offline import get_plotlyjs


@dataclass(frozen=True, slots=True)
class CaptionedChart:
    """A chart with its title and caption."""

    title: str
    caption: str
    figure: go.Figure

    @property
    def html(self) -> str:
        """The chart as an HTML element. The page must include plotly.js."""
        options = {"displayModeBar": False, "responsive": True}
        # Add the template to the dict, because Plotly takes about 0.1 s to validate one that is set on a figure.
        figure = self.figure.to_dict()
        figure["layout"]["template"] = plotly.io.templates["simple_white"].to_plotly_json()
        return str(plotly.io.to_html(figure, include_plotlyjs=False, full_html=False, config=options, validate=False))


@dataclass(frozen=True, slots=True)
class Row:
    """A table row.

    Attributes:
        cells: The text of each cell. Empty for a heading row.
        family: The measure family that a heading row introduces.
        clear: Whether to highlight the row, for example because its confidence interval excludes zero.
    """

    cells: tuple[str, ...] = ()
    family: str = ""
    clear: bool = False


@dataclass(frozen=True, slots=True)
class Section:
    """A table with its title and an introduction.

    ``is_text`` left-aligns the cells, and ``is_collapsed`` hides the table until the reader expands it.
    """

    title: str
    text: str
    columns: tuple[str, ...]
    rows: Sequence[Row] = field(default_factory=list)
    is_text: bool = False
    is_collapsed: bool = False


@dataclass(frozen=True, slots=True)
class Page:
    """The contents of an HTML report.

    Attributes:
        lead: A one-sentence introduction, shown below the title.
        facts: The key facts, as (name, value) pairs.
        caveats: Warnings shown above the charts and repeated above the tables.
        headlines: Tables shown at the top of the report. If there are any, the facts move below the charts.
    """

    title: str
    lead: str
    facts: Sequence[tuple[str, str]]
    charts: Sequence[CaptionedChart]
    sections: Sequence[Section]
    is_simulated: bool = True
    caveats: Sequence[str] = ()
    headlines: Sequence[Section] = ()


def write_page(page: Page, out: Path) -> None:
    """Write the page as a single HTML file with inline scripts and styles."""
    template = resources.files("services.analysis").joinpath("page.html.j2").read_text("utf-8-sig")
    environment = jinja2.Environment(autoescape=True, undefined=jinja2.StrictUndefined)

    text = environment.from_string(template).render(
        title=page.title,
        lead=page.lead,
        is_simulated=page.is_simulated,
        facts=page.facts,
        caveats=page.caveats,
        figures=[{"title": chart.title, "caption": chart.caption, "html": Markup(chart.html)} for chart in page.charts],
        headlines=page.headlines,
        sections=page.sections,
        plotly_js=Markup(get_plotlyjs()),
    )
    out.write_text(text, "utf-8")
