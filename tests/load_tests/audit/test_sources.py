"""`gig audit` reads tables and traces, and reports invalid cells by row and column."""

from __future__ import annotations

import json
from pathlib import Path

import polars as pl
import pytest
from hypothesis import given
from hypothesis import strategies as st
from typer.testing import CliRunner

from gig import research
from services.audit.report import draw_audits
from services.cli.main import app
from tests.support.audit import simulate
from tests.support.generated_archives import generated_archive


def run_json(*arguments: object) -> object:
    done = CliRunner().invoke(app(), ["audit", "--json", *map(str, arguments)], catch_exceptions=False)
    assert done.exit_code == 0, done.output
    return json.loads(done.stdout, parse_float=lambda text: round(float(text), 4))


def test_shuffled_csv_files_their_export_and_python_give_the_same_result(tmp_path: Path) -> None:
    offers, candidates = simulate("personalised_pay", "noise", count=500)
    offers.sample(fraction=1, shuffle=True, seed=1).write_csv(tmp_path / "offers.csv", separator=";")
    candidates.sample(fraction=1, shuffle=True, seed=1).write_csv(tmp_path / "rivals.csv")

    from_csv = run_json(tmp_path / "offers.csv", "--candidates", tmp_path / "rivals.csv", "--out", tmp_path)
    from_export = run_json(tmp_path / "audit-offers.parquet", "--candidates", tmp_path / "audit-candidates.parquet")

    from_python = json.dumps(research.audit(offers, candidates=candidates).as_data())
    assert from_csv == from_export == json.loads(from_python, parse_float=lambda text: round(float(text), 4))
    page = (tmp_path / "audit.html").read_text("utf-8")
    assert "Found: personalised pay." in page
    assert "Simulated:" not in page


def test_each_plot_has_the_title_of_its_own_test() -> None:
    result = research.audit(simulate("noise", count=400)[0])

    figure = draw_audits({"": result}).figure

    for trace, finding in zip(figure.data, result.findings.values(), strict=True):
        subplot = int(trace.xaxis.removeprefix("x") or 1)
        assert figure.layout.annotations[subplot - 1].text == finding.test.title


def test_a_workers_archive_supports_only_the_take_rate_test(tmp_path: Path) -> None:
    (tmp_path / "ann.zip").write_bytes(generated_archive(4, 330))
    findings = research.audit(tmp_path / "ann.zip").findings
    assert [name for name, finding in findings.items() if finding.effect is not None] == ["rising_take_rate"]


@given(
    st.sampled_from(["make_time", "outcome", "pay_minor_units", "surge_percent", "trip_duration_s"]),
    st.sampled_from(["soon", "-1", "inf", "1e300", "12,50"]),
    st.integers(0, 4),
)
def test_an_invalid_cell_is_reported_with_its_row_and_column(column: str, text: str, row: int) -> None:
    offers = simulate(count=5)[0].cast(pl.String)
    offers[row, column] = text
    with pytest.raises(research.TraceError, match=f"offers: row {row + 1}: {column} '{text}' must be"):
        research.audit(offers)


def test_candidates_must_include_the_recipient() -> None:
    offers, candidates = simulate(count=5)
    with pytest.raises(research.TraceError, match="no row for the courier who received the offer"):
        research.audit(offers, candidates=candidates.join(offers, on=["offer_id", "courier_id"], how="anti"))
