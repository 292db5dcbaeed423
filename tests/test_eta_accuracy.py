"""The ETA benchmark reads the Porto format and agrees with a hand calculation."""

from pathlib import Path

import pytest
import typer

from tests.eta_accuracy import main, read_trips, summarise


def test_usable_trips_in_the_first_rows_are_driven_to_the_door(tmp_path: Path, capsys) -> None:
    trip = [[-8.6, 41 + step / 1000] for step in range(13)]
    parked = trip[:1] * 13
    polylines = [[], trip[:8], parked, *[trip] * 4, "never read"]
    file = tmp_path / "train.csv"
    file.write_text('"TRIP_ID","POLYLINE"\n' + "".join(f'"1","{polyline}"\n' for polyline in polylines), "utf-8")

    main(file, rows=7)

    lines = capsys.readouterr().out.splitlines()
    assert lines[0] == "7 rows: 3 skipped, 1 for warm-up, 3 scored"
    assert abs(int(lines[-1].removeprefix("median ETA shown on arrival").removesuffix("s"))) <= 15


def test_coordinates_are_read_longitude_first(tmp_path: Path) -> None:
    file = tmp_path / "train.csv"
    file.write_text('POLYLINE\n"[[-8.6,41.1]]"', "utf-8")
    assert list(read_trips(file)) == [[(41.1, -8.6)]]


def test_an_eta_stuck_at_ten_seconds_is_scored_by_time_remaining() -> None:
    assert summarise([[10] * 13]) == {
        "error of the first ETA": 180 - 10,
        "error with 2 to 5 min remaining": (135 + 180) / 2 - 10,
        "error with 0 to 2 min remaining": (15 + 120) / 2 - 10,
        "ETA shown on arrival": 10,
    }


@pytest.mark.parametrize(
    ("text", "message"),
    [("TRIP_ID\n1", "no POLYLINE column"), ("POLYLINE\n[]\n[1]", "line 3"), ("POLYLINE\n[]", "no trip")],
)
def test_an_unusable_file_is_rejected(tmp_path: Path, text: str, message: str) -> None:
    file = tmp_path / "train.csv"
    file.write_text(text, "utf-8")
    with pytest.raises(typer.BadParameter, match=message):
        main(file)
