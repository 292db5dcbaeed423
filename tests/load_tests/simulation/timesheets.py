"""What simulated couriers know about their own time and pay: an oracle that never reads the market's events."""

from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto
from itertools import pairwise

import pytest

from gig.v1 import pb

POSITION_LIMIT_S = 1800
SILENCE_LIMIT_S = 7200
# The limits of a market from `gig init`.
POLICY = f"""\
extends = "plain"
[offers]
time_to_answer = "120s"
[couriers]
position_limit = "{POSITION_LIMIT_S}s"
contact_limit = "60s"
silence_limit = "{SILENCE_LIMIT_S}s"
"""
# About a third of the shifts have a closed page, a gap or both. Pickups are too short to earn waiting pay.
BEHAVIOUR = """\
[couriers]
answer.median_s = 4.0
acceptance = { model = "logit", intercept = 2.0 }
silence = { closed_page_share = 0.185, gap_share = 0.185, gap_median_minutes = 75.0 }
[clients]
boarding.median_s = 20.0
"""


class Activity(Enum):
    OFFLINE = auto()
    IDLE = auto()
    SILENT = auto()
    BEFORE_PICKUP = auto()
    ON_JOB = auto()


@dataclass(slots=True)
class Totals:
    """A fleet's pay in minor units, and its time in seconds."""

    pay_minor: float = 0.0
    online_s: float = 0.0
    unpaid_s: float = 0.0
    out_of_contact_s: float = 0.0

    @classmethod
    def from_metrics(cls, add_up: Callable[[str], float]) -> Totals:
        """Return the sums behind the dashboard's ratios, in a market without tips or expenses."""
        return cls(
            pay_minor=add_up("gig_pay_minor"),
            online_s=add_up("gig_courier_time_seconds"),
            unpaid_s=add_up("gig_unpaid_time_seconds"),
            out_of_contact_s=add_up("gig_out_of_contact_seconds"),
        )

    @property
    def hourly_minor(self) -> float:
        return 3600 * self.pay_minor / self.online_s

    @property
    def unpaid_share(self) -> float:
        return self.unpaid_s / self.online_s


class Timesheets:
    """The activities of couriers who do one job at a time. Times are in market seconds."""

    def __init__(self) -> None:
        self.offers: dict[str, pb.Offer] = {}
        self._changes = defaultdict[str, list[tuple[float, Activity]]](lambda: [(0.0, Activity.OFFLINE)])
        self._agreed_minor: dict[str, int] = {}
        self._leaving: set[str] = set()
        self._pay_minor = 0

    def note(self, courier_id: str, activity: Activity, at_s: float) -> None:
        """Record what a courier does from now on."""
        if activity != self.get_activity(courier_id):
            self._changes[courier_id].append((at_s, activity))

    def get_activity(self, courier_id: str) -> Activity:
        return self._changes[courier_id][-1][1]

    def note_tap(self, courier_id: str, tap: object, at_s: float) -> None:
        """Record a message that the courier has sent successfully."""
        match tap:
            case pb.GoOnline():
                self._leaving.discard(courier_id)
                self.note(courier_id, Activity.IDLE, at_s)
            case pb.GoOffline() if self.get_activity(courier_id) == Activity.ON_JOB:
                self._leaving.add(courier_id)
            case pb.GoOffline():
                self.note(courier_id, Activity.OFFLINE, at_s)
            case pb.OfferAnswer(answer=pb.ANSWER_ACCEPT):
                self._agreed_minor[courier_id] = self.offers[tap.offer_id].pay.minor_units
                self.note(courier_id, Activity.BEFORE_PICKUP, at_s)
            case pb.Progress(step=pb.PROGRESS_STEP_PICKED_UP) if self.get_activity(courier_id) != Activity.OFFLINE:
                # Going offline gives back a job that is not yet picked up, even if the pickup is reported next.
                self.note(courier_id, Activity.ON_JOB, at_s)
            case pb.Progress(step=pb.PROGRESS_STEP_COMPLETED):
                self._pay_minor += self._agreed_minor.pop(courier_id)
                self.note(courier_id, Activity.OFFLINE if courier_id in self._leaving else Activity.IDLE, at_s)

    def count_silent_couriers(self) -> int:
        return sum(any(activity == Activity.SILENT for _, activity in changes) for changes in self._changes.values())

    def add_up(self, until_s: float) -> Totals:
        """Return the totals. A silence counts as online up to the position limit, then as out of contact."""
        totals = Totals(pay_minor=self._pay_minor)
        for changes in self._changes.values():
            for (from_s, activity), (to_s, _) in pairwise([*changes, (until_s, Activity.OFFLINE)]):
                seconds = to_s - from_s
                if activity == Activity.SILENT:
                    totals.out_of_contact_s += max(min(seconds, SILENCE_LIMIT_S) - POSITION_LIMIT_S, 0)
                    seconds = min(seconds, POSITION_LIMIT_S)

                if activity != Activity.OFFLINE:
                    totals.online_s += seconds
                if activity not in (Activity.OFFLINE, Activity.ON_JOB):
                    totals.unpaid_s += seconds
        return totals


def check_totals(measured: Totals, truth: Totals, tolerance: float) -> None:
    """Assert that the market's figures match the couriers', in a run that would fail if silences counted in full."""
    assert truth.out_of_contact_s > 0.05 * truth.online_s
    assert measured.hourly_minor == pytest.approx(truth.hourly_minor, rel=tolerance)
    assert measured.unpaid_share == pytest.approx(truth.unpaid_share, rel=tolerance)
    assert measured.unpaid_s == pytest.approx(truth.unpaid_s, rel=tolerance)
    assert measured.out_of_contact_s == pytest.approx(truth.out_of_contact_s, rel=tolerance)
