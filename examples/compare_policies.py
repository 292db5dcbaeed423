"""Replay one day under two policies and compare waits and earnings, cell by cell as in a notebook.

Editors such as VS Code, Spyder and Jupytext show the parts between `# %%` lines as cells. Make a day first:

    gig trace generate day --requests 400 --couriers 40
    python compare_policies.py
"""

# %% The day, and how people act on it
from pathlib import Path

import polars as pl

from dispatcher import policy
from load_tests.research.experiments.design import Experiment, Variant
from load_tests.research.experiments.experiment import run_experiment
from load_tests.research.simulation.behaviour import settings

day = Path("day")
behaviour = settings.load("lively")

# %% Two policies that differ in one number: how long a round gathers jobs
plain = policy.load("plain")
patient = policy.load("plain")
patient.matching.batch_window.FromSeconds(60)
variants = (Variant("every 2 s", plain), Variant("every 60 s", patient))

# %% Replay the day under both, three times each. Both policies meet the same people and the same chance.
experiment = Experiment(trace=day, variants=variants, behaviour=behaviour, seeds=(1, 2, 3))
findings = run_experiment(experiment, Path("compared"))

# %% How long clients waited, in seconds
results = pl.DataFrame(pl.from_arrow(findings.results))
waits = results.filter(pl.col("measure") == "wait_mean_s")
print(waits.group_by("policy").agg(pl.col("value").mean().round(0).alias("mean wait, s")).sort("policy"))

# %% What a courier earned for each hour online, in dollars
hours = (pl.col("p1_s") + pl.col("p2_s") + pl.col("p2w_s") + pl.col("p3_s")) / 3600
couriers = pl.DataFrame(pl.from_arrow(findings.couriers)).with_columns(hourly=pl.col("earned_minor") / 100 / hours)
print(couriers.group_by("policy").agg(pl.col("hourly").median().round(2).alias("median, $/h")).sort("policy"))

# %% Every measure, with the uncertainty of each difference
print("Open compared/report.html for all measures and their confidence intervals.")
