"""Rules and invariants of the stateful models about series of jobs."""

from datetime import datetime
from itertools import pairwise
from zoneinfo import ZoneInfo

from hypothesis import strategies as st
from hypothesis.stateful import invariant, rule

from dispatcher.core.commands import Command
from dispatcher.core.times import DAY_US, SECOND, timestamp, timestamp_us
from dispatcher.market import queries
from dispatcher.market.series.occurrences import MAX_PICKUP_SHIFT_US
from dispatcher.market.state.series import next_placement_us
from gig.v1 import pb
from tests.dispatcher.market.engine.model_base import Model
from tests.support.kit import HERE, spec, stop

ZONE = "America/New_York"
# Each has at most one pickup on a date.
RULES = st.sampled_from(["FREQ=DAILY", "FREQ=DAILY;COUNT=2", "FREQ=WEEKLY;BYDAY=TU,WE,FR"])
HOURS = st.sampled_from([1, 3, 20, 30])


def _date(time_us: int) -> str:
    return datetime.fromtimestamp(time_us // SECOND, ZoneInfo(ZONE)).date().isoformat()


class SeriesRules(Model):
    def _series(self) -> list[pb.JobSeries]:
        return [series for series in queries.client_series(self.harness.market, "ann") if series.next_times]

    def _placed(self) -> dict[tuple[str, str], list[int]]:
        """Return the pickup times of the jobs that series have placed, by series and date.

        A cancelled job counts until its series changes, which can book the date again.
        """
        jobs = {}
        cancelled_ids = set()
        for event in self.harness.log:
            if event.job_placed.job.series_id:
                jobs[event.job_placed.job.job_id] = event.job_placed.job
            elif event.job_cancelled.job_id in jobs:
                cancelled_ids.add(event.job_cancelled.job_id)
            elif event.HasField("series_changed"):
                for job_id in cancelled_ids & jobs.keys():
                    if jobs[job_id].series_id == event.series_changed.series.series_id:
                        del jobs[job_id]

        placed = {}
        for job in jobs.values():
            at_us = timestamp_us(job.stops[0].after)
            placed.setdefault((job.series_id, _date(at_us)), []).append(at_us)
        return placed

    @rule(plans=st.lists(st.tuples(RULES, HOURS), min_size=1, max_size=3), another=st.booleans())
    def client_plans_series(self, plans, another):
        """Create a series or take the last one, and change it. ``plans``: rules, and hours until the first pickup."""
        for text, hours in plans:
            first = timestamp(self.harness.now + hours * 3600 * SECOND)
            wanted = {
                "client_id": "ann",
                "spec": spec(pickup_after=first, stops=[stop(HERE, after=first)]),
                "recurrence": pb.Recurrence(rule=text, time_zone=ZONE),
            }
            active = self._series()
            if not active or (another and len(active) < 2):
                self._try(Command(pb.CreateSeriesRequest(**wanted), item_id=f"series-{len(self.harness.log)}"))
            else:
                self._try(Command(pb.ChangeSeriesRequest(series_id=active[-1].series_id, **wanted)))
            self.harness.wait(0)

    @rule(what=st.sampled_from(["skip", "end", "keep"]), hours=st.sampled_from([0, 23, 50]))
    def series_goes_on(self, what, hours):
        """A date that is skipped, or comes after the end, gets no job."""
        for series in self._series()[:1]:
            names = {"series_id": series.series_id, "client_id": "ann"}
            date = _date(timestamp_us(series.next_times[0]))
            if what != "keep":
                self.harness.do(
                    Command(pb.EndSeriesRequest(**names))
                    if what == "end"
                    else Command(pb.SkipSeriesDateRequest(date=date, **names))
                )
            self.harness.wait(hours * 3600)
            assert what == "keep" or (series.series_id, date) not in self._placed()

    @invariant()
    def no_date_is_placed_twice_or_forgotten(self):
        """A change can move a pickup across midnight. Only then does a date have two, one at each end."""
        placed = self._placed()
        self.reached["job of a series"] += len(placed)
        for times in placed.values():
            assert all(later - earlier >= DAY_US - MAX_PICKUP_SHIFT_US for earlier, later in pairwise(sorted(times)))
        for series in self._series():
            assert self.harness.market.next_due() <= next_placement_us(series, queries.policy(self.harness.market))
