"""Compare the pay under New York's per-ride floor with its formula, on recorded GPS trips (see docs/benchmarks.md).

The tariff pays nothing, so the floor sets the pay. The true distance is the sum of the lines between all fixes.
"""

import gzip
import json
import sys
from itertools import pairwise
from pathlib import Path

import numpy as np

from dispatcher import policy
from dispatcher.core.times import SECOND, timestamp
from geo.travel.models import scalar_great_circle_m
from tests.support.kit import intervention
from tests.support.market.operations import AGREED, BY, to
from tests.support.phones import PhoneBench

# The rates of March 2023, in cents per mile and per minute.
PER_MILE = 131.4
PER_MINUTE = 56.4
POLICY = f"""
extends = "plain"
remove = ["surge"]
pays = [{{ kind = "JOB_KIND_RIDE", base = 1 }}, {{ kind = "JOB_KIND_DELIVERY", base = 1 }}]

[[floors]]
counts = "COUNTED_WORK_TRIP"
settled = "SETTLED_BY_JOB"
rates = [{{ per_mile_thousandths = {PER_MILE * 1000:.0f}, per_minute_thousandths = {PER_MINUTE * 1000:.0f} }}]
"""
# Trips with a longer line between two fixes contain a GPS jump.
MAX_STEP_M = 600
TOLERANCE = 0.05

# Each fix is [seconds, latitude, longitude, ...].
Fixes = list[list[float]]


def list_steps_m(fixes: Fixes) -> list[float]:
    return [scalar_great_circle_m(*first[1:3], *second[1:3]) for first, second in pairwise(fixes)]


def compute_owed(fixes: Fixes) -> float:
    return sum(list_steps_m(fixes)) / 1609.344 * PER_MILE + (fixes[-1][0] - fixes[0][0]) / 60 * PER_MINUTE


def drive(fixes: Fixes, *, is_locked: bool = False) -> tuple[int, int]:
    """Return a trip's pay including any held part, and that part, in cents. A locked phone sends only the last fix."""
    bench = PhoneBench(policy.parse(POLICY, "floor"))
    bench.online(at=tuple(fixes[0][1:3]))
    bench.place(pickup=bench.at, dropoff=tuple(fixes[-1][1:3]))
    bench.do(intervention("assign_job", "job", assignment=to("bo", AGREED), **BY))
    bench.progress("PICKED_UP")

    start_us = bench.now
    for fix in fixes[-1:] if is_locked else fixes[1:]:
        bench.now = start_us + round((fix[0] - fixes[0][0]) * SECOND)
        bench.move(tuple(fix[1:3]))
    bench.progress("COMPLETED", occurred_time=timestamp(bench.now))
    return bench.job().money.pay_minor_units + bench.held(), bench.held()


def main(path: Path) -> None:
    trips = [trip["fixes"] for trip in json.loads(gzip.decompress(path.read_bytes()))]
    trips = [fixes for fixes in trips if max(list_steps_m(fixes)) < MAX_STEP_M]
    owed = np.array(list(map(compute_owed, trips)))
    for name, is_locked in (("with GPS", False), ("with a locked phone", True)):
        paid, held = np.array([drive(fixes, is_locked=is_locked) for fixes in trips]).T
        error = paid / owed - 1
        print(
            f"{len(trips)} trips {name}: {np.mean(error < -TOLERANCE):.1%} are over {TOLERANCE:.0%} short, "
            f"{np.mean(error > TOLERANCE):.1%} over; the total differs by {paid.sum() / owed.sum() - 1:+.1%}; "
            f"pay is held in {np.count_nonzero(held)}"
        )


if __name__ == "__main__":
    main(Path(sys.argv[1]))
