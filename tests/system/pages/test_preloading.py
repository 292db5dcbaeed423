"""Browsers load all modules of a page at once."""

from pathlib import Path

import pytest

from office.pages.assets import add_preloads


def test_a_page_links_each_module_that_its_script_imports_once(tmp_path: Path) -> None:
    modules = {"page.js": ("a.js", "b.js"), "a.js": ("b.js", "deep/c.js"), "b.js": (), "deep/c.js": ("a.js",)}
    (tmp_path / "deep").mkdir()
    for name, imported in modules.items():
        text = "".join(f'import {{ it }} from "/assets/{other}";\n' for other in imported)
        (tmp_path / name).write_text(text, "utf-8")
    page = '<head><script type="module" src="/assets/page.js"></script></head>'
    linked = add_preloads(page, tmp_path).split('<link rel="modulepreload" href="/assets/')[1:]
    assert sorted(link.partition('"')[0] for link in linked) == ["a.js", "b.js", "deep/c.js"]


@pytest.mark.parametrize("page", ["<head></head>", "<p>no head</p>"])
def test_a_page_without_modules_stays_the_same(tmp_path: Path, page: str) -> None:
    assert add_preloads(page, tmp_path) == page
