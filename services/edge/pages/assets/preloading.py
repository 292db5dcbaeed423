"""Let browsers load all modules of a page at once. Otherwise they find each one only in the module that needs it."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

_SCRIPT = re.compile(r'<script type="module" src="/assets/([^"]+)">')
_IMPORT = re.compile(r'^import [^"]*"/assets/([^"]+)";', re.MULTILINE)


def with_preloads(page: str, files: Path) -> str:
    """Return a page with a link to each module that its scripts import. ``files``: the folder of the modules."""
    found: dict[str, None] = {}
    for script in _SCRIPT.findall(page):
        found |= dict.fromkeys(_imported_by(script, files, found))
    links = "".join(f'  <link rel="modulepreload" href="/assets/{name}">\n' for name in found)
    return page.replace("</head>", f"{links}</head>", 1)


def _imported_by(name: str, files: Path, known: dict[str, None]) -> Iterator[str]:
    for module in _IMPORT.findall((files / name).read_text("utf-8-sig")):
        if module not in known:
            known[module] = None
            yield module
            yield from _imported_by(module, files, known)
