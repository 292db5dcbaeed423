"""`gig tables` writes what the log holds."""

from collections import Counter
from datetime import datetime
from pathlib import Path

import pyarrow.csv as pa_csv
import pyarrow.parquet as pq
import pytest
from typer.testing import CliRunner

from dispatcher.core.messages import copy_message, find_messages
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.log.files import write_log
from gig.v1 import pb
from services.analysis.tables.catalogue import CATALOGUE
from services.analysis.tables.files import output_folder
from services.cli.main import app
from tests.services.analysis.tables.reading import in_order, rows_of, written

CLI = CliRunner()


def test_a_job_has_a_row_for_each_stop_with_its_times(tables: Path) -> None:
    rows = [row for row in rows_of(tables, "stops") if row["job_id"] == "several"]
    assert [(row["stop"], row["number"], row["failed"], row["done_time"] is not None) for row in rows] == [
        ("pickup", 0, False, True),
        ("between", 1, False, True),
        ("between", 2, True, True),
        ("between", 3, False, False),
        ("dropoff", 0, False, False),
    ]
    assert rows[1]["earliest_time"] <= rows[1]["arrive_time"] <= rows[1]["done_time"] < rows[1]["promise_time"]


def test_pseudonyms_replace_every_person(tables: Path, pseudonymised: Path) -> None:
    people = {
        value
        for table in CATALOGUE
        for column in table.columns
        if column.person
        for value in pq.read_table(tables / f"{table.name}.parquet")[column.name].to_pylist()
    } - {None}
    assert {"courier-1", "roy", "olu"} <= people
    shown = {
        value
        for table in CATALOGUE
        for row in rows_of(pseudonymised, table.name)
        for value in row.values()
        if isinstance(value, str)
    }
    assert people & shown == set()


def test_no_table_contains_the_metadata_of_jobs(busy_log: list[pb.Event], tmp_path: Path) -> None:
    events = [copy_message(event) for event in busy_log]
    for event in events:
        for job in find_messages(event, pb.Job):
            job.metadata["zqmarker"] = "zqmarker"
    write_log(tmp_path / "marked.log", events)

    folder = written(tmp_path / "tables", str(tmp_path / "marked.log"), "--real-ids")
    assert [table.name for table in CATALOGUE if "zqmarker" in str(rows_of(folder, table.name))] == []


def test_the_money_in_the_tables_equals_the_ledger(tables: Path, busy_log: list[pb.Event]) -> None:
    ledger, faults = check_ledger(busy_log)
    accounts = Counter[str]()
    lines = Counter[str]()
    for entry in rows_of(tables, "ledger_entries"):
        accounts[entry["account"]] += entry["minor_units"]
    for line in rows_of(tables, "pay_lines"):
        lines[line["line"]] += line["minor_units"]
    assert faults == []
    assert (accounts, lines) == (ledger.accounts, ledger.lines)


def test_the_money_of_a_job_explains_what_its_client_paid(tables: Path) -> None:
    paid = Counter[str]()
    for entry in rows_of(tables, "ledger_entries"):
        if entry["account"] == "client":
            paid[entry["job_id"]] -= entry["minor_units"]
    ended = [job for job in rows_of(tables, "jobs") if job["charged_minor_units"] is not None]
    assert any(job["refunded_minor_units"] for job in ended)
    for job in ended:
        charged = job["charged_minor_units"] + job["tip_minor_units"] + job["expenses_minor_units"]
        assert charged - job["refunded_minor_units"] == paid[job["job_id"]]


def test_cells_without_demand_supply_and_surge_have_no_row(tables: Path) -> None:
    ticks = {(row["demand"], row["supply"], row["multiplier_percent"]) for row in rows_of(tables, "surge_ticks")}
    assert ticks
    assert (0, 0, 100) not in ticks


def test_a_market_in_a_database_gives_the_same_tables_as_its_log(tables: Path, database: str, tmp_path: Path) -> None:
    stored = written(tmp_path / "stored", "--real-ids", "--database-url", database, "--market", "busy")
    for table in CATALOGUE:
        assert in_order(rows_of(stored, table.name)) == in_order(rows_of(tables, table.name)), table.name


def test_only_rows_of_the_chosen_time_are_written(tables: Path, log_file: Path, tmp_path: Path) -> None:
    since = "2026-11-20T18:10Z"
    until = "2026-11-20T19:15+01:00"
    chosen = written(tmp_path / "chosen", str(log_file), "--real-ids", "--since", since[:-1], "--until", until)
    first = datetime.fromisoformat(since)
    end = datetime.fromisoformat(until)
    for table in CATALOGUE:
        expected = [row for row in rows_of(tables, table.name) if row[table.time] and first <= row[table.time] < end]
        assert in_order(rows_of(chosen, table.name)) == in_order(expected), table.name


def test_a_range_that_ends_before_it_begins_is_refused(tmp_path: Path) -> None:
    times = ["--since", "2026-11-21T00:00Z", "--until", "2026-11-20T00:00Z"]
    ended = CLI.invoke(app(), ["tables", str(tmp_path), *times])
    assert (ended.exit_code, ended.stderr) == (2, "gig: --until must be later than --since\n")


@pytest.mark.parametrize("name", [".", "../link", "../private"])
def test_tables_go_into_an_existing_folder_which_keeps_its_protection(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    private = tmp_path / "private"
    private.mkdir(mode=0o700)
    (tmp_path / "link").symlink_to(private)
    monkeypatch.chdir(private)
    with output_folder(Path(name)) as folder:
        (folder / "jobs.csv").touch()
    assert [path.name for path in private.iterdir()] == ["jobs.csv"]
    assert private.stat().st_mode & 0o777 == 0o700


def test_csv_files_have_the_same_columns_and_rows(tables: Path, log_file: Path, tmp_path: Path) -> None:
    folder = written(tmp_path / "csv", str(log_file), "--real-ids", "--format", "csv")
    for table in CATALOGUE:
        read = pa_csv.read_csv(folder / f"{table.name}.csv")
        assert read.column_names == [column.name for column in table.columns]
        assert read.num_rows == len(rows_of(tables, table.name))
    assert "2026-11-20 18:0" in (folder / "jobs.csv").read_text("utf-8")


def test_earlier_tables_are_replaced_and_other_files_are_not(log_file: Path, tmp_path: Path) -> None:
    out = written(written(tmp_path / "out", str(log_file)), str(log_file), "--format", "csv")
    assert {path.name for path in out.iterdir()} == {f"{table.name}.csv" for table in CATALOGUE}
    (out / "notes.txt").write_text("mine", "utf-8")
    refused = CLI.invoke(app(), ["tables", str(out), str(log_file)])
    assert refused.exit_code == 1
    assert f"gig: {out} contains other files, such as notes.txt: choose another folder\n" in refused.stderr
    assert (out / "notes.txt").read_text("utf-8") == "mine"


def test_a_log_that_the_market_refuses_leaves_no_folder(busy_log: list[pb.Event], tmp_path: Path) -> None:
    damaged = copy_message(next(event for event in busy_log if event.HasField("job_completed")))
    damaged.job_completed.job_id = "unknown"
    write_log(tmp_path / "damaged.log", [*busy_log[: damaged.sequence - 1], damaged, *busy_log[damaged.sequence :]])
    ended = CLI.invoke(app(), ["tables", str(tmp_path / "out"), str(tmp_path / "damaged.log")])
    assert ended.exit_code == 1
    assert f"event {damaged.sequence} " in ended.stderr
    assert [path.name for path in tmp_path.iterdir()] == ["damaged.log"]
