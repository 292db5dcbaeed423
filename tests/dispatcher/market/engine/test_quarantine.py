"""A quarantined subject leaves the market completely, with its jobs, offers and couriers."""

from __future__ import annotations

import pytest

from dispatcher import policy
from dispatcher.core.events import EVENT_KINDS
from dispatcher.core.times import timestamp
from dispatcher.log.verification import LogChecker
from dispatcher.market import queries
from dispatcher.market.engine import apply as engine
from dispatcher.market.engine.quarantine import Subject, subject_of
from gig.v1 import events_pb2 as events_pb
from gig.v1 import types_pb2 as types_pb
from tests.support.kit import Bench
from tests.support.market.quarantine import COURIER, JOB, OFFER, check_whole, quarantine

BODIES = [field.name for field in events_pb.Event.DESCRIPTOR.oneofs_by_name["body"].fields]


def test_every_event_has_a_handler_and_a_subject() -> None:
    assert engine._APPLY.keys() == EVENT_KINDS.keys() == set(BODIES)


@pytest.mark.parametrize("body", BODIES)
def test_every_kind_of_event_has_a_subject_even_if_its_fields_are_empty(body) -> None:
    event = events_pb.Event(sequence=7)
    getattr(event, body).SetInParent()
    subject = subject_of(event)
    assert subject.kind
    assert subject.id in ("event 7", "")
    assert Subject(types_pb.SUBJECT_KIND_MARKET, "event 7") == subject_of(events_pb.Event(sequence=7))


@pytest.mark.parametrize("steps", [0, 1, 2, 3])
def test_a_quarantined_job_ends_and_its_courier_is_free_again(steps) -> None:
    bench = Bench()
    bench.online()
    bench.place()
    bench.place("other", "eve")
    offered = bench.round() and next(name for name in ("job", "other") if bench.job(name).offer_id)
    for act in (
        lambda: bench.answer(bench.job(offered).offer_id),
        lambda: bench.progress("ARRIVED", offered),
        lambda: bench.progress("PICKED_UP", offered),
    )[:steps]:
        act()
    quarantine(bench, JOB, offered)
    assert bench.state(offered) == "CANCELLED"
    assert bench.job(offered).end_reason == "quarantined: broken"
    assert bench.courier_state() == "FREE"
    check_whole(bench)
    bench.wait(1)
    bench.round()
    rest = ({"job", "other"} - {offered}).pop()
    bench.answer(bench.job(rest).offer_id)
    assert bench.state(rest) == "ASSIGNED"
    check_whole(bench)


@pytest.mark.parametrize(("steps", "ends_as"), [(0, "QUEUED"), (1, "QUEUED"), (2, "QUEUED"), (3, "CANCELLED")])
def test_a_quarantined_courier_goes_offline_and_their_jobs_queue_or_end(steps, ends_as) -> None:
    bench = Bench()
    bench.online()
    bench.place()
    bench.round()
    for act in (
        lambda: bench.answer(bench.job().offer_id),
        lambda: bench.progress("ARRIVED"),
        lambda: bench.progress("PICKED_UP"),
    )[:steps]:
        act()
    quarantine(bench, COURIER, "bo")
    assert bench.courier_state() == "OFFLINE"
    assert bench.state() == ends_as
    (kept,) = queries.quarantined(bench.market)
    assert (kept.quarantine.kind, kept.quarantine.subject_id) == (COURIER, "bo")
    check_whole(bench)
    bench.wait(5)
    bench.online()
    assert not queries.quarantined(bench.market)
    check_whole(bench)


def test_a_quarantined_offer_is_withdrawn_and_its_job_queues() -> None:
    bench = Bench()
    bench.online()
    bench.place()
    bench.round()
    offer_id = bench.job().offer_id
    quarantine(bench, OFFER, offer_id)
    assert (bench.state(), bench.courier_state()) == ("QUEUED", "FREE")
    check_whole(bench)
    bench.wait(1)
    bench.round()
    assert bench.state() == "OFFERED"
    check_whole(bench)


def test_quarantining_ended_subjects_has_no_effect() -> None:
    bench = Bench()
    for kind in types_pb.SubjectKind.values():
        quarantine(bench, kind, "nobody")
    assert len(queries.quarantined(bench.market)) == len(types_pb.SubjectKind.values())
    check_whole(bench)


def test_a_quarantine_is_listed_for_a_day() -> None:
    bench = Bench()
    for kind in types_pb.SubjectKind.values():
        quarantine(bench, kind, "nobody")
    bench.wait(23 * 3600)
    bench.place()
    assert len(queries.quarantined(bench.market)) == len(types_pb.SubjectKind.values())
    bench.wait(2 * 3600)
    bench.place("other", "eve")
    assert not queries.quarantined(bench.market)
    check_whole(bench)


def test_a_skipped_event_has_no_effect_and_explains_inconsistencies() -> None:
    bench = Bench()
    bench.online()
    bench.place()
    checker = LogChecker()
    for event in bench.log:
        assert not [*checker.check(event)]
    original = events_pb.Event(offer_answered=events_pb.OfferAnswered(offer_id="gone", courier_id="bo"))
    skipped = events_pb.Event(sequence=bench.market.sequence + 1, time=timestamp(bench.now))
    skipped.event_skipped.MergeFrom(events_pb.EventSkipped(kind=OFFER, subject_id="gone", original=original))
    before = bench.market.snapshot()
    bench.take([skipped])
    after = bench.market.snapshot()
    before.sequence = after.sequence
    assert before == after
    assert not [*checker.check(skipped)]
    arrival = events_pb.Event(sequence=bench.market.sequence + 1, time=timestamp(bench.now))
    arrival.courier_arrived.MergeFrom(events_pb.CourierArrived(job_id="job", courier_id="bo"))
    assert not [*checker.check(arrival)]


@pytest.mark.parametrize("kind", [COURIER, OFFER])
@pytest.mark.parametrize("courier_id", ["bo", "di"])
def test_a_quarantined_courier_or_offer_withdraws_all_offers_of_the_wave(kind, courier_id) -> None:
    chosen = policy.load("plain")
    chosen.offers.wave_size = 3
    bench = Bench(chosen)
    for name in ("bo", "cy", "di"):
        bench.online(name)
    bench.place()
    bench.round()
    quarantine(bench, kind, queries.courier(bench.market, courier_id).offer_id if kind == OFFER else courier_id)
    assert bench.state() == "QUEUED"
    assert not queries.offers(bench.market)
    assert queries.contradictions(bench.market) == []
    check_whole(bench)
    bench.round()
    check_whole(bench)
