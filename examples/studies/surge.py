"""Who benefits from surge pricing when couriers are scarce, and when they are plentiful?"""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

import polars as pl

from examples.studies.manhattan import replay_evening
from examples.studies.report import Row
from gig import research

# The couriers who work at the usual pay, and the behaviour.
SETTINGS = {
    "shortage": (50, "lively+reactions"),
    "shortage, fixed fleet": (50, f"lively+{Path(__file__).with_name('fixed_fleet.toml')}"),
    "ample supply": (140, "lively+reactions"),
}
CHANGES = {"matching.batch_window": "15s"}
PANELS = ("rides", "waited in vain", "earnings ($/h online)")


def build_flat_rise(surge_jobs: pl.DataFrame) -> research.Variant:
    """Return the control: no surge, but every fare and pay rises by what surge added to the average completed ride."""
    policy = research.load_policy("plain", CHANGES)
    multiplier = surge_jobs.filter(state="completed")["surge_multiplier"].to_numpy().mean()
    fare_rise = (multiplier - 1) * policy.surge.additive_minor_units
    pay_rise = fare_rise * policy.surge.pass_through_basis_points / 10_000

    policy.ClearField("surge")
    for tariff, rise in ((policy.fares[0], fare_rise), (policy.pays[0], pay_rise)):
        tariff.base += round(rise)
        tariff.minimum += round(rise)
    return research.Variant("flat rise", policy)


def run(seed: int, minutes: int = 60) -> Iterator[Row]:
    """Replay the same clients in each setting, without surge, with it, and with a flat rise of the same size."""
    variants = [
        research.Variant("no surge", research.load_policy("plain", {**CHANGES, "surge": None})),
        research.Variant("surge", research.load_policy("plain", CHANGES)),
    ]

    for setting, (fleet, behaviour) in SETTINGS.items():
        replay = partial(replay_evening, behaviour=behaviour, seed=seed, minutes=minutes, per_hour=360, couriers=fleet)
        evenings = list(replay(variants))
        _, _, surge_jobs = evenings[-1]
        evenings += replay([build_flat_rise(surge_jobs)])

        for policy, measures, jobs in evenings:
            rides = jobs.filter(state="completed")
            clients = round(len(jobs) / (1 - measures["not_ordered_share"]))
            yield {
                "setting": setting,
                "case": policy,
                "rides": len(rides),
                "waited in vain": len(jobs) - len(rides),
                "did not order": clients - len(jobs),
                "wait for a ride (s)": measures["wait_mean_s"],
                "fare of a ride ($)": rides["fare_minor"].to_numpy().mean() / 100,
                "pay for a ride ($)": rides["pay_minor"].to_numpy().mean() / 100,
                "jobs with surge (%)": 100 * measures["Surge: share of jobs"],
                "earnings ($/h online)": measures["Hourly earnings, online: mean"] / 100,
                "couriers who worked": measures["Hourly earnings, online: count"],
                "couriers with surge pay (%)": 100 * measures["Who receives surge: share of couriers"],
                "top tenth's part of surge pay (%)": 100 * measures["Who receives surge: share of top tenth"],
                "platform's revenue ($)": jobs["platform_minor"].to_numpy().sum() / 100,
            }
