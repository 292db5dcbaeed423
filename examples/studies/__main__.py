"""Run a study, print its summary tables, and save the results (NAME.csv) and figure (NAME.svg)."""

import argparse
import sys
from pathlib import Path

import polars as pl

from examples.studies import long_run, pay_floors, surge, threshold, wild_goose_chase
from examples.studies.report import draw_figure, format_tables

STUDIES = {
    "surge": surge,
    "threshold": threshold,
    "pay-floors": pay_floors,
    "long-run": long_run,
    "wild-goose-chase": wild_goose_chase,
}


def main(arguments: list[str]) -> None:
    """Run the study that the arguments name."""
    parser = argparse.ArgumentParser("python -m examples.studies", description=__doc__)
    parser.add_argument("name", choices=STUDIES)
    parser.add_argument("--out", type=Path, required=True, help="folder for the results, created if missing")
    parser.add_argument("--seeds", type=int, default=4, help="use the seeds 1 to SEEDS (default: 4)")
    options = parser.parse_args(arguments)

    if options.seeds < 2:
        parser.error("--seeds must be at least 2")
    try:
        options.out.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        parser.error(f"--out {options.out}: {error.strerror}; choose another folder")

    study = STUDIES[options.name]
    rows = pl.DataFrame([{"seed": seed, **row} for seed in range(1, options.seeds + 1) for row in study.run(seed)])

    rows.write_csv(options.out / f"{options.name}.csv")
    draw_figure(rows, study.PANELS, options.out / f"{options.name}.svg")
    print(format_tables(rows))


if __name__ == "__main__":
    main(sys.argv[1:])
