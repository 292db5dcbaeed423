"""Compare the rides preset with a plain assignment when cars are scarce. See docs/benchmarks.md for the data.

python -m examples.ride_baselines [DAY...] [--data DIR]
"""

from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated

import numpy as np
import polars as pl
import typer
from rich.progress import track
from scipy import stats
from scipy.optimize import linear_sum_assignment

from examples.repositioning import follow_demand
from examples.ride_days import PICKUP, SOURCES, TRIP_KM, Day, compute_km
from gig import research

# The outskirts are this fraction of the pickups, taking those furthest from the median pickup.
OUTSKIRTS_SHARE = 0.2

PATIENT_PEOPLE = """
name = "people"
clients.patience.scale_s = 600.0
clients.patience.shape = 1.4
"""
# These values are assumptions, not estimates from data.
REALISTIC_PEOPLE = """
clients.patience.assigned_grace_s = 300.0
clients.boarding = { median_s = 45.0, sigma = 0.7 }
couriers.acceptance = { model = "logit", intercept = 0.6, pay_per_hour = 0.05, pickup_minutes = -0.12 }
couriers.answer = { median_s = 9.0, sigma = 0.5, silent_share = 0.03 }
couriers.legs.sigma = 0.2
couriers.idle = { model = "return", after_s = 300.0 }
"""
BEHAVIOURS = {"compliant": PATIENT_PEOPLE, "realistic": PATIENT_PEOPLE + REALISTIC_PEOPLE}


def by_pickup_time(problem: research.matching.MatchingProblem) -> list[tuple[int, int]]:
    """Match as many jobs as possible with the lowest total pickup time, however long they have waited."""
    pairs = zip(*linear_sum_assignment(np.minimum(problem.pickup_s, 1e6)), strict=True)
    return [(int(job), int(car)) for job, car in pairs if np.isfinite(problem.pickup_s[job, car])]


NO_LIMITS = {"matching.adaptive_reach": None}
PLAIN = research.Variant("plain", research.load_policy("rides", NO_LIMITS), matcher=by_pickup_time)
RULES = {
    variant.label: variant
    for variant in (
        research.Variant("rides", "rides"),
        research.Variant("oldest-first", research.load_policy("rides", NO_LIMITS | {"matching.weights.job_age": 5.0})),
        research.Variant("look-ahead", research.load_policy("rides", {"matching.forward.horizon": "5min"})),
        research.Variant("repositioning", "rides", advice=follow_demand),
    )
}


def replay(day: Day, variant: research.Variant, people: str, seed: int) -> pl.DataFrame:
    """Replay a day and return one row of figures. Waits are those of the riders who were served."""
    with TemporaryDirectory() as folder:
        trace = Path(folder, "day.csv")
        day.write_trace(trace)
        behaviour = Path(folder, "people.toml")
        behaviour.write_text(people, "utf-8")
        results = research.replay(trace, variant, seed=seed, behaviour=behaviour)

    pickup = [pl.col(name) for name in PICKUP]
    from_centre_km = compute_km([axis.median() for axis in pickup], pickup)
    is_outer = from_centre_km > from_centre_km.quantile(1 - OUTSKIRTS_SHARE)
    requests = day.requests.with_columns(job_id=pl.int_range(pl.len()).cast(str), is_outer=is_outer)
    measured = requests.filter(pl.col("at_s").is_between(*day.window_s))

    return measured.join(results.jobs.filter(state="completed").select("job_id", "wait_s"), on="job_id").select(
        rides=pl.len(),
        wait_s=pl.col("wait_s").mean(),
        paid_km=TRIP_KM.sum(),
        to_pickups_h=results.couriers["p2_s"].sum() / 3600,
        total_km=results.couriers["metres"].sum() / 1000,
        outskirts_rides=pl.col("is_outer").sum(),
        outskirts_p90_s=pl.col("wait_s").filter("is_outer").quantile(0.9),
    )


def compare(days: Sequence[Day], variant: research.Variant, people: str, title: str) -> dict[str, str]:
    """Return each figure's change from the plain assignment, with a 95 % t-interval over the paired replays."""
    pairs = [
        (replay(day, variant, people, seed), replay(day, PLAIN, people, seed))
        for seed, day in enumerate(track(days, title, transient=True), start=1)
    ]
    ours, plain = (pl.concat(rows).cast(float) for rows in zip(*pairs, strict=True))

    cells = {"plain": f"{plain['rides'].mean():,.0f} rides, {plain['wait_s'].mean():.0f} s"}
    for name in ours.columns:
        change = 100 * (ours[name] - plain[name]).to_numpy() / plain[name].mean()
        margin = stats.t.ppf(0.975, len(days) - 1) * stats.sem(change)
        cells[name] = f"{change.mean():+.1f} ± {margin:.1f}"
    return cells


def main(
    days: Annotated[list[str] | None, typer.Argument(help=f"Any of {', '.join(SOURCES)}. Default: manhattan.")] = None,
    data: Annotated[Path, typer.Option(help="The directory with the downloaded trips.")] = Path(),
    rule: Annotated[str, typer.Option(help=f"One of {', '.join(RULES)}.")] = "rides",
    cars: Annotated[int | None, typer.Option(min=1, help="The fleet size. Default: too few for the day.")] = None,
    seeds: Annotated[int, typer.Option(min=2, help="The number of paired replays.")] = 10,
) -> None:
    """Print how a dispatch rule differs from a plain assignment, in percent."""
    days = days or ["manhattan"]
    if rule not in RULES:
        raise typer.BadParameter(f"choose one of {', '.join(RULES)}", param_hint="--rule")
    for name in days:
        if name not in SOURCES:
            raise typer.BadParameter(f"there is no day {name!r}: choose from {', '.join(SOURCES)}")
        if not (data / SOURCES[name].file).exists():
            raise typer.BadParameter(f"{data / SOURCES[name].file} is missing: see docs/benchmarks.md for its source")

    rows = []
    for name in days:
        source = SOURCES[name]
        trips = source.read(data / source.file)
        drawn = [source.draw(trips, cars or source.cars, np.random.default_rng(seed)) for seed in range(1, seeds + 1)]
        for behaviour, people in BEHAVIOURS.items():
            cells = compare(drawn, RULES[rule], people, f"Replaying {name}, {behaviour}")
            rows.append({"day": name, "behaviour": behaviour} | cells)

    print(f"Change from the plain assignment in percent, with 95 % intervals over {seeds} seeds:")
    with pl.Config(tbl_cols=-1, tbl_rows=-1, tbl_width_chars=170, tbl_hide_column_data_types=True):
        print(pl.DataFrame(rows))


if __name__ == "__main__":
    typer.run(main)
