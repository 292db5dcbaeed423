"""Collect the pages, generate the reference, build the site and check its links. Exits with code 1 on failure."""

import shutil
import subprocess
import sys
from pathlib import Path

from docs.site import commands, contract, python, settings, tables
from docs.site.links import find_broken_links

ROOT = Path(__file__).parents[2]
PAGES = ROOT / "build/pages"
SITE = ROOT / "build/site"
# The site mirrors the repository layout, so the same relative links work in both.
ROOT_FILES = ("README.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md", "LICENSE")
FOLDERS = ("docs", "examples")


def gather_pages() -> None:
    """Copy the written pages, and generate the reference beside them."""
    shutil.rmtree(PAGES, ignore_errors=True)
    ignore = shutil.ignore_patterns("site", "__pycache__", "*.csv")
    for folder in FOLDERS:
        shutil.copytree(ROOT / folder, PAGES / folder, ignore=ignore)
    for name in ROOT_FILES:
        shutil.copy(ROOT / name, PAGES / name)

    reference = PAGES / "docs/reference"
    pages = {
        "settings": settings.render_page(),
        "commands": commands.render_page(),
        "python": python.render_page(),
        "tables": tables.render_page(),
        **contract.render_pages(ROOT),
    }
    for name, text in pages.items():
        (reference / f"{name}.md").write_text(text, "utf-8")


def main() -> int:
    """Build the site, report each error, and return the exit code."""
    gather_pages()
    shutil.rmtree(SITE, ignore_errors=True)

    zensical = Path(sys.executable).with_name("zensical")
    build = subprocess.run([zensical, "build", "--strict", "--clean"], cwd=ROOT, check=False)
    if build.returncode != 0:
        print("docs: the site could not be built", file=sys.stderr)
        return 1

    faults = list(find_broken_links(SITE, ROOT))
    for fault in faults:
        print(f"docs: {fault}", file=sys.stderr)
    print(f"To read the site, run: python3 -m http.server --directory {SITE}")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
