"""Erasing a person renames exactly this person: the log equals that of a market that only knew the pseudonym."""

import contextlib
from dataclasses import dataclass, field

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError, WrongState
from dispatcher.core.events import EVENT_KINDS
from dispatcher.core.redaction import Erased, iter_person_ids, redact_record
from dispatcher.explain.decisions import explain
from dispatcher.log.privacy.erasure import redact
from dispatcher.market import Market, queries
from dispatcher.market.engine.apply import _APPLIERS
from dispatcher.measures import Measures
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, call_by, place_at, spec

PSEUDONYM = "erased-0123456789abcdef"
# Ids that contain each other, and ids that equal other texts: a job, a currency, a policy, the market, the operator of
# the opening, a rule, a word of a queue, a pseudonym of another person.
NAMES = (
    "corp",
    "corp:eve",
    "corp:eve:x",
    "corp.",
    "orp",
    "c",
    "1",
    "job-1",
    "USD",
    "plain",
    "test",
    "opening",
    "main",
    "courier",
    "erased-00ff",
    "review:9",
)
JOBS = ("job-1", "corp", "job-2", "USD", "job-3", "job-4", "corp:eve", "job-5", "job-6", "job-7")
NAME = st.sampled_from(NAMES)
JOB = st.sampled_from(JOBS)
METHODS = {
    pb.PlaceJobRequest: "JobService/PlaceJob",
    pb.CancelJobRequest: "JobService/CancelJob",
    pb.GoOnlineRequest: "CourierService/GoOnline",
    pb.GoOfflineRequest: "CourierService/GoOffline",
    pb.RateJobRequest: "RatingService/RateJob",
    pb.ReportProgressRequest: "CourierService/ReportProgress",
}
STEPS = st.one_of(
    st.tuples(st.just("place"), NAME, JOB),
    st.tuples(st.just("serve"), NAME, NAME, JOB),
    st.tuples(st.just("accept"), NAME, NAME, JOB),
    st.tuples(st.just("give up"), NAME, NAME, JOB),
    st.tuples(st.just("cancel"), NAME, JOB),
    st.tuples(st.just("online"), NAME),
    st.tuples(st.just("offline"), NAME),
    st.tuples(st.just("decline"), NAME),
    st.tuples(st.just("rate"), NAME, JOB, st.sampled_from([(), ("safety",)])),
    st.tuples(st.just("block"), NAME, NAME, NAME),
    st.tuples(st.just("open"), NAME, NAME),
    st.tuples(st.just("review"), NAME, NAME),
    st.tuples(st.just("answer"), NAME),
    st.tuples(st.just("look"), NAME, NAME),
    st.tuples(st.just("wait"), st.sampled_from([5, 30, 400])),
)


@dataclass
class Script:
    """Plays steps in a market in which one person can have another id."""

    person: str
    name: str
    harness: MarketHarness = field(default_factory=MarketHarness)
    count: int = 0
    placed: set[str] = field(default_factory=set)

    def called(self, name: str) -> str:
        return self.name if name == self.person else name

    def do(self, kind: type, item_id: str = "", **fields: object) -> None:
        self.count += 1
        request_id = f"eve:{self.count}" if self.count % 3 else f"x:{self.count}:eve"
        request = call_by("somebody", request_id, method=METHODS.get(kind, "Other/Other"))
        with contextlib.suppress(DispatchError):
            events = self.harness.market.decide(Command(kind(**fields), item_id, request_key=request), self.harness.now)
            self.harness.take(events)

    def play(self, kind: str, *arguments: object) -> None:
        harness = self.harness
        names = [self.called(one) if one in NAMES else one for one in arguments]

        with contextlib.suppress(DispatchError, KeyError, StopIteration):
            if kind in ("place", "accept", "give up", "serve"):
                # The market generates the ids of jobs, so they are unique.
                if arguments[-1] in self.placed:
                    return
                self.placed.add(str(arguments[-1]))

            if kind == "wait":
                harness.wait(arguments[0])
            elif kind == "place":
                job_id = arguments[1]
                label = f"{arguments[0]}'s door"
                wanted = spec()
                wanted.pickup.label = label
                self.do(pb.PlaceJobRequest, job_id, client_id=names[0], spec=wanted)
            elif kind == "serve":
                self.serve(names[0], names[1], str(arguments[2]))
            elif kind == "accept":
                self.accept(names[0], names[1], str(arguments[2]))
            elif kind == "give up":
                self.give_up(names[0], names[1], str(arguments[2]))
            elif kind == "cancel":
                self.do(pb.CancelJobRequest, job_id=arguments[1], client_id=names[0], reason="late")
            elif kind == "online":
                self.online(names[0])
            elif kind == "offline":
                self.do(pb.GoOfflineRequest, courier_id=names[0], offline={"reason": "tired"})
            elif kind == "decline":
                harness.round()
                offer_id = queries.courier(harness.market, names[0]).offer_id
                harness.answer(offer_id, names[0], accept=False)
            elif kind == "rate":
                self.rate(names[0], str(arguments[1]), arguments[2])
            elif kind == "block":
                fields = {"client_id": names[0], "courier_id": names[1], "operator_id": names[2]}
                self.do(pb.SetBlockRequest, blocked=True, reason="asked", **fields)
            elif kind == "open":
                fields = {"operator_id": names[0], "subject_id": names[1], "statement": "look"}
                self.do(pb.OpenReviewRequest, **fields)
            elif kind == "review":
                self.review(names[0], names[1])
            elif kind == "answer":
                self.answer_flag(names[0])
            else:
                note = Command(
                    pb.DataAccessed(reader_id=names[0], role="operator", method="M", subject_ids=(names[1],))
                )
                harness.do(note)

    def online(self, courier: str) -> None:
        online = pb.GoOnline(profile=pb.CourierProfile(vehicle_type=1), position=place_at(HERE).position)
        self.do(pb.GoOnlineRequest, courier_id=courier, online=online)

    def accept(self, client: str, courier: str, job_id: str) -> str:
        """Let a courier accept a job, and return the courier: another one may be nearer."""
        self.do(pb.PlaceJobRequest, job_id, client_id=client, spec=spec())
        self.online(courier)
        self.harness.round()
        courier = self.harness.job(job_id).courier_id
        self.harness.answer(self.harness.job(job_id).offer_id, courier)
        return courier

    def serve(self, client: str, courier: str, job_id: str) -> None:
        courier = self.accept(client, courier, job_id)
        for step in ("ARRIVED", "PICKED_UP", "COMPLETED"):
            self.harness.progress(step, job_id, courier)

    def give_up(self, client: str, courier: str, job_id: str) -> None:
        courier = self.accept(client, courier, job_id)
        for step in ("ARRIVED", "PICKED_UP", "FAILED"):
            progress = pb.Progress(job_id=job_id, step=f"PROGRESS_STEP_{step}", reason="call my sister")
            self.do(pb.ReportProgressRequest, courier_id=courier, progress=progress)

    def rate(self, rater: str, job_id: str, tags: object) -> None:
        job = self.harness.job(job_id)
        side = pb.ACTOR_CLIENT if job.client_id == rater else pb.ACTOR_COURIER
        self.do(pb.RateJobRequest, job_id=job_id, rater=side, rater_id=rater, stars=1, comment="rude", tags=tags)

    def review(self, reviewer: str, other: str) -> None:
        for one in (reviewer, other):
            review_id = next(iter(queries.reviews(self.harness.market)))
            self.do(pb.ClaimReviewRequest, reviewer_id=one, review_id=review_id)
            decision = {"review_id": review_id, "outcome": 2, "reason": "heard both sides"}
            self.do(pb.DecideReviewRequest, reviewer_id=one, **decision)

    def answer_flag(self, courier: str) -> None:
        """Contest the flag of a report."""
        flagged = [event for event in self.harness.log if event.HasField("progress_flagged")]
        event = next(event for event in flagged if event.progress_flagged.flag.courier_id == courier)
        in_force = queries.policy(self.harness.market)
        decision = explain(event, event.progress_flagged.decision_id, courier, in_force)
        fields = {"person_id": courier, "decision": decision, "statement": "the map was wrong"}
        self.do(commands.ContestDecision, **fields)

    def erased(self) -> Erased:
        own = {
            event.job_placed.job.job_id
            for event in self.harness.log
            if event.HasField("job_placed") and event.job_placed.job.client_id == self.name
        }
        return Erased(self.name, PSEUDONYM, frozenset(own))


def copies(log: list[pb.Event]) -> list[pb.Event]:
    return [pb.Event.FromString(event.SerializeToString()) for event in log]


@given(person=NAME, steps=st.lists(STEPS, min_size=5, max_size=25))
@example(
    "corp",
    [("online", "corp:eve"), ("place", "corp", "job-1"), ("place", "corp:eve", "corp"), ("cancel", "corp:eve", "corp")],
)
@example("corp", [("give up", "c", "corp", "job-1"), ("offline", "corp")])
@example("corp", [("accept", "c", "corp", "job-1"), ("cancel", "c", "job-1"), ("offline", "corp")])
@example("opening", [("place", "opening", "job-1"), ("open", "opening", "corp")])
@example("corp", [("serve", "c", "corp", "job-1"), ("answer", "corp"), ("serve", "c", "corp", "job-2")])
@example(
    "corp",
    [
        ("serve", "c", "corp", "job-1"),
        ("rate", "c", "job-1", ("safety",)),
        ("offline", "corp"),
        ("serve", "corp:eve", "1", "corp"),
        ("review", "corp:eve", "orp"),
        ("open", "orp", "corp"),
    ],
)
def test_log_and_memory_equal_those_of_a_market_that_only_knew_the_pseudonym(person, steps) -> None:
    """Events can arrive while the copies are prepared."""
    real = Script(person, person)
    other = Script(person, PSEUDONYM)
    for step in steps:
        real.play(*step)
        other.play(*step)

    # In the other market, only the person's texts are removed: its ids are correct already.
    expected = [redact_record(event, other.erased()) for event in copies(other.harness.log)]
    erased = real.erased()
    found = redact([(event.sequence, event.SerializeToString()) for event in real.harness.log], erased)
    new = dict(zip(found.sequences, found.bodies, strict=True))
    bodies = [new.get(event.sequence, event.SerializeToString()) for event in real.harness.log]
    assert bodies == [event.SerializeToString() for event in expected]

    # Renamed memory and measures equal a fold of the new log. Memory shares records with the log.
    folded = Market.replay(expected)
    measures = Measures()
    kept = Measures()
    for event in expected:
        measures.apply(event)
    for event in real.harness.log:
        kept.apply(event)

    for market in (real.harness.market, Market.restore(real.harness.market.snapshot())):
        market.rename_person(erased, found.touched)
        assert market.snapshot() == folded.snapshot()
        assert market.next_due() == folded.next_due()

    kept.rename(person, PSEUDONYM)
    assert kept.to_json() == measures.to_json()


@given(person=NAME, steps=st.lists(STEPS, min_size=5, max_size=20))
def test_records_that_do_not_name_the_person_keep_their_bytes(person, steps) -> None:
    real = Script(person, person)
    for step in steps:
        real.play(*step)
    erased = real.erased()
    before = {event.sequence: event for event in copies(real.harness.log)}
    found = redact([(event.sequence, event.SerializeToString()) for event in real.harness.log], erased)
    for sequence, body in zip(found.sequences, found.bodies, strict=True):
        after = pb.Event.FromString(body)
        assert person not in iter_person_ids(after) or sequence <= 3
        mine = person in iter_person_ids(before[sequence])
        assert mine or erased.job_ids & set(about(before[sequence]))
        # No other person was renamed.
        others = [name for name in iter_person_ids(before[sequence]) if name != person]
        assert [name for name in iter_person_ids(after) if name != PSEUDONYM] == others


def about(event: pb.Event) -> list[str]:
    body = getattr(event, event.WhichOneof("body"))
    jobs = [getattr(body, "job_id", "")]
    return jobs + ([offered.job_id for offered in body.offer.jobs] if event.HasField("offer_made") else [])


def test_the_market_refuses_repeated_requests_of_an_erased_person_and_of_nobody_else() -> None:
    """With other content, the request_id is free again. The client's cancellation withdraws an offer first."""
    real = Script("corp", "corp")
    calls = []

    def call(caller: str, kind: type, item_id: str = "", **fields: object) -> None:
        calls.append(call_by(caller, str(len(calls)), method=METHODS[kind]))
        assert real.harness.do(Command(kind(**fields), item_id, request_key=calls[-1]))

    online = pb.GoOnline(profile=pb.CourierProfile(vehicle_type=1), position=place_at(HERE).position)
    for client, courier in (("corp", "bo"), ("ann", "corp")):
        call(courier, pb.GoOnlineRequest, courier_id=courier, online=online)
        for job_id in (f"cancelled by {client}", f"withdrawn from {courier}"):
            call(client, pb.PlaceJobRequest, job_id, client_id=client, spec=spec())
            real.harness.round()
            assert real.harness.state(job_id) == "OFFERED"
            if job_id.startswith("cancelled"):
                call(client, pb.CancelJobRequest, job_id=job_id, client_id=client)
        call(courier, pb.GoOfflineRequest, courier_id=courier)
    erased = real.erased()
    found = redact([(event.sequence, event.SerializeToString()) for event in real.harness.log], erased)
    new = dict(zip(found.sequences, found.bodies, strict=True))
    folded = Market.replay(
        pb.Event.FromString(new.get(event.sequence, event.SerializeToString())) for event in real.harness.log
    )
    restored = Market.restore(real.harness.market.snapshot())
    for market in (real.harness.market, restored):
        market.rename_person(erased, found.touched)
    for market in (real.harness.market, restored, folded):
        for request in calls:
            if request.caller_id != "corp":
                assert market.find_subject(request) is not None
                continue
            with pytest.raises(WrongState, match="before your data was erased"):
                market.find_subject(request)
            assert market.find_subject(request._replace(digest=2)) is None


def test_every_kind_of_event_says_where_its_caller_is() -> None:
    assert EVENT_KINDS.keys() == _APPLIERS.keys()
