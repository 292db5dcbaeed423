"""Studies run, their arithmetic is right, and their pages show the recorded results."""

from functools import partial
from importlib.util import find_spec
from pathlib import Path

import polars as pl
import pytest

from examples.studies import audit
from examples.studies.__main__ import STUDIES, main
from examples.studies.report import format_tables

PAGES = Path(__file__).parents[2] / "docs/studies"


@pytest.mark.parametrize("name", STUDIES)
def test_a_page_has_the_tables_of_its_recorded_replays(name: str) -> None:
    assert format_tables(pl.read_csv(PAGES / f"{name}.csv")) in (PAGES / f"{name}.md").read_text("utf-8")


def test_the_audit_page_has_the_tables_of_its_recorded_runs() -> None:
    assert audit.format_tables(pl.read_csv(PAGES / "audit.csv")) in (PAGES / "audit.md").read_text("utf-8")


@pytest.mark.full
@pytest.mark.skipif(find_spec("pyhailing") is None, reason="needs the package pyhailing")
@pytest.mark.filterwarnings("ignore:prices or pay vary")  # One setting has a fixed fleet on purpose.
@pytest.mark.parametrize("name", STUDIES)
def test_a_short_run_has_the_recorded_cases_and_columns(name: str) -> None:
    recorded = pl.read_csv(PAGES / f"{name}.csv").filter(seed=1).drop("seed")

    rows = pl.DataFrame(STUDIES[name].run(1, minutes=3))

    assert rows.columns == recorded.columns
    assert rows["setting", "case"].equals(recorded["setting", "case"])


@pytest.mark.full
def test_the_command_writes_the_rows_of_its_tables_and_a_figure(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    study = STUDIES["threshold"]
    monkeypatch.setattr(study, "run", partial(study.run, minutes=3))

    main(["threshold", "--out", str(tmp_path), "--seeds", "2"])

    assert format_tables(pl.read_csv(tmp_path / "threshold.csv")) in capsys.readouterr().out
    assert "poor work" in (tmp_path / "threshold.svg").read_text("utf-8")


def test_a_difference_is_paired_by_seed_and_has_students_interval() -> None:
    rows = pl.DataFrame(
        {"seed": [1, 1, 2, 2, 3, 3], "setting": "all", "case": ["a", "b"] * 3, "rides": [10, 11, 50, 52, 30, 33]}
    )
    assert "| rides | 30.0 | 32.0 | +2.0 ± 2.5 |" in format_tables(rows)
