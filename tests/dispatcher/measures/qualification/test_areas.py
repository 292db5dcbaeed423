"""Areas are compared by what happened to the jobs with their pickup there."""

from collections import Counter, defaultdict

import numpy as np
import pytest

from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.measures import Reading
from dispatcher.measures.catalogue.qualification.areas import area_disparity
from gig.v1 import pb
from load_tests.simulation.busy_market import CENTRE
from tests.dispatcher.measures.recomputed import ACCEPTED, Day, half


def test_the_highest_area_is_divided_by_the_lowest(day: Day, reading: Reading) -> None:
    area = {job_id: half(job, CENTRE[0]) for job_id, job in day.jobs.items()}
    waits = defaultdict(list)
    stars = defaultdict(list)
    earned = Counter()
    engaged = Counter()
    for at, body in day.bodies("job_picked_up"):
        waits[area[body.job_id]].append((at - timestamp_us(day.jobs[body.job_id].place_time)) / SECOND)
    for _, body in day.bodies("job_rated"):
        if body.rating.rater == pb.ACTOR_CLIENT:
            stars[area[body.rating.job_id]].append(body.rating.stars)
    for job, _, pay, _ in day.completed():
        earned[area[job.job_id]] += pay
    # The last acceptance is that of the courier who completed the job.
    accepted = {job: at for at, b in day.bodies("offer_answered") if b.outcome == ACCEPTED for job in b.job_ids}
    for at, body in day.bodies("job_completed"):
        engaged[area[body.job_id]] += at - accepted[body.job_id]
    placed = Counter(area.values())
    cancelled = Counter(area[body.job_id] for _, body in day.bodies("job_cancelled") if body.job_id in area)

    def ratio(values: dict[str, float]) -> float:
        return max(values.values()) / min(values.values())

    assert set(placed) == {"north", "south"}
    assert area_disparity(reading) == pytest.approx(
        {
            "wait": ratio({name: np.mean(seconds) for name, seconds in waits.items()}),
            "cancelled": ratio({name: cancelled[name] / placed[name] for name in placed}),
            "score": ratio({name: np.mean(given) for name, given in stars.items()}),
            "hourly_earnings": ratio({name: earned[name] / engaged[name] for name in earned}),
        }
    )
