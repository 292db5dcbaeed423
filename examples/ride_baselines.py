"""Compare the rides preset with simple baselines for a given fleet size.

python -m examples.ride_baselines --cars 70 [--requests FILE] [--realistic]
"""

from datetime import timedelta
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated

import numpy as np
import polars as pl
import typer
from rich.progress import track
from scipy.optimize import linear_sum_assignment

from examples.repositioning import follow_demand
from examples.studies import manhattan
from gig import research

MANHATTAN_REQUESTS = 500
# The outskirts are this fraction of the pickups, taking those furthest from the median pickup.
OUTSKIRTS_SHARE = 0.2
KM_PER_DEGREE = 111.195
FIXED_RADIUS = {"matching.adaptive_reach": None}

# These values are assumptions, not estimates from data.
REALISTIC_PEOPLE = """
clients.patience.assigned_grace_s = 300.0
clients.boarding = { median_s = 45.0, sigma = 0.7 }
couriers.acceptance = { model = "logit", intercept = 0.6, pay_per_hour = 0.05, pickup_minutes = -0.12 }
couriers.answer = { median_s = 9.0, sigma = 0.5, silent_share = 0.03 }
couriers.legs.sigma = 0.2
couriers.idle = { model = "return", after_s = 300.0 }
"""


def by_pickup_time(problem: research.matching.MatchingProblem) -> list[tuple[int, int]]:
    """Match as many jobs as possible with the lowest total pickup time, however long they have waited."""
    pairs = zip(*linear_sum_assignment(np.minimum(problem.pickup_s, 1e6)), strict=True)
    return [(int(job), int(car)) for job, car in pairs if np.isfinite(problem.pickup_s[job, car])]


VARIANTS = [
    research.Variant("rides", "rides"),
    research.Variant("pickup-time", research.load_policy("rides", FIXED_RADIUS), matcher=by_pickup_time),
    research.Variant("oldest-first", research.load_policy("rides", FIXED_RADIUS | {"matching.weights.job_age": 5.0})),
    research.Variant("look-ahead", research.load_policy("rides", {"matching.forward.horizon": "300s"})),
    research.Variant("repositioning", "rides", advice=follow_demand),
]


def draw_manhattan_hour(rng: np.random.Generator) -> pl.DataFrame:
    """Return an hour of requests sampled from Manhattan's taxi trip counts."""
    offsets_s = np.sort(rng.integers(3600, size=MANHATTAN_REQUESTS)).tolist()
    times = [manhattan.START + timedelta(seconds=offset_s) for offset_s in offsets_s]
    return manhattan.draw_trips(rng, MANHATTAN_REQUESTS).with_columns(request_time=pl.Series(times))


def draw_shifts(requests: pl.DataFrame, cars: int, rng: np.random.Generator) -> pl.DataFrame:
    """Return shifts that start at random drop-offs, and last from the first request until 20 min after the last."""
    return requests[rng.integers(len(requests), size=cars)].select(
        courier_id=pl.format("car-{}", pl.int_range(cars)),
        online_time=pl.lit(requests["request_time"].min()),
        offline_time=pl.lit(requests["request_time"].max()) + timedelta(minutes=20),
        latitude="dropoff_latitude",
        longitude="dropoff_longitude",
    )


def find_outskirts(requests: pl.DataFrame) -> list[str]:
    """Return the ids of the requests whose pickup is on the outskirts."""
    latitude = pl.col("pickup_latitude")
    longitude = pl.col("pickup_longitude")
    north = latitude - latitude.median()
    east = (longitude - longitude.median()) * latitude.radians().cos()
    return requests.top_k(round(OUTSKIRTS_SHARE * len(requests)), by=north**2 + east**2)["request_id"].to_list()


def compute_trip_km() -> pl.Expr:
    """Return the straight-line distance from each pickup to its drop-off."""
    latitude = (pl.col("pickup_latitude") + pl.col("dropoff_latitude")) / 2
    north = pl.col("dropoff_latitude") - pl.col("pickup_latitude")
    east = (pl.col("dropoff_longitude") - pl.col("pickup_longitude")) * latitude.radians().cos()
    return KM_PER_DEGREE * (north**2 + east**2).sqrt()


def summarise(results: research.Results, requests: pl.DataFrame) -> pl.DataFrame:
    """Return one row of figures for a replay. Waits are those of the riders who were served."""
    is_served = pl.col("state") == "completed"
    is_outer = pl.col("job_id").is_in(find_outskirts(requests))
    trips = requests.select(job_id="request_id", trip_km=compute_trip_km())
    wait_s = pl.col("wait_s")
    return (
        results.jobs.join(trips, on="job_id")
        .group_by("policy")
        .agg(
            served=is_served.sum(),
            wait_s=wait_s.mean(),
            paid_km=pl.col("trip_km").filter(is_served).sum(),
            to_pickup_min=results.couriers["p2_s"].sum() / 60,
            km=results.couriers["metres"].sum() / 1000,
            centre_pct=100 * is_served.filter(~is_outer).mean(),
            centre_p90_s=wait_s.filter(~is_outer).quantile(0.9),
            outskirts_pct=100 * is_served.filter(is_outer).mean(),
            outskirts_p90_s=wait_s.filter(is_outer).quantile(0.9),
        )
    )


def main(
    cars: Annotated[int, typer.Option(min=1, help="The fleet size.")] = 70,
    requests: Annotated[Path | None, typer.Option(exists=True, help="A CSV trace. Default: Manhattan.")] = None,
    seeds: Annotated[int, typer.Option(min=1, help="The number of replays to average.")] = 5,
    patience_s: Annotated[float, typer.Option(min=1, help="The Weibull scale of riders' patience.")] = 600,
    realistic: Annotated[bool, typer.Option(help="Let drivers decline offers, and riders cancel a late car.")] = False,
) -> None:
    """Print the rides served, waits and distance under each dispatch rule."""
    people = f'name = "people"\nclients.patience.scale_s = {patience_s}\nclients.patience.shape = 1.4\n'
    if realistic:
        people += REALISTIC_PEOPLE

    rows = []
    for seed in track(range(1, seeds + 1), "Replaying", transient=True):
        rng = np.random.default_rng(seed)
        rides = pl.read_csv(requests, try_parse_dates=True) if requests else draw_manhattan_hour(rng)
        rides = rides.with_columns(request_id=pl.format("ride-{}", pl.int_range(len(rides))))

        with TemporaryDirectory() as folder:
            trace = Path(folder, "rides.csv")
            rides.write_csv(trace)
            draw_shifts(rides, cars, rng).write_csv(trace.with_suffix(".shifts.csv"))
            behaviour = Path(folder, "people.toml")
            behaviour.write_text(people, "utf-8")

            for variant in VARIANTS:
                results = research.replay(trace, variant, seed=seed, behaviour=behaviour)
                rows.append(summarise(results, rides))

    with pl.Config(tbl_cols=-1, tbl_width_chars=150, float_precision=0, tbl_hide_column_data_types=True):
        print(pl.concat(rows).group_by("policy", maintain_order=True).mean())


if __name__ == "__main__":
    typer.run(main)
