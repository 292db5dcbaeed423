"""Earnings after a nudge are those of the next 30 minutes."""

from __future__ import annotations

from collections import Counter

import numpy as np
import pytest

from dispatcher.core.times import HOUR_US
from dispatcher.measures import Reading
from dispatcher.measures.catalogue.governmentality.nudges import nudges
from gig.v1 import pb
from tests.dispatcher.measures.recomputed import Day


@pytest.mark.full
def test_followed_nudges_and_earnings_afterwards(day: Day, reading: Reading) -> None:
    names = {n: name.removeprefix("NUDGE_OUTCOME_").lower() for name, n in pb.NudgeOutcome.items()}
    closed = [(at, body.courier_id, names[body.outcome]) for at, body in day.bodies("nudge_closed")]
    found = nudges(reading)
    for name in ("followed", "not_followed"):
        over = [(at, who) for at, who, outcome in closed if outcome == name and at + HOUR_US // 2 <= day.end_us]
        earned = [day.earnings(at, at + HOUR_US // 2)[who] for at, who in over]
        assert found[f"earned after, {name}"] == pytest.approx(np.mean(earned))
    outcomes = Counter(outcome for _, _, outcome in closed)
    compared = outcomes["followed"] + outcomes["not_followed"]
    assert found["followed share"] == pytest.approx(outcomes["followed"] / compared)
