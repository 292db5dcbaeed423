"""Can higher demand lead to fewer completed rides when each request goes to the nearest idle courier?"""

from collections.abc import Iterator

from examples.studies.manhattan import replay_evening
from examples.studies.report import Row
from gig import research

REQUESTS_PER_HOUR = (120, 180, 300)
SOLVERS = {"first dispatch": "SOLVER_GREEDY_NEAREST", "batch matching": "SOLVER_MIN_COST_FLOW"}
CHANGES = {"matching.batch_window": "15s", "matching.max_reach": "30min", "jobs.max_wait": "5min", "surge": None}
PANELS = ("rides", "en route to a pickup (s)")


def run(seed: int, minutes: int = 60) -> Iterator[Row]:
    """Replay each level of demand with both solvers."""
    variants = [
        research.Variant(name, research.load_policy("plain", CHANGES | {"matching.solver": solver}))
        for name, solver in SOLVERS.items()
    ]

    for per_hour in REQUESTS_PER_HOUR:
        evenings = replay_evening(variants, "fixed", seed=seed, minutes=minutes, per_hour=per_hour, couriers=40)
        for policy, measures, jobs in evenings:
            rides = len(jobs.filter(state="completed"))
            yield {
                "setting": f"{per_hour} requests/h",
                "case": policy,
                "rides": rides,
                "en route to a pickup (s)": measures["Courier time: P2"] / rides,
            }
