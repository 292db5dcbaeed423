"""How closely does a calibrated replay match the recorded waits on held-out days?

Run it with ``python -m examples.studies.realism dfmonth.csv analyze_me.csv --out DIRECTORY``.
"""

import argparse
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

import matplotlib as mpl
import polars as pl
from matplotlib.figure import Figure

from examples.studies.report import COLOURS

ASSUMED_BOARDING_S = 60
PERCENTILES = (25, 50, 90, 99)


def convert_austin(source: Path) -> pl.DataFrame:
    """Return RideAustin's rides as requests. The wait is the driving time that the platform estimated at dispatch."""
    arrival = pl.col("started_on") - pl.duration(seconds=ASSUMED_BOARDING_S)
    return pl.read_csv(source, try_parse_dates=True, infer_schema_length=None).select(
        request_id="RIDE_ID",
        request_time=arrival - pl.duration(seconds="driving_time_to_rider"),
        pickup_latitude="start_location_lat",
        pickup_longitude="start_location_long",
        dropoff_latitude="end_location_lat",
        dropoff_longitude="end_location_long",
        recorded_courier_id="driver_id",
        recorded_arrive_time=arrival,
        recorded_pickup_time="started_on",
        recorded_dropoff_time="completed_on",
        recorded_distance_m="distance_travelled",
        recorded_fare_minor=(pl.col("total_fare") * 100).round().cast(int),
    )


def convert_manhattan(source: Path) -> pl.DataFrame:
    """Return the deliveries as requests. The source has a row for each item of an order."""
    times = pl.col("^when_.*$").str.to_datetime("%Y-%m-%d %H:%M:%S%.f").dt.replace_time_zone("America/New_York")
    orders = pl.read_csv(source).unique("delivery_id", keep="first").with_columns(times)
    return orders.select(
        request_id="delivery_id",
        kind=pl.lit("delivery"),
        request_time="when_the_delivery_started",
        pickup_latitude="pickup_lat",
        pickup_longitude="pickup_lon",
        dropoff_latitude="dropoff_lat",
        dropoff_longitude="dropoff_lon",
        recorded_courier_id="jumpman_id",
        recorded_arrive_time="when_the_Jumpman_arrived_at_pickup",
        recorded_pickup_time="when_the_Jumpman_left_pickup",
        recorded_dropoff_time="when_the_Jumpman_arrived_at_dropoff",
    )


def calibrate(requests: pl.DataFrame, time_zone: str, out: Path) -> pl.DataFrame:
    """Run `gig calibrate`, and return the state and the recorded and replayed wait (s) of each held-out request."""
    trace = out.with_suffix(".csv")
    requests.sort("request_time", "request_id").write_csv(trace, datetime_format="%Y-%m-%dT%H:%M:%S%:z")
    command = [sys.executable, "-m", "gig", "calibrate", str(trace), "--time-zone", time_zone, "--out", str(out)]
    subprocess.run(command, check=True)

    replayed = pl.read_parquet(out / "*/jobs.parquet").select(
        "job_id", "state", replayed=(pl.col("arrive_time") - pl.col("request_time")).dt.total_seconds()
    )
    recorded = requests.select(
        job_id=pl.col("request_id").cast(str),
        recorded=(pl.col("recorded_arrive_time") - pl.col("request_time")).dt.total_seconds(),
    )
    return replayed.join(recorded, on="job_id")


def format_table(cities: Mapping[str, pl.DataFrame]) -> str:
    """Return a Markdown table that compares the recorded and replayed waits in each city."""
    lines = ["| held-out days | recorded | replayed | error |", "| --- | ---: | ---: | ---: |"]
    for city, jobs in cities.items():
        rows = {"completed jobs": (len(jobs), len(jobs.filter(state="completed")))}
        for percent in PERCENTILES:
            rows[f"wait, p{percent} (s)"] = jobs.select("recorded", "replayed").quantile(percent / 100).row(0)

        for name, (recorded, replayed) in rows.items():
            lines.append(
                f"| {city}: {name} | {recorded:,.0f} | {replayed:,.0f} | {100 * (replayed / recorded - 1):+z.0f} % |"
            )

        correlation = jobs.drop_nulls().select(pl.corr("recorded", "replayed", method="spearman")).item()
        lines.append(f"| {city}: rank correlation of single waits | | {correlation:.2f} | |")
    return "\n".join(lines)


def draw_figure(cities: Mapping[str, pl.DataFrame], path: Path) -> None:
    """Write a figure with the cumulative distributions of the waits in each city."""
    shares = [percent / 100 for percent in range(100)]
    figure = Figure((9, 3.2), layout="constrained")
    for axes, (city, jobs) in zip(figure.subplots(ncols=len(cities)), cities.items(), strict=True):
        for name, colour in zip(("recorded", "replayed"), COLOURS, strict=False):
            minutes = jobs[name] / 60
            axes.plot([minutes.quantile(share) for share in shares], shares, color=colour, label=name)

        axes.set(title=city, xlabel="wait until the courier arrives (min)", ylabel="cumulative share of jobs")
        axes.spines[["top", "right"]].set_visible(False)
        axes.legend(frameon=False)

    with mpl.rc_context({"svg.fonttype": "none", "svg.hashsalt": "study"}):
        figure.savefig(path, metadata={"Date": None})


def main(arguments: list[str]) -> None:
    """Calibrate both cities, print the comparison and save the figure."""
    parser = argparse.ArgumentParser("python -m examples.studies.realism", description=__doc__)
    parser.add_argument("austin", type=Path, help="dfmonth.csv")
    parser.add_argument("manhattan", type=Path, help="analyze_me.csv")
    parser.add_argument("--out", type=Path, required=True, help="folder for the results, created if missing")
    options = parser.parse_args(arguments)

    austin = convert_austin(options.austin)
    manhattan = convert_manhattan(options.manhattan)
    options.out.mkdir(parents=True, exist_ok=True)
    cities = {
        "Austin": calibrate(austin, "America/Chicago", options.out / "austin"),
        "Manhattan": calibrate(manhattan, "America/New_York", options.out / "manhattan"),
    }

    draw_figure(cities, options.out / "realism.svg")
    print(format_table(cities))


if __name__ == "__main__":
    main(sys.argv[1:])
