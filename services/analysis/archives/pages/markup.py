"""Write a document as one HTML file that needs no network and no script."""

from __future__ import annotations

from functools import cache
from pathlib import Path

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from services.analysis.archives.pages.document import Document

TEMPLATES = Path(__file__).with_name("templates")


@cache
def asset(name: str) -> str:
    """Return the style sheet or the script, which pages include."""
    return (TEMPLATES / name).read_text("utf-8-sig")


@cache
def _environment() -> Environment:
    environment = Environment(
        loader=FileSystemLoader(TEMPLATES),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    environment.globals["asset"] = asset
    environment.filters["kind"] = lambda block: type(block).__name__
    return environment


def html_of(document: Document, template: str = "document.html", **values: object) -> str:
    """Return the page. ``template``: a template that extends document.html. ``values``: its variables."""
    return _environment().get_template(template).render(document=document, **values)
