"""The check of the documentation finds broken links and missing source files."""

from pathlib import Path

import pytest

from docs.site.links import find_broken_links


@pytest.fixture
def site(tmp_path: Path) -> Path:
    (tmp_path / "geo").mkdir()
    (tmp_path / "geo/units.py").touch()
    folder = tmp_path / "site"
    (folder / "other").mkdir(parents=True)
    (folder / "other/index.html").write_text('<h2 id="here">Here</h2>', "utf-8")
    return folder


def faults(site: Path, html: str) -> list[str]:
    (site / "index.html").write_text(html, "utf-8")
    return list(find_broken_links(site, site.parent))


@pytest.mark.parametrize(
    "html",
    [
        '<a href="other/#here">',
        '<a href="/other/">',
        '<a href="other/index.html">',
        '<p id="top"><a href="#top">',
        '<a href="https://example.org/any">',
        "<code>geo/units.py</code>",
        "<code>geo/</code> and docs/gone.md outside of code font",
    ],
)
def test_working_links_and_paths_pass(site: Path, html: str) -> None:
    assert faults(site, html) == []


@pytest.mark.parametrize(
    ("html", "fault"),
    [
        ('<a href="gone/">', "gone/ leads to no page"),
        ('<img src="gone.png">', "gone.png leads to no page"),
        ('<a href="other/#gone">', "other/#gone leads to no heading"),
        ('<a href="#gone">', "#gone leads to no heading"),
        ('<a href="https:///any">', "https:///any names no host"),
        ('<a href="htp://example.org">', "htp://example.org has an unknown scheme"),
        ("<code>geo/gone.py</code>", "the repository has no geo/gone.py"),
    ],
)
def test_broken_links_and_paths_are_reported_with_their_page(site: Path, html: str, fault: str) -> None:
    assert faults(site, html) == [f"index.html: {fault}"]
