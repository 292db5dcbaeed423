"""The measures show what it costs couriers if several of them get an offer of the same job."""

import pytest

from dispatcher import policy
from dispatcher.core.times import SECOND
from dispatcher.market import queries
from dispatcher.measures import Reading
from dispatcher.measures.catalogue.governmentality.offers import offers
from dispatcher.measures.catalogue.governmentality.waves import taken_offers, time_to_accept
from dispatcher.measures.report import compute_reading
from tests.dispatcher.measures.recomputed import ACCEPTED, Day
from tests.support.kit import HERE, MarketHarness

FAR = (HERE[0] + 0.01, HERE[1])


def test_offers_that_another_courier_took_are_neither_declined_nor_unanswered() -> None:
    chosen = policy.load("plain")
    chosen.offers.wave_size = 3
    harness = MarketHarness(chosen)
    harness.online("bo", HERE)
    for courier_id in ("cy", "di"):
        harness.online(courier_id, FAR)
    harness.place()
    harness.wait(2)
    harness.round()
    harness.wait(7)
    made = {offer.courier_id: offer for offer in queries.offers(harness.market).values()}
    harness.answer(made["cy"].offer_id, "cy")
    reading = compute_reading(harness.log)
    assert offers(reading) == {"accepted": 1, "declined": 0, "timed_out": 0, "withdrawn": 0, "taken": 2}
    assert taken_offers(reading) == {"share of offers": pytest.approx(2 / 3), "seconds per accepted offer": 14}
    assert time_to_accept(reading)["mean"] == 9
    # The way of the courier who accepted counts, although the market had chosen Bo.
    harness.progress("PICKED_UP", courier_id="cy")
    assert compute_reading(harness.log).records.couriers["cy"].metres == made["cy"].pickup_distance_metres > 0


def test_a_job_whose_wave_has_ended_waits_again() -> None:
    chosen = policy.load("plain")
    chosen.offers.wave_size = 2
    harness = MarketHarness(chosen)
    for courier_id in ("bo", "cy"):
        harness.online(courier_id)
    harness.place()
    harness.round()
    states = []
    for offer in list(queries.offers(harness.market).values()):
        states.append(compute_reading(harness.log).records.jobs["job"].state)
        harness.answer(offer.offer_id, offer.courier_id, accept=False)
    assert [*states, compute_reading(harness.log).records.jobs["job"].state] == ["offered", "offered", "queued"]


def test_the_time_until_a_courier_accepts(day: Day, reading: Reading) -> None:
    placed = {body.job.job_id: at for at, body in day.bodies("job_placed")}
    accepted = [(at, body) for at, body in day.bodies("offer_answered") if body.outcome == ACCEPTED]
    waits = [(at - placed[job_id]) / SECOND for at, body in accepted for job_id in body.job_ids]
    assert time_to_accept(reading)["mean"] == pytest.approx(sum(waits) / len(waits))
