"""Check the built site for broken links and references to missing source files."""

import re
from collections.abc import Callable, Iterator
from functools import cache
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

# A path of the repository in code font, such as `dispatcher/market/engine/scheduler.py`.
SOURCE_PATH = re.compile(
    r"(?:dispatcher|docs|examples|geo|load_tests|matching|proto|ratings|services|tests)/[\w./-]*\w/?"
)


class Page(HTMLParser):
    """The links, ids and texts in code font of an HTML page."""

    def __init__(self, path: Path) -> None:
        super().__init__()
        self.links: list[str] = []
        self.ids: set[str] = set()
        self.codes: list[str] = []
        self._in_code = False
        self.feed(path.read_text("utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        """Collect the links and ids of a tag."""
        attributes = {name: value for name, value in dict(attrs).items() if value}
        if tag in ("a", "img", "link", "script"):
            self.links += [attributes[name] for name in ("href", "src") if name in attributes]
        self.ids |= {attributes[name] for name in ("id", "name") if name in attributes}

        if tag == "code":
            self._in_code = True

    def handle_endtag(self, tag: str) -> None:
        """Notice the end of a text in code font."""
        if tag == "code":
            self._in_code = False

    def handle_data(self, data: str) -> None:
        """Collect a text in code font."""
        if self._in_code:
            self.codes.append(data.strip())


def find_broken_links(site: Path, root: Path) -> Iterator[str]:
    """Yield a sentence for each link that leads nowhere and each path that the repository does not hold.

    Links to other sites are checked for their form alone.
    """
    load = cache(Page)
    for path in sorted(site.rglob("*.html")):
        page = load(path)
        name = path.relative_to(site)

        for link in page.links:
            if problem := _check_link(link, path, site, load):
                yield f"{name}: {link} {problem}"

        for code in page.codes:
            if SOURCE_PATH.fullmatch(code) and not (root / code).exists():
                yield f"{name}: the repository has no {code}"


def _check_link(link: str, path: Path, site: Path, load: Callable[[Path], Page]) -> str:
    """Return what is wrong with a link on the page at ``path``, or an empty string."""
    parts = urlsplit(link)
    if parts.scheme in ("http", "https"):
        has_host = "." in parts.netloc or parts.hostname == "localhost"
        return "" if has_host else "names no host"
    if parts.scheme:
        return "" if parts.scheme in ("mailto", "data") else "has an unknown scheme"

    target = path
    if parts.path:
        base = site if parts.path.startswith("/") else path.parent
        target = base / unquote(parts.path).lstrip("/")
    if target.is_dir():
        target /= "index.html"

    if not target.is_file():
        return "leads to no page"
    if parts.fragment and target.suffix == ".html" and unquote(parts.fragment) not in load(target).ids:
        return "leads to no heading"
    return ""
