"""A calibration to a month of New York's green taxis holds on days that it has not seen."""

import json
from pathlib import Path

from typer.testing import CliRunner

from services.cli.main import app
from tests.support.data import require_data


def test_fares_are_within_a_tenth_on_each_of_five_unseen_days(tmp_path: Path) -> None:
    month = [
        str(require_data("tlc/green_tripdata_2025-11.parquet")),
        "--zones",
        str(require_data("tlc/taxi_zones.shp")),
    ]
    fleet = ["--published", "couriers=386", "--published", "hours=1390"]
    done = CliRunner().invoke(app(), ["calibrate", *month, *fleet, "--out", str(tmp_path), "--json"])
    assert done.exit_code == 0, done.output
    result = json.loads(done.stdout)
    assert (len(result["fitted_days"]), len(set(result["unseen_days"]) - set(result["fitted_days"]))) == (25, 5)
    errors = {(row["figure"], row["day"]): row["error"] for row in result["days"]}
    fares = {key: errors[key] for day in result["unseen_days"] for key in (("fares", day), ("fare", day))}
    assert {key: error for key, error in fares.items() if abs(error) > 0.1} == {}
    # The city publishes only a mean day, and these days have a tenth fewer trips than that.
    assert max(abs(errors["hours", "mean"]), abs(errors["couriers", "mean"])) < 0.15
