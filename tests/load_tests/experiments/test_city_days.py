"""A city's records replay day by day, and are compared with published figures."""

import json
from pathlib import Path

import pytest
from typer.testing import CliRunner

from services.cli.main import app

HEADER = (
    "lpep_pickup_datetime,lpep_dropoff_datetime,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude"
)


def records(folder: Path, *minutes: str) -> list[str]:
    """Write trips of 9 min in November 2025, and return the arguments of a command that reads them."""
    rows = [f"2025-11-{at}0:00,2025-11-{at}9:00,40.8,-73.95,40.81,-73.95" for at in minutes]
    (folder / "green.csv").write_text("\n".join([HEADER, *rows]))
    return [str(folder / "green.csv"), "--out", str(folder / "out"), "--processes", "1"]


def test_the_day_on_which_clocks_go_back_has_25_hours(tmp_path: Path) -> None:
    arguments = records(tmp_path, "01 23:5", "02 00:0", "02 01:3", "02 23:5")
    done = CliRunner().invoke(app(), ["replay", *arguments, "--daily", "--json"])
    days = json.loads(done.stdout)["days"]
    assert {day["day"]: day["service"]["plain"]["requests"] for day in days} == {"2025-11-01": 1, "2025-11-02": 3}
    assert {(day["behaviour"], day["service"]["plain"]["service_rate"]) for day in days} == {("taxi", 1.0)}
    assert (tmp_path / "out/2025-11-02/report.html").exists()


def test_the_fleet_is_compared_with_published_figures(tmp_path: Path) -> None:
    arguments = records(tmp_path, "12 10:0", "12 10:1")
    done = CliRunner().invoke(app(), ["calibrate", *arguments, "--no-fit", "--published", "hours=4.6", "--json"])
    fleet = {row["figure"]: row for row in json.loads(done.stdout)["fleet"]}
    # Each trip makes a shift, with 30 min before and after it.
    assert (fleet["hours"]["replayed"], fleet["hours"]["error"]) == pytest.approx((2 * 69 / 60, -0.5))
    assert (fleet["utilisation"]["replayed"], fleet["utilisation"]["error"]) == (pytest.approx(9 / 69), None)


@pytest.mark.parametrize(
    ("words", "message"),
    [
        ("replay --daily --time-zone Mars", "'Mars' is not a time zone"),
        ("replay --time-zone UTC", "needs --daily"),
        ("replay --daily --window 2025-01-01..", "leave out --window"),
        ("calibrate --published speed=3", "the name must be one of trips"),
        ("calibrate --published hours=many", "expected a positive number"),
    ],
)
def test_a_wrong_option_is_named(tmp_path: Path, words: str, message: str) -> None:
    done = CliRunner().invoke(app(), [*words.split(), *records(tmp_path, "12 10:0")])
    assert (done.exit_code, message in done.output) == (2, True)
