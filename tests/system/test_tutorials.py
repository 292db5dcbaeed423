"""Every command and program in the documentation works."""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

from docs.site import python
from gig import research
from services.cli.main import app

ROOT = Path(__file__).parents[2]
BLOCK = re.compile(r"^```(sh|python)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
# Pages whose commands need nothing but an empty folder, and files that they write.
RUN = {
    "docs/tutorials/replay.md": ("compared/report.html", "hourly.html"),
    "docs/guides/experiments.md": (
        "grid/frontier.html",
        "searched/frontier.html",
        "what-if/report.html",
        "calibrated/calibration.html",
        "tables/jobs.parquet",
    ),
    "docs/tutorials/measure.md": ("replayed/report.html",),
    "docs/guides/audit.md": ("audited/report.html", "audited/audit.html"),
    "docs/guides/privacy.md": ("reports/notice-2026-01-05-2026-01-05-fr.pdf",),
    "docs/guides/plugins.md": ("compared/report.html", "replayed/report.html"),
}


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


def test_the_quickstart_compares_a_custom_matcher_as_written(tmp_path: Path) -> None:
    (script,) = [text for _, text in blocks(ROOT / "docs/quickstart.md") if "+matcher=" in text]
    (tmp_path / ".venv").symlink_to(sys.prefix)
    run(f"cd {shlex.quote(str(tmp_path))}\n{script}")
    assert "plain+nearest" in (tmp_path / "compared/report.html").read_text("utf-8")


def test_every_example_in_the_docstrings_of_gig_research_runs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    run("gig trace generate day --requests 5 --couriers 3 --since-hour 17 --until-hour 18")
    trace = research.read_trace("day")
    sections = python.render_page().partition("## gig.client")[0]
    examples = [text for _, text in BLOCK.findall(sections) if re.search(r"\bresearch\.\w+\(", text)]
    assert len(examples) >= 10
    for example in examples:
        variables: dict[str, Any] = {"research": research, "trace": trace}
        exec(example, variables)
        if "variant" in variables:
            research.replay(trace, variables["variant"])


def test_the_courier_tutorial_quotes_its_example_program_unchanged() -> None:
    example = (ROOT / "examples/courier.py").read_text("utf-8")
    quoted = [text for language, text in blocks(ROOT / "docs/tutorials/first-courier.md") if language == "python"]
    assert len(quoted) >= 3
    assert [text for text in quoted if text not in example] == []
