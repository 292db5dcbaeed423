"""How do pay floors based on engaged time or online time affect how long couriers wait?"""

from collections.abc import Iterator
from typing import Any

from examples.studies.manhattan import replay_evening
from examples.studies.report import Row
from gig import research

FLEET = 60
CHANGES = {"matching.batch_window": "30s", "surge": None}
# Both floors guarantee the same to a courier who is engaged for 60 % of the time.
FLOORS: dict[str, dict[str, Any]] = {
    "no floor": {},
    "$50 an engaged hour": {
        "floors": [
            {"counts": "COUNTED_WORK_ENGAGED", "settled": "SETTLED_BY_PAY_PERIOD", "rates": [{"per_hour": 5000}]}
        ],
        "pay_period.length": "7d",
    },
    "$30 an online hour": {
        "floors": [{"counts": "COUNTED_WORK_ONLINE", "settled": "SETTLED_BY_SHIFT", "rates": [{"per_hour": 3000}]}]
    },
}
PANELS = ("earnings ($/h online)", "waiting for jobs (h)", "take rate (%)")


def run(seed: int, minutes: int = 90) -> Iterator[Row]:
    """Replay the same evening under each floor."""
    variants = [research.Variant(name, research.load_policy("plain", CHANGES | rule)) for name, rule in FLOORS.items()]

    evenings = replay_evening(variants, "reactions", seed=seed, minutes=minutes, per_hour=150, couriers=FLEET)
    for policy, measures, jobs in evenings:
        yield {
            "setting": f"usually {FLEET} couriers",
            "case": policy,
            "earnings ($/h online)": measures["Hourly earnings, online: mean"] / 100,
            "couriers who worked": measures["Hourly earnings, online: count"],
            "waiting for jobs (h)": measures["Courier time: P1"] / 3600,
            "rides": len(jobs.filter(state="completed")),
            "wait for a ride (s)": measures["wait_mean_s"],
            "take rate (%)": 100 * measures["Take rate: all"],
        }
