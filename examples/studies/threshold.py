"""Who is harmed by a minimum rating when some clients are biased against a group of couriers?"""

from collections.abc import Iterator
from pathlib import Path

import polars as pl

from examples.studies.report import Row
from gig import research

BEHAVIOUR = f"lively+{Path(__file__).with_suffix('.toml')}"
# Neither a watch nor a review changes who gets a job, so one replay can try a threshold with each.
CHANGES = {
    "matching.batch_window": "60s",
    "surge": None,
    "standing.rules": [
        {"name": name, "cause": "STANDING_CAUSE_SCORE_BELOW", "threshold": threshold, "min_count": 20, "level": level}
        for name, threshold, level in (
            ("strict", 4.5, "STANDING_LEVEL_WATCH"),
            ("default", 4.2, "STANDING_LEVEL_UNDER_REVIEW"),
        )
    ],
}
GROUPS = {
    "good work, A": (pl.col("quality") == 0) & (pl.col("group") == "A"),
    "good work, B": (pl.col("quality") == 0) & (pl.col("group") == "B"),
    "poor work": pl.col("quality") < 0,
}
PANELS = ("flagged at 4.2 (%)", "flagged at 4.5 (%)")


def run(seed: int, minutes: int = 24 * 60) -> Iterator[Row]:
    """Replay a generated day with two requests a minute, and yield a row for each group of couriers."""
    trace = research.generate_trace(2 * minutes, 40, seed=seed, hours=(0, max(minutes // 60, 1)), all_day=True)
    variant = research.Variant("two thresholds", research.load_policy("plain", CHANGES))
    couriers = research.replay(trace, variant, seed=seed, behaviour=BEHAVIOUR).couriers

    for name, is_member in GROUPS.items():
        group = couriers.filter(is_member)
        standings = group["worst_standing"].to_numpy()
        yield {
            "setting": "30 % of clients are biased",
            "case": name,
            "couriers": len(group),
            "ratings of each": group["ratings"].to_numpy().mean(),
            "last score (stars)": group["score"].to_numpy().mean(),
            "flagged at 4.2 (%)": 100 * (standings == "under_review").mean(),
            "flagged at 4.5 (%)": 100 * (standings != "good").mean(),
        }
