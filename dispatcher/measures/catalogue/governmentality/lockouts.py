"""Lockouts, where a courier cannot go online because their account has been restricted or ended."""

from collections import Counter
from dataclasses import dataclass, field

from dispatcher.core.times import DAY_US
from dispatcher.measures.accumulators import on, ratio
from dispatcher.measures.catalogue.governmentality.churn import LEFT_AFTER_US
from dispatcher.measures.declaration import Family, Value, counter, measure, to_samples
from dispatcher.measures.reading import Reading
from dispatcher.measures.records.records import Records
from dispatcher.measures.units import Unit
from gig.v1 import pb

# The notice period required by New York City's lockout rules.
NOTICE_US = 3 * DAY_US
NOTICES = ("under_72h", "72h_or_more")


@dataclass(slots=True)
class Lockouts:
    """Lockouts of couriers who were online in the preceding 28 days. Each lockout counts for at most 28 days.

    Attributes:
        since_us: When each current lockout started, keyed by courier ID.
        ended_us: The total duration of past lockouts.
        notices: Lockout counts by notice given, measured from when the review was opened.
    """

    since_us: dict[str, int] = field(default_factory=dict)
    ended_us: int = 0
    notices: Counter[str] = field(default_factory=Counter)

    @on("standing_changed", keeps_state=True)
    def change(self, body: pb.StandingChanged, records: Records) -> None:
        person_id = body.change.person_id
        now_us = records.now_us
        since_us = self.since_us.get(person_id)

        if body.change.after < pb.STANDING_LEVEL_RESTRICTED:
            if since_us is not None:
                del self.since_us[person_id]
                self.ended_us += _compute_locked_us(since_us, records)
            return

        courier = records.couriers.get(person_id)
        is_active = courier is not None and now_us - courier.last_seen_us <= LEFT_AFTER_US
        if since_us is None and is_active:
            self.since_us[person_id] = now_us
            opened_us = records.review_opened_us(body.change.review_id)
            is_short_notice = opened_us is None or now_us - opened_us < NOTICE_US
            if records.is_in_window:
                self.notices["under_72h" if is_short_notice else "72h_or_more"] += 1

    def rename(self, person_id: str, pseudonym: str) -> None:
        self.since_us = {pseudonym if name == person_id else name: since for name, since in self.since_us.items()}

    def total_us(self, records: Records) -> int:
        """Return the total duration of all lockouts so far."""
        return self.ended_us + sum(_compute_locked_us(since_us, records) for since_us in self.since_us.values())


def _compute_locked_us(since_us: int, records: Records) -> int:
    return records.window.overlap_us(since_us, min(records.now_us, since_us + LEFT_AFTER_US))


@measure(
    "lockouts",
    family=Family.GOVERNMENTALITY,
    name="Lockouts",
    unit=Unit.SHARE,
    parts={"share of time": "share of time", "under 72 h notice": "with less than 72 hours' notice"},
    formula="time locked out divided by (time locked out plus online time); lockouts with less than 72 hours' notice "
    "divided by all lockouts",
    source="New York City Taxi and Limousine Commission, lockout rules of 2025",
    accumulator=Lockouts,
    metrics=(
        counter(
            "gig_lockouts",
            "Active couriers whose account was restricted or ended, by notice given",
            lambda reading: to_samples(reading[Lockouts].notices, NOTICES),
            {"notice": ", ".join(NOTICES)},
        ),
    ),
)
def lockouts(reading: Reading) -> Value:
    """The share of time that active couriers cannot go online because their account is restricted or ended.

    Also reports the share of lockouts with less than 72 hours' notice, counted from when the review was opened. Only a
    human can lock a courier out.
    """
    totals = reading[Lockouts]
    online_us = reading.time.online_us
    locked_us = totals.total_us(reading.records)

    return {
        "share of time": ratio(locked_us, locked_us + online_us),
        "under 72 h notice": ratio(totals.notices["under_72h"], totals.notices.total()),
    }
