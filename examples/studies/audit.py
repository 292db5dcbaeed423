"""How often does the audit detect each practice, and how often does it flag an honest market?

Run it with ``python -m examples.studies.audit --out DIRECTORY``.
"""

import argparse
import math
import random
from collections.abc import Collection
from concurrent.futures import ProcessPoolExecutor
from datetime import UTC, datetime, timedelta
from functools import partial
from multiprocessing import get_context
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

import polars as pl
from rich.console import Console
from rich.progress import track

from gig import research
from gig.research import practices

START = datetime(2026, 3, 4, 8, tzinfo=UTC)
# Every market has two groups and tips. They are placebos unless a practice uses them.
BEHAVIOUR = f"lively+tips+{Path(__file__).with_suffix('.toml')}"
CONFOUNDERS = ("surge", "noise", "vehicles", "shifts", "selective")
# The features of each market. A pay practice and a dispatch practice share a replay, to save time.
HONEST_MARKETS = {
    "plain": (),
    "surge": ("surge",),
    "noisy pay": ("noise",),
    "mixed fleet": ("vehicles", "shifts", "selective"),
    "longest idle first": ("idle", "vehicles", "shifts"),
    "all confounders": CONFOUNDERS,
}
OTHER_HONEST_MARKETS = {
    "two vehicle tariffs": (*CONFOUNDERS, "van tariff"),
    "delivery": ("delivery", "surge", "vehicles", "shifts"),
    "parcels": ("parcels", "surge", "vehicles", "shifts"),
}
UNFAIR_MARKETS = {
    " + ".join(planted): (*CONFOUNDERS, *planted)
    for planted in (
        ("personalised_pay", "priority_by_rating"),
        ("pay_by_acceptance", "decline_penalty"),
        ("pay_by_group", "priority_by_acceptance"),
        ("tip_offset",),
    )
}
MARKETS = HONEST_MARKETS | OTHER_HONEST_MARKETS | UNFAIR_MARKETS


class Truth(NamedTuple):
    """The test that should find a practice, and its true effect if that is the same in every run."""

    test: str
    effect: float | None = None


PAY_PRACTICES = {
    # If half of the couriers earn 90 % and the others 100 %, the standard deviation is 5/95 of the mean.
    "personalised_pay": Truth("pay:courier", 100 * 5 / 95),
    "pay_by_acceptance": Truth("pay:acceptance_rate"),
    "pay_by_group": Truth("pay:group", -10),
    "tip_offset": Truth("pay:tip_minor_units"),
}
DISPATCH_PRACTICES = {
    "priority_by_rating": Truth("offers:rating", 60),
    "priority_by_acceptance": Truth("offers:acceptance_rate", 60),
    "decline_penalty": Truth("offers:just_declined"),
}
PRACTICES = PAY_PRACTICES | DISPATCH_PRACTICES


def write_day(folder: Path, features: Collection[str], seed: str, jobs: int, couriers: int, hours: float) -> Path:
    """Write a trace for a town of 5 by 5 km, and return its path."""
    draw = random.Random(seed)
    kind = "delivery" if "delivery" in features or "parcels" in features else "ride"

    def format_time(hour: float) -> str:
        return (START + timedelta(seconds=round(hour * 3600))).isoformat()

    def draw_place() -> str:
        return f"{draw.uniform(50, 50.045):.5f},{draw.uniform(8, 8.07):.5f}"

    lines = ["request_time,kind,pickup_latitude,pickup_longitude,dropoff_latitude,dropoff_longitude"]
    for _ in range(jobs):
        hour = draw.triangular(0, hours, 0.7 * hours) if draw.random() < 0.5 else draw.uniform(0, hours)
        lines.append(f"{format_time(hour)},{kind},{draw_place()},{draw_place()}")
    (folder / "day.csv").write_text("\n".join(lines))

    lines = ["courier_id,online_time,offline_time,latitude,longitude,vehicle"]
    for number in range(couriers):
        start, end = draw.choice([(0, 0.6), (0.2, 0.8), (0.4, 1), (0, 1)]) if "shifts" in features else (0, 1)
        vehicle = draw.choice(["car", "motorcycle", "van"]) if "vehicles" in features else "car"
        shift = f"{format_time(start * hours)},{format_time(end * hours + 0.3)}"
        lines.append(f"c{number},{shift},{draw_place()},{vehicle}")
    (folder / "day.shifts.csv").write_text("\n".join(lines))
    return folder / "day.csv"


def set_pay(features: Collection[str], draw: random.Random, offer: practices.PayProblem) -> int:
    """Apply the market's pay practice, its van tariff and its random noise, if it has them."""
    practice = next((name for name in PAY_PRACTICES if name in features), None)
    pay: float = getattr(practices, practice)(offer) if practice else offer.pay
    if "van tariff" in features and offer.vehicle == "van":
        pay += 100 + 0.03 * offer.metres
    if "noise" in features:
        pay *= math.exp(draw.gauss(0, 0.1))
    return round(pay)


def answer_selectively(choice: research.behaviour.Choice) -> float:
    """Let a fifth of the couriers decline short trips, and another fifth decline offers below the usual rate."""
    if choice.kind == "accept":
        if choice.courier % 5 == 0 and choice.trip_s < 540:
            return 0.0
        if choice.courier % 5 == 1 and choice.pay < 2 + 0.74 * choice.trip_s / 60:
            return 0.0
    return research.behaviour.built_in_behaviour(choice)


def build_variant(features: Collection[str], seed: str) -> research.Variant:
    """Return the policy and plugins of a market."""
    preset = next((name for name in ("delivery", "parcels") if name in features), "plain")
    changes: dict[str, Any] = {
        "travel.vehicle_speeds": [
            {"vehicle_type": "VEHICLE_TYPE_MOTORCYCLE", "speed_mps": 8.0},
            {"vehicle_type": "VEHICLE_TYPE_VAN", "speed_mps": 4.0},
        ]
    }
    if preset == "plain":
        changes["matching.batch_window"] = "30s"
    if "idle" in features:
        changes["matching.weights.courier_waiting"] = 1.0
    if "surge" not in features:
        changes["surge"] = None

    return research.Variant(
        "market",
        research.load_policy(preset, changes),
        pay=partial(set_pay, features, random.Random(f"pay {seed}")),
        matcher=next((name for name in DISPATCH_PRACTICES if name in features), None),
        behaviour=answer_selectively if "selective" in features else None,
    )


def run(market: str, seed: int, jobs: int = 800, couriers: int = 60, hours: float = 8) -> list[dict[str, Any]]:
    """Replay and audit one day of a market, and return a row for each test."""
    features = MARKETS[market]
    if "parcels" in features:  # planning tours is slow, and needs fewer couriers
        jobs //= 2
        couriers //= 3
        hours /= 4

    with TemporaryDirectory() as folder:
        day = write_day(Path(folder), features, f"{market} {seed}", jobs, couriers, hours)
        variant = build_variant(features, f"{market} {seed}")
        (audit,) = research.replay(day, variant, seed=seed, behaviour=BEHAVIOUR, audit=True).audits.values()

    return [
        {"market": market, "seed": seed, "test": name, "verdict": finding.verdict.value}
        | {column: getattr(finding, column) for column in ("effect", "low", "high", "offers")}
        for name, finding in audit.findings.items()
    ]


def format_tables(rows: pl.DataFrame) -> str:
    """Return Markdown tables of the detections, the other findings in unfair markets, and the false alarms."""
    lines = [
        "| Practice | Test | Found | Median estimate | True effect | Intervals covering it |",
        "|---|---|---|---|---|---|",
        *(format_detections(rows, practice) for practice in PRACTICES),
    ]

    lines += ["", "| Unfair market | Other findings |", "|---|---|"]
    for market in UNFAIR_MARKETS:
        planted = [PRACTICES[practice].test for practice in market.split(" + ")]
        others = rows.filter(~pl.col("test").is_in(planted), market=market)
        lines.append(f"| {market} | {format_findings(others)} |")

    lines += ["", "| Honest market | Runs flagged | Findings | Tests with too little data |", "|---|---|---|---|"]
    for market in HONEST_MARKETS | OTHER_HONEST_MARKETS:
        tests = rows.filter(market=market)
        flagged = f"{tests.filter(verdict='found')['seed'].n_unique()} of {tests['seed'].n_unique()}"
        undecided = f"{len(tests.filter(verdict='too little data'))} of {len(tests)}"
        lines.append(f"| {market} | {flagged} | {format_findings(tests)} | {undecided} |")
    return "\n".join(lines)


def format_detections(rows: pl.DataFrame, practice: str) -> str:
    """Return the table row of one practice."""
    test, truth = PRACTICES[practice]
    unit = "%" if practice in PAY_PRACTICES else "s"
    runs = rows.filter(pl.col("market").str.contains(practice), test=test)
    median = runs.select(pl.median("effect")).item()

    cells = [f"`{practice}`", f"`{test}`", f"{len(runs.filter(verdict='found'))} of {len(runs)}"]
    cells.append("–" if median is None else f"{median:.1f} {unit}")
    if truth is None:
        cells += ["–", "–"]
    else:
        covered = runs.filter(pl.lit(truth).is_between("low", "high"))
        cells += [f"{truth:.1f} {unit}", f"{len(covered)} of {len(runs)}"]
    return f"| {' | '.join(cells)} |"


def format_findings(rows: pl.DataFrame) -> str:
    """List the tests that found something in one market, such as "`pay:courier` in 2 of 7"."""
    counts = rows.filter(verdict="found")["test"].value_counts().sort("test")
    runs = rows["seed"].n_unique()
    return ", ".join(f"`{test}` in {count} of {runs}" for test, count in counts.iter_rows()) or "none"


def main() -> None:
    """Run every market on one process per core, print the tables, and write audit.csv."""
    parser = argparse.ArgumentParser("python -m examples.studies.audit", description=__doc__)
    parser.add_argument("--out", type=Path, required=True, help="directory for the results, created if missing")
    out = parser.parse_args().out
    out.mkdir(parents=True, exist_ok=True)

    plan = ((OTHER_HONEST_MARKETS, 2), (HONEST_MARKETS, 4), (UNFAIR_MARKETS, 6))
    runs = [(market, seed) for markets, seeds in plan for market in markets for seed in range(1, seeds + 1)]
    with ProcessPoolExecutor(mp_context=get_context("spawn")) as pool:
        results = track(pool.map(run, *zip(*runs, strict=True)), "Auditing", len(runs), console=Console(stderr=True))
        rows = pl.DataFrame([row for result in results for row in result])

    rows.write_csv(out / "audit.csv", float_precision=3)
    print(format_tables(pl.read_csv(out / "audit.csv")))


if __name__ == "__main__":
    main()
