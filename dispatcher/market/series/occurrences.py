"""Track the past and upcoming pickups of a recurring job (a series).

Each pickup is used exactly once: it is either placed as a job, missed or skipped. ``used_count`` is the total across
every recurrence rule the series has had, and is capped by the rule's COUNT. The series also records the pickups used in
the last few days. When the rule changes, each of these is matched to a pickup under the new rule, so that none is
duplicated or lost.
"""

from collections.abc import Iterator
from itertools import islice, takewhile

from dispatcher.core.times import DAY_US, SECOND, set_time, timestamp, timestamp_us
from dispatcher.market.series.recurrence import Pickups
from gig.v1 import pb

PLACED = pb.PICKUP_OUTCOME_PLACED
CANCELLED = pb.PICKUP_OUTCOME_CANCELLED
NO_JOB = pb.PICKUP_OUTCOME_NO_JOB
# Number of upcoming pickups listed in a series record.
MAX_LISTED_PICKUPS = 5
# If a change moves a pickup across midnight by no more than this, it still counts as the same pickup.
MAX_PICKUP_SHIFT_US = 4 * 3600 * SECOND
# Upper bound on the gap between two times on the same date, even across time zones.
_SAME_DATE_US = 2 * DAY_US


class Agenda:
    """Reads and updates a series record. Times are market times in microseconds."""

    def __init__(self, series: pb.JobSeries) -> None:
        """Wrap a caller-owned record, which is modified in place. Raise InvalidField if its recurrence is invalid."""
        self.series = series
        self.pickups = Pickups(series.spec, series.recurrence)
        if not series.HasField("used_until_time"):
            series.used_until_time.CopyFrom(series.create_time)
            if series.next_times:
                self.use_until(timestamp_us(series.next_times[0]), PLACED)

    def iter_upcoming(self) -> Iterator[int]:
        """Yield the pickups that need a job, in order."""
        series = self.series
        count = self.pickups.count
        used_pickups = self._match_used_pickups()
        remaining_count = None if count is None else count - series.used_count
        skipped_dates = set(series.recurrence.skipped_dates)
        last_used_us = max(used_pickups, default=0)

        for at_us in self.pickups.iter_since(timestamp_us(series.used_until_time)):
            if at_us in used_pickups:
                needs_job = used_pickups[at_us].outcome == NO_JOB
            elif remaining_count is None:
                needs_job = True
            else:
                needs_job = remaining_count > 0
                remaining_count -= 1
                if not needs_job and at_us > last_used_us:
                    return

            if needs_job and self._format_date(at_us) not in skipped_dates:
                yield at_us

    def next_times(self) -> list[int]:
        """Return the upcoming pickup times to list in the record."""
        return list(islice(self.iter_upcoming(), MAX_LISTED_PICKUPS))

    def use(self, pickup_us: int, job_id: str) -> None:
        """Mark a pickup and any skipped ones before it as used. ``job_id`` is empty if placing the job failed."""
        pickup = self._match_used_pickups().get(pickup_us) or self._add(pickup_us, NO_JOB)
        pickup.CopyFrom(self._build_record(pickup_us, PLACED if job_id else NO_JOB))
        pickup.job_id = job_id
        self.use_until(pickup_us + 1)

    def use_until(self, end_us: int, outcome: pb.PickupOutcome.ValueType = NO_JOB) -> None:
        """Mark all pickups before ``end_us`` as used, and prune those too old to be affected by a change."""
        series = self.series
        used_pickups = self._match_used_pickups()
        from_us = timestamp_us(series.used_until_time)

        for at_us in takewhile(lambda at_us: at_us < end_us, self.pickups.iter_since(from_us)):
            if at_us not in used_pickups and (self.pickups.count is None or series.used_count < self.pickups.count):
                self._add(at_us, NO_JOB if self._format_date(at_us) in series.recurrence.skipped_dates else outcome)
        set_time(series.used_until_time, max(from_us, end_us))

        # Jobs are placed up to a day ahead, so ``end_us`` can be a day after the current time.
        cutoff_us = end_us - DAY_US - _SAME_DATE_US
        recent_pickups = [pickup for pickup in series.used if timestamp_us(pickup.pickup_time) >= cutoff_us]
        del series.used[:]
        series.used.extend(recent_pickups)

    def reopen(self, now_us: int, has_other_places: bool) -> None:
        """Re-evaluate all future pickups after the series has changed.

        A cancelled job stays cancelled unless its pickup time or its locations have changed.
        """
        set_time(self.series.used_until_time, now_us)
        for at_us, pickup in self._match_used_pickups().items():
            if pickup.outcome == CANCELLED and (has_other_places or at_us != timestamp_us(pickup.pickup_time)):
                pickup.outcome = NO_JOB

    def _match_used_pickups(self) -> dict[int, pb.UsedPickup]:
        """Match the used pickups to the current rule's pickups, and return them keyed by the matched time.

        Each matches the nearest pickup on the same date or within MAX_PICKUP_SHIFT_US. Placed jobs are matched first.
        """
        used_pickups = self.series.used
        if not used_pickups:
            return {}

        times = [timestamp_us(pickup.pickup_time) for pickup in used_pickups]
        end_us = max(times) + _SAME_DATE_US
        nearby_times = takewhile(lambda at_us: at_us < end_us, self.pickups.iter_since(min(times) - _SAME_DATE_US))
        dates = {at_us: self._format_date(at_us) for at_us in nearby_times}

        pairs = []
        for index, pickup in enumerate(used_pickups):
            for at_us, day in dates.items():
                shift_us = abs(at_us - times[index])
                if day == pickup.date or shift_us <= MAX_PICKUP_SHIFT_US:
                    pairs.append((pickup.outcome != PLACED, shift_us, at_us, index))
        pairs.sort()

        matches: dict[int, int] = {}
        for _, _, at_us, index in pairs:
            if at_us not in matches and index not in matches.values():
                matches[at_us] = index
        return {at_us: used_pickups[index] for at_us, index in matches.items()}

    def _add(self, pickup_us: int, outcome: pb.PickupOutcome.ValueType) -> pb.UsedPickup:
        self.series.used_count += 1
        self.series.used.append(self._build_record(pickup_us, outcome))
        return self.series.used[-1]

    def _build_record(self, pickup_us: int, outcome: pb.PickupOutcome.ValueType) -> pb.UsedPickup:
        return pb.UsedPickup(pickup_time=timestamp(pickup_us), date=self._format_date(pickup_us), outcome=outcome)

    def _format_date(self, time_us: int) -> str:
        return self.pickups.to_date(time_us).isoformat()
