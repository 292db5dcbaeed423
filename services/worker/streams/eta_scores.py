"""Score the live ETAs that clients were shown. They are kept only in memory, until the courier reaches the stop."""

from collections.abc import Callable, Mapping
from math import inf

from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.market.job_model.lifecycle import COMPLETED, HELD
from dispatcher.market.job_model.stops import FIRST, LAST, ready_us
from dispatcher.market.queries.tracking import ShownCourier
from gig.v1 import pb

# Bucket labels, keyed by the maximum number of seconds between showing an ETA and the actual arrival.
REMAINING = {120: "0-2 min", 300: "2-5 min", 900: "5-15 min", inf: "over 15 min"}
# Sampling at a fixed rate stops apps that poll frequently from skewing the scores.
SAMPLE_EVERY_S = 60


class EtaScores:
    """Samples ETAs and passes each one's time-to-arrival label and absolute error in seconds to ``observe``."""

    def __init__(self, observe: Callable[[str, float], None]) -> None:
        self._observe = observe
        # (time shown, ETA) pairs in Unix seconds, keyed by job ID and stop index.
        self._samples: dict[tuple[str, int], list[tuple[int, int]]] = {}

    def add(self, views: Mapping[str, ShownCourier], now_us: int) -> None:
        """Sample each job's pickup ETA or, after the pickup, its drop-off ETA."""
        now_s = now_us // SECOND
        for job_id, view in views.items():
            pickup_s = view.courier.expected_pickup_time.seconds
            eta_s = pickup_s or view.courier.expected_dropoff_time.seconds
            samples = self._samples.setdefault((job_id, FIRST if pickup_s else LAST), [])
            if eta_s and (not samples or now_s - samples[-1][0] >= SAMPLE_EVERY_S):
                samples.append((now_s, eta_s))

    def score(self, job: pb.Job) -> None:
        """Score a completed job's samples, or discard them if the job was unassigned or ended in any other way."""
        if job.state in HELD:
            return

        for rank in (FIRST, LAST):
            samples = self._samples.pop((job.job_id, rank), [])
            if job.state != COMPLETED:
                continue

            stop = job.stops[rank]
            ended_us = timestamp_us(stop.end_time)
            # An ETA includes any wait until the stop can be served.
            opens_us = min(max(ready_us(job), timestamp_us(stop.after)), ended_us)
            actual_s = max(timestamp_us(stop.arrive_time) or ended_us, opens_us) // SECOND
            for shown_s, eta_s in samples:
                if shown_s <= actual_s:
                    label = next(label for max_s, label in REMAINING.items() if actual_s - shown_s <= max_s)
                    self._observe(label, abs(eta_s - actual_s))
