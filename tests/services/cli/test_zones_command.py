"""`gig zones check` reports the same faults as `gig serve --zones`, and writes the repaired document."""

import json
import logging
from pathlib import Path

import pytest
from typer.testing import CliRunner

from geo.zones.documents import MAX_BYTES, read_document
from geo.zones.geojson import zones_from_geojson
from services.cli.main import app
from services.runtime.settings import Settings, SettingsError
from services.worker.markets import load_market_config
from tests.support.zones import CHANGES, CITY, TRIFLES, collection, feature

CLI = CliRunner()
MENDED = collection(CITY, *(feature(*parts) for parts in TRIFLES.values()))
FAULTY = collection(CITY, *(feature(*parts) for parts in CHANGES.values()))


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "zones.geojson"


def test_the_zones_of_a_valid_document_are_counted(file: Path) -> None:
    file.write_text(collection(CITY), "utf-8-sig")
    done = CLI.invoke(app(), ["zones", "check", str(file)])
    assert done.exit_code == 0
    assert "1 zone, 0 repairs" in done.output


def test_each_repair_is_listed_and_the_repaired_document_needs_none(file: Path, tmp_path: Path) -> None:
    file.write_text(MENDED, "utf-8")
    done = CLI.invoke(app(), ["zones", "check", str(file), "--repair", str(tmp_path / "out.geojson"), "--json"])
    assert done.exit_code == 0
    result = json.loads(done.stdout)
    assert result["zones"] == len(TRIFLES) + 1
    assert [repair.partition(" (")[0] for repair in result["repairs"]] == [
        f"feature {number + 1}" for number in range(len(TRIFLES))
    ]
    again = zones_from_geojson(read_document(tmp_path / "out.geojson"))
    assert (len(again.zones), again.repairs) == (len(TRIFLES) + 1, ())


def test_a_rule_in_capitals_is_a_fault_because_the_zone_would_mean_the_opposite(file: Path) -> None:
    file.write_text(collection(CITY).replace('"properties": {', '"properties": {"RULE": "no_pickup", ', 1), "utf-8")
    done = CLI.invoke(app(), ["zones", "check", str(file)])
    assert done.exit_code == 1
    assert "rename it to 'rule'" in done.stderr


def test_a_document_that_cannot_be_written_ends_with_one_clear_line(file: Path) -> None:
    file.write_text(collection(CITY), "utf-8")
    done = CLI.invoke(app(), ["zones", "check", str(file), "--repair", str(file / "out.geojson")])
    assert (done.exit_code, type(done.exception)) == (1, SystemExit)
    assert "out.geojson: Not a directory" in done.stderr


def test_all_faults_are_listed_and_nothing_is_written(file: Path, tmp_path: Path) -> None:
    file.write_text(FAULTY, "utf-8")
    done = CLI.invoke(app(), ["zones", "check", str(file), "--repair", str(tmp_path / "out.geojson"), "--json"])
    assert done.exit_code == 1
    assert len(json.loads(done.stdout)["faults"]) == len(CHANGES)
    assert f"{len(CHANGES)} faults. Draw these geometries again" in done.stderr
    assert not (tmp_path / "out.geojson").exists()


@pytest.mark.parametrize(
    ("content", "message", "code"),
    [
        (b"", "is empty", 1),
        (b"{", "not JSON", 1),
        (b"\xff\xfe{", "not valid UTF-8", 1),
        (b" " * (MAX_BYTES + 1), "at most 4,194,304", 1),
        (None, "No such file", 2),
    ],
)
def test_an_unreadable_file_is_reported_in_one_sentence(
    file: Path, content: bytes | None, message: str, code: int
) -> None:
    if content is not None:
        file.write_bytes(content)
    done = CLI.invoke(app(), ["zones", "check", str(file)])
    assert (done.exit_code, message in done.output) == (code, True), done.output
    assert "Draw these geometries again" not in done.output


def test_a_server_opens_with_the_repaired_document_and_logs_each_repair(
    file: Path, caplog: pytest.LogCaptureFixture
) -> None:
    file.write_text(MENDED, "utf-8")
    with caplog.at_level(logging.WARNING):
        config = load_market_config(Settings(zones=file))
    assert zones_from_geojson(config.zones_geojson).repairs == ()
    assert len([line for line in caplog.messages if "repaired" in line]) == len(TRIFLES)
    file.write_text(FAULTY, "utf-8")
    with pytest.raises(SettingsError) as refused:
        load_market_config(Settings(zones=file))
    assert all(f"feature {number + 1}" in str(refused.value) for number in range(len(CHANGES)))
