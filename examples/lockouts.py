"""Simulate lockouts, which keep couriers offline at quiet times, and print their effect on hours and earnings.

The results follow from these assumptions, which are not fitted to data:

- Every third courier is locked out while less than 60 % of the fleet is busy. They finish their current job first.
- They try again every 15 minutes, return where their shift began, and do not make up the lost time.
- Nobody changes their hours in response to earnings (the "lively" behaviour).

Time spent locked out is not time online, so hourly earnings can rise even though couriers take home less.
"""

from functools import partial

import polars as pl
from scipy import stats

from gig import research


def lock_out(min_utilisation: float, choice: research.behaviour.Choice) -> float:
    """Keep every third courier offline while the fleet's utilisation is low."""
    if choice.kind == "work" and choice.courier % 3 == 0 and choice.fleet_utilisation < min_utilisation:
        return 0.0
    return research.behaviour.built_in_behaviour(choice)


def main(min_utilisation: float = 0.6, requests: int = 150, couriers: int = 21, seeds: int = 5) -> None:
    """Compare an evening with and without lockouts."""
    lockouts = research.Variant("lockouts", behaviour=partial(lock_out, min_utilisation))
    trace = research.generate_trace(requests, couriers, hours=(16, 20))
    results = research.compare(trace, ["plain", lockouts], seeds=seeds, behaviour="lively")

    hours = pl.sum_horizontal("p1_s", "p2_s", "p2w_s", "p3_s").sum() / 3600
    earnings = pl.sum("earned_minor") / 100
    measures = {"Hours online": hours, "Earnings, $": earnings, "Earnings, $/h": earnings / hours}

    print(f"All couriers together, with 95 % confidence intervals over {seeds} seeds:")
    for name, measure in measures.items():
        by_seed = results.couriers.group_by("policy", "seed").agg(value=measure).pivot("policy", index="seed")
        baseline = by_seed["plain"].to_numpy()
        changes = by_seed["lockouts"].to_numpy() - baseline
        mean = changes.mean()
        margin = stats.t.ppf(0.975, seeds - 1) * stats.sem(changes)
        print(f"{name}: {baseline.mean():.1f}, change {mean:+.1f} ({mean - margin:+.1f} to {mean + margin:+.1f})")


if __name__ == "__main__":
    main()
