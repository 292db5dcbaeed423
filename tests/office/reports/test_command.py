"""`gig report` writes each document in three formats and three languages, and `verify` finds every change."""

import json
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner, Result

from dispatcher.log.files import write_log
from office.reports.files import find_differences, read_stamp, render_file
from office.reports.request import ReportKind
from services.cli.main import app
from tests.office.reports.markets import Calendar, busy_log, report
from tests.sizes import Size, full_only
from tests.support.translations import ENGLISH_WORDS


def gig(*arguments: object) -> Result:
    return CliRunner().invoke(app(), ["report", *map(str, arguments)], env={"LC_ALL": "C"}, catch_exceptions=False)


@pytest.fixture(scope="module")
def log(tmp_path_factory, size: Size) -> Path:
    path = tmp_path_factory.mktemp("reports") / "day.log"
    write_log(path, busy_log(size))
    return path


@pytest.mark.parametrize(
    ("kind", "language"), [("notice", "fr"), *full_only(("evaluation", "de"), ("authority", "en"))]
)
def test_each_file_of_a_document_verifies_until_it_is_changed(log: Path, tmp_path: Path, kind, language) -> None:
    done = gig(kind, log, "--out", tmp_path, "--language", language, "--status", "self-employed", "--public")
    assert done.exit_code == 0
    assert "Only a human can write" in done.stdout
    files = sorted(tmp_path.iterdir())
    assert [file.suffix for file in files] == [".html", ".json", ".pdf"]
    for file in files:
        assert gig("verify", file, log).exit_code == 0
        head, _, tail = file.read_bytes().rpartition(b"2")
        file.write_bytes(head + b"3" + tail)
        assert gig("verify", file, log).exit_code == 1


def leaves(data: Any, path: tuple[Any, ...] = ()) -> Iterator[tuple[Any, ...]]:
    members = data.items() if isinstance(data, dict) else enumerate(data)
    for key, inner in members:
        yield from leaves(inner, (*path, key)) if isinstance(inner, dict | list) else [(*path, key)]


@pytest.mark.parametrize("kind", ReportKind)
def test_every_changed_value_is_named(kind: ReportKind, size: Size) -> None:
    actual = report(busy_log(size), kind)
    data = json.loads(render_file(actual, "json", "en"))
    paths = [path for path in leaves(data) if path != ("stamp",)]
    for *parents, key in paths:
        parent = data
        for step in parents:
            parent = parent[step]
        parent[key] = f"{parent[key]}1" if isinstance(parent[key], str) else (parent[key] or 0) + 0.001
    found = find_differences(read_stamp(json.dumps(data).encode()), actual)
    assert [line.partition(": ")[0] for line in found] == [".".join(map(str, path)) for path in paths]


def test_a_report_verifies_on_a_log_that_has_grown_but_not_on_a_shorter_one(
    log: Path, tmp_path: Path, size: Size
) -> None:
    write_log(tmp_path / "short.log", busy_log(size)[:500])
    for name, source in (("early", tmp_path / "short.log"), ("late", log)):
        (tmp_path / name).write_text(gig("evaluation", source, "--json").stdout, "utf-8")
    assert json.loads(gig("verify", tmp_path / "early", log, "--json").stdout)["ok"]
    assert "but the log has 500" in gig("verify", tmp_path / "late", tmp_path / "short.log").stderr


def test_only_the_reader_and_never_the_file_can_exclude_the_text_from_the_comparison(size: Size) -> None:
    actual = report(busy_log(size))
    old = render_file(replace(actual, version="0.1"), "json", "en").replace(b"Summary", b"Overview")
    assert len(find_differences(read_stamp(old), actual)) == 1
    assert find_differences(read_stamp(old), actual, figures_only=True) == []
    for forged in (b'"working_days": 1', b'"working_days": 7, "working_days": '):
        assert (
            len(find_differences(read_stamp(old.replace(b'"working_days": ', forged)), actual, figures_only=True)) == 1
        )


@pytest.mark.sampled
@pytest.mark.parametrize("language", ["fr", "de"])
@pytest.mark.parametrize("kind", ReportKind)
def test_a_translated_document_has_no_english(kind: ReportKind, language: str, size: Size) -> None:
    for events in (busy_log(size), Calendar().log):
        sections = json.loads(render_file(report(events, kind), "json", language))["text"]
        for section in sections:
            # The parameters of a policy keep the names that they have in its file.
            blocks = [block for block in section["blocks"] if not block.get("title", "").startswith("Version")]
            texts = [section["title"], *(json.dumps(list(block.values())[1:]) for block in blocks)]
            # The path of the parameter cancellations[0].by is a name, and stays as it is.
    assert not [text for text in texts if ENGLISH_WORDS.search(text.replace("].by", ""))]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (("--since", "soon"), "--since: 'soon' is not a date"),
        (("--since", "2027-02-01", "--until", "2027-01-01"), "--until: 2027-01-01 is before"),
        (("--since", "2031-01-01"), "the log covers 2026-11-20 to 2026-11-20"),
        (("--language", "xx"), "--language must be one of"),
    ],
)
def test_a_wrong_option_is_named(log: Path, arguments: tuple[str, ...], message: str) -> None:
    done = gig("notice", log, "--json", *arguments)
    assert done.exit_code
    assert message in done.stderr


@pytest.mark.parametrize("content", [b"", b"\xff%PDF", b"gig-report,kind=notice", b"gig-report,kind=x,last_event=1"])
def test_a_file_that_is_no_report_is_refused(log: Path, tmp_path: Path, content: bytes) -> None:
    (tmp_path / "file").write_bytes(content)
    assert "has no valid report stamp" in gig("verify", tmp_path / "file", log).stderr
