"""Changes of jobs together with erasure, reservations and series."""

from dispatcher.core.commands import Command
from dispatcher.core.redaction import Erased, iter_person_ids
from dispatcher.log.privacy.erasure import redact
from dispatcher.market import queries
from gig.v1 import pb
from tests.support.kit import MarketHarness, stop
from tests.support.market.changes import (
    DECLINE,
    ELSEWHERE,
    FIRST,
    NEXT_DOOR,
    accept,
    answer,
    dropoff,
    quote,
    riding,
    state_of,
)
from tests.support.market.scheduling import created, pickups, repeated, scheduled, scheduling


def test_erasure_leaves_no_words_of_a_courier_in_the_price_of_a_change() -> None:
    harness = riding(stops=[stop(FIRST)])
    harness.progress("FAILED", stop=1, reason="my knee hurts")
    change = quote(harness, to=dropoff(ELSEWHERE))
    accept(harness, change)
    assert answer(harness, change).stops[1].reason == "my knee hurts"
    rows = {event.sequence: event.SerializeToString() for event in harness.log}
    found = redact(list(rows.items()), Erased("bo", "erased-0123456789abcdef", frozenset()))
    rows.update(zip(found.sequences, found.bodies, strict=True))
    assert not any(b"knee" in body for body in rows.values())


def test_a_job_keeps_nothing_of_a_courier_who_declined_a_change_and_gave_it_up() -> None:
    """Erasure finds the stored record of a job only by its present courier."""
    harness = MarketHarness()
    harness.assign()
    change = quote(harness, to=dropoff(ELSEWHERE))
    accept(harness, change)
    answer(harness, change, DECLINE, "my knee hurts")
    harness.progress("FAILED")
    job = harness.job()
    assert (state_of(job), job.change.reason, set(iter_person_ids(job))) == ("DECLINED", "", {"ann"})


def test_a_change_needs_an_answer_if_a_courier_has_accepted_the_job_since_its_price() -> None:
    harness = MarketHarness()
    harness.online()
    harness.place()
    change = quote(harness, to=dropoff(ELSEWHERE))
    harness.round()
    harness.answer(harness.job().offer_id)
    job = accept(harness, change)
    assert (change.needs_answer, state_of(job), job.change.needs_answer) == (False, "ASKED", True)


def test_a_courier_can_still_reserve_a_job_that_is_corrected_during_the_offer() -> None:
    harness = MarketHarness(scheduling())
    harness.online()
    scheduled(harness)
    harness.wait(0)
    (offer,) = queries.reservation_offers(harness.market, "bo")
    accept(harness, quote(harness, to=dropoff(NEXT_DOOR)))
    harness.answer(offer.offer_id)
    assert [job.job_id for job in queries.reserved_jobs(harness.market, "bo")] == ["job"]


def test_a_date_with_a_job_gets_no_second_one_after_two_changes_of_its_series() -> None:
    harness = created("FREQ=DAILY")
    for first in ("2023-11-16T09:00", "2023-11-15T10:00"):
        harness.wait(0)
        harness.do(Command(pb.ChangeSeriesRequest(series_id="run", **repeated("FREQ=DAILY", first))))
    harness.wait(0)
    harness.wait(20 * 3600)
    assert pickups(harness) == ["Wed 11-15 07:45", "Thu 11-16 10:00"]
