"""Distances without a job follow from the positions on the log."""

from collections import defaultdict

import numpy as np
import pytest

from dispatcher.measures import Reading
from dispatcher.measures.catalogue.monetisation.deadhead import deadhead
from tests.dispatcher.measures.recomputed import ACCEPTED, Day


def distance_m(start: tuple[float, float], end: tuple[float, float]) -> float:
    north = np.radians(end[0] - start[0])
    east = np.radians(end[1] - start[1])
    return float(6_371_008.8 * np.hypot(north, east * np.cos(np.radians(end[0]))))


def test_kilometres_with_and_without_a_job(day: Day, reading: Reading) -> None:
    logged: dict[int, np.ndarray] = {}
    at: dict[int, tuple[float, float] | None] = {}
    numbers = {}
    busy = set()
    driven = defaultdict(float)

    for event in day.log:
        kind = event.WhichOneof("body")
        body = getattr(event, kind)
        driven["on job"] += event.driven.loaded_metres
        driven["en route"] += event.driven.metres - event.driven.loaded_metres

        if kind == "courier_online":
            numbers[body.courier_id] = number = body.courier_number
            logged[number] = np.array([body.latitude_e7, body.longitude_e7])
            at[number] = tuple(logged[number] / 1e7)
        elif kind == "round_settled":
            moves = zip(body.moved_latitude_e7_deltas, body.moved_longitude_e7_deltas, strict=True)
            for number, move in zip(np.cumsum(body.moved_number_deltas), moves, strict=True):
                logged[number] = logged[number] + move
                here = tuple(logged[number] / 1e7)
                if number not in busy:
                    if at[number] is not None:
                        driven["waiting"] += distance_m(at[number], here)
                    at[number] = here
        elif kind == "offer_answered" and body.outcome == ACCEPTED:
            busy.add(numbers[body.courier_id])
            at[numbers[body.courier_id]] = None
        elif kind == "job_completed":
            number = numbers[body.courier_id]
            job = day.jobs[body.job_id]
            busy.discard(number)
            at[number] = (job.stops[-1].place.position.latitude, job.stops[-1].place.position.longitude)
        elif kind in ("job_released", "job_cancelled", "job_failed") and body.courier_id in numbers:
            busy.discard(numbers[body.courier_id])

    total = sum(driven.values())
    assert deadhead(reading) == pytest.approx(1 - driven["on job"] / total)
    assert sum(courier.metres for courier in reading.records.couriers.values()) == pytest.approx(total)
