"""Earnings after a nudge are those of the next 30 minutes."""

from collections import Counter

import numpy as np
import pytest

from dispatcher import policy
from dispatcher.core.messages import copy_message
from dispatcher.core.times import HOUR_US
from dispatcher.measures.catalogue.governmentality.nudges import nudges
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from load_tests.simulation.busy_market import BusyMarket
from tests.dispatcher.measures.recomputed import Day


@pytest.mark.full
def test_followed_nudges_and_earnings_afterwards(monkeypatch: pytest.MonkeyPatch) -> None:
    # Surge is local and starts early, so that some nudges end before the courier gets a job.
    eager = policy.apply_changes(policy.load("city"), "surge.radius_metres = 700\nsurge.balance = 0.1")
    eager.nudges.valid_for.FromSeconds(180)
    monkeypatch.setattr(policy, "load", lambda _name: copy_message(eager))
    day = Day(BusyMarket(couriers=40, jobs_an_hour=120, hours=1.5).run())
    reading = compute_reading(day.log)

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
