"""Quarantine a subject, and check that the market is still whole."""

from __future__ import annotations

from dispatcher.core.times import timestamp
from dispatcher.log.verification import violations
from dispatcher.market import Market, queries
from dispatcher.market.engine.quarantine import Subject
from dispatcher.measures import Measures
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import types_pb2 as types_pb
from tests.support.kit import Bench

JOB, COURIER, OFFER = types_pb.SUBJECT_KIND_JOB, types_pb.SUBJECT_KIND_COURIER, types_pb.SUBJECT_KIND_OFFER


def quarantine(bench: Bench, kind: types_pb.SubjectKind, subject_id: str) -> events_pb.Event:
    event = events_pb.Event(sequence=bench.market.sequence + 1, time=timestamp(bench.now))
    jobs = queries.jobs_affected(bench.market, Subject(kind, subject_id))
    event.subject_quarantined.MergeFrom(
        events_pb.SubjectQuarantined(
            kind=kind, subject_id=subject_id, skipped_sequences=[3], reason="broken", operator_id="olu", jobs=jobs
        )
    )
    bench.take([event])
    return event


def check_whole(bench: Bench) -> None:
    """Check that snapshot and fold agree, measures count the same people, and the log has no errors."""
    saved = bench.market.snapshot()
    data = saved.SerializeToString(deterministic=True)
    assert Market.restore(saved).snapshot().SerializeToString(deterministic=True) == data
    assert Market.replay(bench.log).snapshot().SerializeToString(deterministic=True) == data
    assert violations(bench.log) == []
    measures = Measures()
    for event in bench.log:
        measures.apply(event)
    couriers = queries.couriers(bench.market)
    online = {name for name, one in couriers.items() if one.state != courier_pb.COURIER_STATE_OFFLINE}
    assert measures.records.online.keys() == online
    assert sorted(measures.records.couriers_by_state().elements()) == sorted(
        {"offered": "free", "with_job": "with_job"}.get(name, name)
        for name in (
            courier_pb.CourierState.Name(couriers[who].state).removeprefix("COURIER_STATE_").lower() for who in online
        )
    )
    live = {name for name, job in queries.jobs(bench.market).items() if not job.HasField("end_time")}
    assert measures.records.jobs.keys() == live
