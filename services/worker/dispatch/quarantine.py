"""Set aside the items that make rounds or deadlines fail, report them, and try them again with back-off."""

from __future__ import annotations

import logging
import secrets
from collections.abc import Callable
from dataclasses import dataclass, field

from dispatcher.market import Market, queries
from dispatcher.market.set_aside import NOTHING, SetAside
from services.worker.dispatch.isolating import Search
from services.worker.failures import LONGEST_BACK_OFF_S, BackOff, Failures, Loop

log = logging.getLogger(__name__)


@dataclass(slots=True)
class Incident:
    """One ``item`` that is set aside. ``since_us``: market time of the first failure.

    ``cause``: the last error, for operators. ``in_offer``: whether an offer failed, so that only another offer proves
    that the item works.
    """

    item: SetAside
    since_us: int
    incident_id: str = field(default_factory=lambda: secrets.token_hex(4))
    back_off: BackOff = field(default_factory=BackOff)
    attempts: int = 0
    cause: str = ""
    in_offer: bool = False

    def describe(self, market: Market) -> tuple[str, str]:
        """Return the id of the item's subject, and a message for operators with the problem and advice."""
        if self.item.jobs:
            (subject,) = self.item.jobs
            problem, advice = f"The job {subject} is left out of batch rounds", "cancel the job"
        elif self.item.couriers:
            subject = queries.courier_id(market, *self.item.couriers)
            problem = f"The courier {subject} is left out of batch rounds"
            advice = "ask the courier to go offline and online again"
        else:
            ((kind, subject),) = self.item.deadlines
            problem = f"The {kind.name.lower()} deadline of {subject} does not take effect"
            advice = "cancel its job or correct what the error names"
        return subject, (
            f"{problem}: {self.cause}. All others are served. The market tries it again with growing pauses of up to "
            f"{LONGEST_BACK_OFF_S / 60:.0f} min; it has failed {self.attempts} times. If it stays, {advice}. "
            f"The server's log has incident {self.incident_id}."
        )


class Quarantine:
    """The items that one loop has set aside. ``market_us``: returns the market time in microseconds."""

    def __init__(self, loop: Loop, failures: Failures, market_us: Callable[[], int]) -> None:
        self._loop, self._failures, self._market_us = loop, failures, market_us
        self.incidents: dict[SetAside, Incident] = {}

    def add(self, items: SetAside, error: BaseException, stage: str, *, in_offer: bool = False) -> None:
        """Set items aside, for longer after each failure. ``stage``: the work that failed, for reports."""
        for item in items.split():
            logged_as = self._failures.report(self._loop, error, stage)
            if item not in self.incidents:
                self.incidents[item] = Incident(item, self._market_us())
                log.error("incident %s: an item is set aside after %s", self.incidents[item].incident_id, logged_as)
            incident = self.incidents[item]
            incident.cause, incident.in_offer = f"{type(error).__name__} while {stage}", in_offer
            incident.attempts += 1
            incident.back_off.begin(self._failures.wall_s())
            if item.couriers and items.jobs:
                # The jobs of an offer are the likelier cause. The courier returns first, and meets other jobs.
                incident.back_off.until_s -= incident.back_off.pause_s / 2

    def add_found(self, search: Search[SetAside], stage: str) -> SetAside:
        """Set aside the items that failed in a search. Return them, with those that it could not check in time."""
        for item, error in search.failed.items():
            self.add(item, error, stage)
        for item in self.incidents.keys() & search.undecided:
            self.incidents[item].back_off.begin(self._failures.wall_s())
        if search.undecided:
            log.error("%s leaves out %d items that were not checked in time", self._loop.value, len(search.undecided))
        return NOTHING.union(*search.failed, *search.undecided)

    def paused(self) -> SetAside:
        """Return the items whose pause is not over."""
        now_s = self._failures.wall_s()
        return NOTHING.union(*(item for item, incident in self.incidents.items() if incident.back_off.left_s(now_s)))

    def release(self, left_out: SetAside, offered: SetAside = NOTHING) -> None:
        """Remove the items that took part in a computation that worked: all except those that were ``left_out``.

        An item that failed in an offer stays until it is among the ``offered``, or has not failed for a long time.
        """
        now_s = self._failures.wall_s()
        for item, incident in list(self.incidents.items()):
            if not item.without(left_out) or incident.back_off.left_s(now_s):
                continue
            if not incident.in_offer or not item.without(offered) or incident.back_off.ended_long_ago(now_s):
                del self.incidents[item]

    def keep_only(self, present: SetAside) -> None:
        """Remove the items that the market no longer has."""
        self.incidents = {item: incident for item, incident in self.incidents.items() if not item.without(present)}
