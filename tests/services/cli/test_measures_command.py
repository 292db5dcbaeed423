"""`gig measures` prints every measure of a log, and their documentation."""

import json
import re
from datetime import datetime
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner, Result

from dispatcher.log.files import write_log
from dispatcher.measures import CATALOGUE
from dispatcher.measures.report import format_catalogue
from gig.v1 import pb
from services.cli.main import app
from tests.sizes import Size
from tests.support.logs import busy_events


def gig(*arguments: str) -> Result:
    return CliRunner().invoke(app(), arguments, env={"COLUMNS": "80"}, catch_exceptions=False)


@pytest.fixture(scope="module")
def log_file(tmp_path_factory, size: Size) -> Path:
    path = tmp_path_factory.mktemp("busy") / "day.log.gz"
    write_log(path, busy_events(size))
    return path


def test_every_measure_is_printed_for_people_in_80_columns(log_file: Path) -> None:
    done = gig("measures", str(log_file))
    assert done.exit_code == 0, done.stderr
    for measure in CATALOGUE:
        assert measure.name in done.stdout
    assert max(map(len, done.stdout.splitlines())) <= 80
    assert not re.search(r"minor|\b([pP]\d+w?|sd)\b|_", done.stdout)
    values = {measure["slug"]: measure["value"] for measure in as_json(str(log_file))["measures"]}
    lines = [" ".join(line.split()) for line in done.stdout.splitlines()]
    assert f"all couriers ${values['hourly_earnings_online']['mean'] / 100:.2f}/h" in lines
    assert f"Take rate {values['take_rate']['all']:.1%}" in lines


def as_json(*arguments: str) -> dict[str, Any]:
    """Run `gig measures --json`, and return what it prints."""
    outcome = gig("measures", *arguments, "--json")
    assert outcome.exit_code == 0, outcome.stderr
    return dict(json.loads(outcome.stdout))


def test_the_json_output_is_one_object_with_every_measure(log_file: Path) -> None:
    report = as_json(str(log_file))
    assert [measure["slug"] for measure in report["measures"]] == [measure.slug for measure in CATALOGUE]
    assert all(measure["formula"] and measure["source"] for measure in report["measures"])
    assert report["events"] > 400


def test_the_output_can_be_limited_to_one_family(log_file: Path) -> None:
    report = as_json(str(log_file), "--family", "automation")
    assert {measure["family"] for measure in report["measures"]} == {"automation"}


@pytest.fixture(scope="module")
def weekend_file(tmp_path_factory) -> Path:
    """A shift in New York from Saturday noon to Monday noon. The clocks are set back on Sunday."""
    start = {"seconds": int(datetime.fromisoformat("2027-11-06T12:00-04:00").timestamp())}
    end = {"seconds": start["seconds"] + 49 * 3600}
    policy = {"currency_code": "USD", "time_zone": "America/New_York"}
    path = tmp_path_factory.mktemp("weekend") / "events.log"
    write_log(
        path,
        [
            pb.Event(sequence=1, time=start, policy_set={"policy": policy}),
            pb.Event(sequence=2, time=start, courier_online={"courier_id": "bo"}),
            pb.Event(sequence=3, time=end, courier_offline={"courier_id": "bo"}),
        ],
    )
    return path


@pytest.mark.parametrize(
    ("options", "hours", "start", "end"),
    [
        ("", 49, "2027-11-06T12:00:00-04:00", "2027-11-08T12:00:00-05:00"),
        ("--since 0001-01-01 --until 9999-12-31", 49, "2027-11-06T12:00:00-04:00", "2027-11-08T12:00:00-05:00"),
        ("--since 2027-11-07 --until 2027-11-07", 25, "2027-11-07T00:00:00-04:00", "2027-11-07T23:59:59.999999-05:00"),
        ("--until 2027-11-06T18:00", 6, "2027-11-06T12:00:00-04:00", "2027-11-06T18:00:00-04:00"),
        ("--since 2027-11-08T15:00Z", 2, "2027-11-08T10:00:00-05:00", "2027-11-08T12:00:00-05:00"),
    ],
)
def test_the_window_is_on_the_clock_of_the_market_and_is_named(
    weekend_file: Path, options: str, hours: int, start: str, end: str
) -> None:
    report = as_json(str(weekend_file), *options.split())
    assert report["window"] == {"start": start, "end": end}
    assert report["measures"][0]["value"]["P1"] == pytest.approx(hours * 3600)
    assert report["measures"][0]["parts"]["P1"] == {"label": "waiting for jobs", "unit": "s"}

    text = gig("measures", str(weekend_file), *options.split()).stdout
    assert f"Measured from {start[:10]} {start[11:19]} to {end[:10]} {end[11:19]}" in re.sub(" E[DS]T", "", text)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--since soon", "--since: 'soon' is not a date"),
        ("--until 2027-02-30", "--until: '2027-02-30' is not a date"),
        ("--since 2027-11-08 --until 2027-11-07", "--until must be later than --since"),
        ("--since 9999-12-31", "--since: the log only has events from 2027-11-06 12:00:00 EDT to 2027-11-08"),
        ("--until 0001-01-01", "--until: the log only has events from"),
    ],
)
def test_a_bad_window_is_a_clear_error(weekend_file: Path, options: str, message: str) -> None:
    done = gig("measures", str(weekend_file), *options.split())
    assert done.exit_code == 2
    assert message in done.stderr


def test_a_missing_log_is_reported_clearly(tmp_path) -> None:
    done = gig("measures", str(tmp_path / "no.log.gz"))
    assert done.exit_code != 0
    assert "no.log.gz" in done.stderr
    assert "Traceback" not in done.stderr


def test_a_log_that_cannot_be_folded_is_a_clear_error(tmp_path) -> None:
    path = tmp_path / "broken.log"
    write_log(path, [pb.Event(sequence=1, job_queued=pb.JobQueued(job_id="ghost"))])
    done = gig("measures", str(path))
    assert done.exit_code == 1
    assert "event 1 (job_queued)" in done.stderr
    assert "Traceback" not in done.stderr


def test_the_documentation_has_a_section_for_every_measure() -> None:
    done = gig("measures", "--docs")
    assert done.stdout == format_catalogue()
    assert [measure.slug for measure in CATALOGUE if f"\n### {measure.name}\n" not in done.stdout] == []
