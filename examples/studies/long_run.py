"""Does a fare rise still raise hourly earnings once couriers can enter the market?"""

from collections.abc import Iterator
from pathlib import Path

from examples.studies.manhattan import replay_evening
from examples.studies.report import Row
from gig import research

FLEET = 130
REQUESTS_PER_HOUR = 400
RISE = 1.1
RATES = ("base", "per_km", "per_minute", "minimum")
CHANGES = {"matching.batch_window": "15s", "surge": None}
BEHAVIOUR = str(Path(__file__).with_name("fixed_fleet.toml"))
MAX_STEPS = 3
EARNINGS = "earnings ($/h online)"
PANELS = (EARNINGS, "couriers", "wait for a ride (s)")


def run(seed: int, minutes: int = 90) -> Iterator[Row]:
    """Replay an evening at the usual fares, then at higher fares with the same fleet and with free entry."""
    before = _measure(_build_policy(1.0), FLEET, seed, minutes)
    yield {"setting": "fares and pay +10 %", "case": "before", **before}

    raised = _build_policy(RISE)
    after = _measure(raised, FLEET, seed, minutes)
    yield {"setting": "fares and pay +10 %", "case": "same fleet", **after}

    # Couriers enter until hourly earnings are back where they were. Total pay hardly depends on the fleet's size, so
    # scaling the fleet by the gain converges in a few steps.
    for _ in range(MAX_STEPS):
        fleet = round(after["couriers"] * after[EARNINGS] / before[EARNINGS]) if before[EARNINGS] else FLEET
        if fleet == after["couriers"]:
            break
        after = _measure(raised, fleet, seed, minutes)
    yield {"setting": "fares and pay +10 %", "case": "free entry", **after}


def _build_policy(factor: float) -> research.Policy:
    policy = research.load_policy("plain", CHANGES)
    for tariff in (*policy.fares, *policy.pays):
        for rate in RATES:
            setattr(tariff, rate, round(getattr(tariff, rate) * factor))
    return policy


def _measure(policy: research.Policy, fleet: int, seed: int, minutes: int) -> dict[str, float]:
    variants = [research.Variant("study", policy)]
    [(_, measures, jobs)] = replay_evening(
        variants, BEHAVIOUR, seed=seed, minutes=minutes, per_hour=REQUESTS_PER_HOUR, couriers=fleet
    )
    return {
        EARNINGS: measures["Hourly earnings, online: mean"] / 100,
        "couriers": fleet,
        "utilisation (%)": 100 * measures["Utilisation: all"],
        "rides": len(jobs.filter(state="completed")),
        "wait for a ride (s)": measures["wait_mean_s"],
    }
