"""Measure live drop-off ETAs on the Porto taxi trips of the ECML/PKDD 2015 challenge (see docs/benchmarks.md).

python -m tests.eta_accuracy train.csv
"""

import csv
import json
from collections.abc import Iterator
from itertools import islice, pairwise
from pathlib import Path
from statistics import median
from typing import Annotated

import numpy as np
import typer
from rich.progress import track

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND
from dispatcher.market import queries
from dispatcher.market.queries.tracking import JobCouriers
from geo.positions.live_index import LiveIndex, PositionUpdates
from geo.positions.presence import Sightings
from geo.travel.models import scalar_great_circle_m
from geo.units import Point
from gig.v1 import pb
from tests.support.kit import MarketHarness

FIX_INTERVAL_S = 15
MAX_WARM_UP_TRIPS = 100
REMAINING_MINUTES = (45, 10, 5, 2, 0)

Trip = list[Point]


def read_trips(file: Path) -> Iterator[Trip]:
    """Yield the fixes of each row as (latitude, longitude)."""
    with file.open(encoding="utf-8-sig", errors="replace", newline="") as lines:
        reader = csv.DictReader(lines)
        if "POLYLINE" not in (reader.fieldnames or ()):
            raise typer.BadParameter(f"no POLYLINE column in {file}: pass the unzipped train.csv")

        for row in reader:
            try:
                yield [(float(latitude), float(longitude)) for longitude, latitude in json.loads(row["POLYLINE"])]
            except (TypeError, ValueError) as error:
                message = f"line {reader.line_num}: POLYLINE must be a JSON list of [longitude, latitude]"
                raise typer.BadParameter(message) from error


def is_usable(trip: Trip) -> bool:
    """Return whether a trip takes 2 to 45 min and ends 0.4 to 40 km from its start."""
    minutes = (len(trip) - 1) * FIX_INTERVAL_S / 60
    return 2 <= minutes <= 45 and 400 <= scalar_great_circle_m(*trip[0], *trip[-1]) <= 40_000


def start_ride(harness: MarketHarness, ride_id: str, trip: Trip) -> None:
    """Have a new driver pick up a rider at the start of a trip. The job and its driver share ``ride_id``."""
    harness.online(ride_id, trip[0])
    harness.place(ride_id, f"rider-{ride_id}", pickup=trip[0], dropoff=trip[-1])
    harness.round()
    harness.answer(harness.job(ride_id).offer_id, ride_id)
    harness.progress("ARRIVED", ride_id, ride_id)
    harness.progress("PICKED_UP", ride_id, ride_id)


def drive(trips: list[Trip]) -> list[list[int]]:
    """Start one ride every 15 s. Return the seconds to the drop-off that each rider is shown at each fix."""
    harness = MarketHarness(policy.load("rides"))
    positions = LiveIndex()
    tracking = JobCouriers(lambda: harness.market, positions, lambda _number: Sightings.none())
    fixes_ahead: dict[str, Trip] = {}
    shown_s: dict[str, list[int]] = {}

    steps = max(start + len(trip) for start, trip in enumerate(trips))
    for step in track(range(steps), "Driving", transient=True):
        if step < len(trips):
            start_ride(harness, str(step), trips[step])
            fixes_ahead[str(step)] = trips[step].copy()

        numbers = queries.courier_numbers(harness.market, list(fixes_ahead))
        latitudes, longitudes = np.array([fixes.pop(0) for fixes in fixes_ahead.values()]).T
        positions.update(PositionUpdates(numbers, latitudes, longitudes, np.full(len(numbers), harness.now // 1000)))

        for ride_id, shown in tracking.track(fixes_ahead, harness.now).items():
            shown_s.setdefault(ride_id, []).append(shown.courier.expected_dropoff_time.seconds - harness.now // SECOND)
            if not fixes_ahead[ride_id]:
                harness.progress("COMPLETED", ride_id, ride_id)
                harness.do(Command(pb.GoOfflineRequest(courier_id=ride_id)))
                del fixes_ahead[ride_id]

        harness.wait(FIX_INTERVAL_S)
    return list(shown_s.values())


def summarise(rides: list[list[int]]) -> dict[str, float]:
    """Return the median absolute errors and the median ETA on arrival, in seconds, for the output of ``drive``."""
    first_errors_s = [abs(shown_s[0] - (len(shown_s) - 1) * FIX_INTERVAL_S) for shown_s in rides]
    medians = {"error of the first ETA": median(first_errors_s)}

    estimates = [(eta_s, index * FIX_INTERVAL_S) for shown_s in rides for index, eta_s in enumerate(reversed(shown_s))]
    for upper, lower in pairwise(REMAINING_MINUTES):
        errors_s = [abs(eta_s - actual_s) for eta_s, actual_s in estimates if lower < actual_s / 60 <= upper]
        if errors_s:
            medians[f"error with {lower} to {upper} min remaining"] = median(errors_s)

    medians["ETA shown on arrival"] = median(shown_s[-1] for shown_s in rides)
    return medians


def main(
    file: Annotated[Path, typer.Argument(exists=True, dir_okay=False, help="A CSV file with a POLYLINE column.")],
    rows: Annotated[int, typer.Option(min=1, help="The number of rows to read.")] = 1000,
) -> None:
    """Drive recorded taxi trips as rides, and print the median absolute error of their drop-off ETAs."""
    recorded = list(islice(read_trips(file), rows))
    trips = [trip for trip in recorded if is_usable(trip)]
    if not trips:
        raise typer.BadParameter(f"no trip of 2 to 45 min and 0.4 to 40 km in the first {len(recorded)} rows")

    warm_up = min(MAX_WARM_UP_TRIPS, len(trips) // 4)
    skipped = len(recorded) - len(trips)
    print(f"{len(recorded)} rows: {skipped} skipped, {warm_up} for warm-up, {len(trips) - warm_up} scored")
    for name, seconds in summarise(drive(trips)[warm_up:]).items():
        print(f"median {name:<34}{seconds:4.0f} s")


if __name__ == "__main__":
    typer.run(main)
