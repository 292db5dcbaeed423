"""Simulate a quest, a $20 bonus for completing 8 jobs, and print its effect on hours online and earnings.

The results follow from these assumptions, which are not fitted to data:

- Couriers work more when they expect to earn more (the "reactions" behaviour), but never beyond their shift.
- Within 3 jobs of the target, they spread the bonus over the remaining jobs and expect 2 jobs per hour.
- The bonus is part of the last job's pay. Like any pay, it raises what couriers expect afterwards, even though it
  cannot be earned twice, and so attracts additional couriers.
"""

from dataclasses import replace
from functools import partial

import polars as pl
from scipy import stats

from gig import research

MAX_JOBS_LEFT = 3
JOBS_PER_HOUR = 2


def pay_bonus(target_jobs: int, bonus: int, offer: research.practices.PayProblem) -> int:
    """Add the bonus, in dollars, to the job that completes the quest."""
    return offer.pay + 100 * bonus if offer.nth_job == target_jobs else offer.pay


def chase_bonus(target_jobs: int, bonus: int, choice: research.behaviour.Choice) -> float:
    """Raise the expected earnings of a courier who is close to the target."""
    if choice.kind == "work":
        jobs_left = target_jobs - choice.completed_jobs
        if 0 < jobs_left <= MAX_JOBS_LEFT:
            choice = replace(choice, expected_hourly=choice.expected_hourly + bonus / jobs_left * JOBS_PER_HOUR)
    return research.behaviour.built_in_behaviour(choice)


def main(target_jobs: int = 8, bonus: int = 20, requests: int = 150, couriers: int = 21, seeds: int = 5) -> None:
    """Compare an evening with and without the quest."""
    quest = research.Variant(
        "quest", pay=partial(pay_bonus, target_jobs, bonus), behaviour=partial(chase_bonus, target_jobs, bonus)
    )
    trace = research.generate_trace(requests, couriers, hours=(16, 20))
    results = research.compare(trace, ["plain", quest], seeds=seeds, behaviour="lively+reactions")

    hours = pl.sum_horizontal("p1_s", "p2_s", "p2w_s", "p3_s").sum() / 3600
    earnings = pl.sum("earned_minor") / 100
    measures = {"Hours online": hours, "Earnings, $": earnings, "Earnings, $/h": earnings / hours}

    print(f"All couriers together, with 95 % confidence intervals over {seeds} seeds:")
    for name, measure in measures.items():
        by_seed = results.couriers.group_by("policy", "seed").agg(value=measure).pivot("policy", index="seed")
        baseline = by_seed["plain"].to_numpy()
        changes = by_seed["quest"].to_numpy() - baseline
        mean = changes.mean()
        margin = stats.t.ppf(0.975, seeds - 1) * stats.sem(changes)
        print(f"{name}: {baseline.mean():.1f}, change {mean:+.1f} ({mean - margin:+.1f} to {mean + margin:+.1f})")


if __name__ == "__main__":
    main()
