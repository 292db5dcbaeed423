"""Every command and program in the documentation works."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import pytest
from typer.main import get_command
from typer.testing import CliRunner

from docs.site import python
from gig import research
from services.cli.main import app

ROOT = Path(__file__).parents[2]
BLOCK = re.compile(r"^```(sh|python)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
GIG = re.compile(r"(?<![\w/-])(?:\.venv/bin/)?gig (?!import )([^`|>)\n#]*)")
# Pages whose commands need nothing but an empty folder, and files that they write.
RUN = {
    "docs/tutorials/replay.md": ("compared/report.html", "hourly.html"),
    "docs/guides/experiments.md": (
        *("grid/frontier.html", "searched/frontier.html"),
        *("what-if/report.html", "calibrated/calibration.html", "tables/jobs.parquet"),
    ),
    "docs/tutorials/measure.md": ("replayed/report.html",),
    "docs/guides/privacy.md": ("reports/notice-2026-01-05-2026-01-05-fr.pdf",),
    "docs/guides/plugins.md": ("compared/report.html", "replayed/report.html"),
}
PAGES = sorted(path for path in (ROOT / "README.md", *(ROOT / "docs").rglob("*.md")))


def blocks(page: Path) -> list[tuple[str, str]]:
    """Return the commands and the Python of a page, in order: (language, text)."""
    return BLOCK.findall(page.read_text("utf-8"))


def run(line: str) -> None:
    """Run a line of a page. Most commands of `gig` run in this process, because their imports take seconds."""
    if line.startswith("gig ") and not line.startswith("gig load"):
        result = CliRunner().invoke(app(), shlex.split(line, comments=True)[1:], catch_exceptions=False)
        assert result.exit_code == 0, f"{line}\n{result.output}"
    else:
        done = subprocess.run(["sh", "-ec", line], capture_output=True, text=True)
        assert done.returncode == 0, f"{line}\n{done.stdout}\n{done.stderr}"


@pytest.mark.parametrize("name", RUN)
def test_every_command_and_every_piece_of_python_on_the_page_runs(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    monkeypatch.setattr(os, "cpu_count", lambda: 1)  # replays start no processes
    monkeypatch.setattr(sys, "path", [*sys.path])  # plug-ins add the current folder
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    variables: dict[str, Any] = {}
    for language, text in blocks(ROOT / name):
        if language == "python":
            exec(text, variables)
        else:
            for line in text.replace("\\\n", " ").splitlines():
                run(line)
    for file in RUN[name]:
        assert (tmp_path / file).stat().st_size > 1000
    # Readers run the commands in a clone, where git must not list the results.
    written = {f"/{path.name}{'/' if path.is_dir() else ''}" for path in tmp_path.iterdir()}
    assert written <= set((ROOT / ".gitignore").read_text("utf-8").splitlines())


def test_every_example_in_the_docstrings_of_gig_research_runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    run("gig trace generate day --requests 5 --couriers 3 --since-hour 17 --until-hour 18")
    trace = research.read_trace("day")
    sections = python.page().partition("## gig.client")[0]
    examples = [text for _, text in BLOCK.findall(sections) if re.search(r"\bresearch\.\w+\(", text)]
    assert len(examples) >= 10
    for example in examples:
        variables: dict[str, Any] = {"research": research, "trace": trace}
        exec(example, variables)
        if "variant" in variables:
            research.replay(trace, variables["variant"])


@pytest.mark.parametrize("name", ["client", "courier"])
def test_the_tutorials_quote_the_example_programs_unchanged(name: str) -> None:
    example = (ROOT / "examples" / {"client": "rider.py", "courier": "courier.py"}[name]).read_text("utf-8")
    quoted = [text for language, text in blocks(ROOT / f"docs/tutorials/first-{name}.md") if language == "python"]
    assert len(quoted) >= 3
    assert [text for text in quoted if text not in example] == []


@cache
def command_line() -> Any:
    return get_command(app())


def unknown_words(usage: str) -> Iterator[str]:
    """Yield each command and option of a line such as ``log export out.gz --json`` that does not exist."""
    command, context = command_line(), None
    for word in usage.split():
        context = context or command.make_context("gig", [], resilient_parsing=True)
        if word.startswith("--"):
            options = {name for each in command.get_params(context) for name in (*each.opts, *each.secondary_opts)}
            if word.partition("=")[0] not in options:
                yield f"{command.name} {word}"
        elif hasattr(command, "list_commands"):
            if word not in command.list_commands(context):
                yield f"{command.name} {word}"
                return
            command = command.get_command(context, word)
            context = command.make_context(word, [], parent=context, resilient_parsing=True)


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.name)
def test_every_command_and_option_that_a_page_names_exists(page: Path) -> None:
    text = page.read_text("utf-8").replace("\\\n", " ")
    assert {word for usage in GIG.findall(text) for word in unknown_words(usage)} == set()
