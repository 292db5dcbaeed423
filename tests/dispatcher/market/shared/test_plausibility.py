"""A human reviews implausible progress reports. They count and are paid, and nothing else follows."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError, NotYours
from dispatcher.core.times import SECOND, timestamp
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.timeline.entries import build_timeline_entry
from dispatcher.market import Market, queries
from dispatcher.measures import Measures
from dispatcher.measures.catalogue.automation.decisions import Decisions
from dispatcher.measures.catalogue.automation.review_work import ReviewWork
from dispatcher.measures.catalogue.market import ProgressReports
from geo.travel.models import great_circle_m
from gig.v1 import pb
from ratings.standing import Level
from services.worker.host.applied_event import AppliedEvent
from services.worker.streams.messages import build_messages
from tests.support.kit import HERE, LatLng, MarketHarness, Phone

# 4.7 km from HERE.
FAR = (40.792, -73.98)
CHECKS = {
    pb.PLAUSIBILITY_CHECK_STOP_DISTANCE: "stop_distance",
    pb.PLAUSIBILITY_CHECK_SPEED: "speed",
}


def report(
    harness: MarketHarness, step: str, job_id: str = "job", at: LatLng | None = None, seconds_ago: float = 0.0
) -> None:
    """Report a step. ``at``: the last position of the courier's phone, some time ago."""
    seen = None if at is None else commands.PositionUpdate(*at, harness.now - round(seconds_ago * SECOND))
    progress = pb.Progress(job_id=job_id, step=f"PROGRESS_STEP_{step}")
    harness.do(Command(pb.ReportProgressRequest(courier_id="bo", progress=progress), live=Phone(seen)))


def flags(harness: MarketHarness) -> list[pb.ProgressFlagged]:
    return [event.progress_flagged for event in harness.log if event.HasField("progress_flagged")]


def failed(harness: MarketHarness) -> list[set[str]]:
    return [{CHECKS[fact.check] for fact in one.flag.facts} for one in flags(harness)]


def with_job(dropoff: LatLng = FAR, chosen: pb.Policy | None = None) -> MarketHarness:
    """Return a market in which the courier has accepted a job and is at its pickup."""
    harness = MarketHarness(chosen)
    harness.online()
    harness.place(dropoff=dropoff)
    harness.round()
    harness.answer(harness.job().offer_id)
    return harness


def test_a_long_trip_that_is_completed_at_once_is_paid_and_flagged() -> None:
    harness = with_job()
    report(harness, "ARRIVED", at=HERE)
    report(harness, "PICKED_UP", at=HERE)
    harness.wait(1.2)
    report(harness, "COMPLETED", at=HERE)
    assert harness.state() == "COMPLETED"
    assert failed(harness) == [{"stop_distance", "speed"}]
    completed = next(event for event in harness.log if event.HasField("job_completed"))
    paid = sum(leg.minor_units for leg in completed.job_completed.postings.legs if leg.holder_id == "bo")
    assert paid == harness.job().pay.total.minor_units > 0


def test_a_late_report_is_checked_at_the_time_of_its_step() -> None:
    """The courier delivered far away and was back at the pickup when the phone reconnected.

    This is plausible if there was enough time.
    """
    harness = with_job()
    for step in ("ARRIVED", "PICKED_UP"):
        report(harness, step, at=HERE)
    harness.wait(1_800)
    for seconds, expected in ((900, []), (10, [{"stop_distance"}])):
        progress = pb.Progress(job_id="job", step=pb.PROGRESS_STEP_COMPLETED)
        progress.occurred_time.CopyFrom(timestamp(harness.now - seconds * SECOND))
        seen = commands.PositionUpdate(*HERE, harness.now)
        events = harness.market.decide(
            Command(pb.ReportProgressRequest(courier_id="bo", progress=progress), live=Phone(seen)), harness.now
        )
        found = [event.progress_flagged.flag for event in events if event.HasField("progress_flagged")]
        assert [{CHECKS[fact.check] for fact in flag.facts} for flag in found] == expected


def test_plausible_work_is_not_flagged() -> None:
    harness = with_job()
    for step, at, seconds in (("ARRIVED", HERE, 60), ("PICKED_UP", HERE, 30), ("COMPLETED", FAR, 700)):
        harness.wait(seconds)
        report(harness, step, at=at, seconds_ago=5)
    assert flags(harness) == []


def test_without_positions_only_the_time_between_events_is_checked() -> None:
    harness = with_job()
    report(harness, "PICKED_UP")
    harness.wait(700)
    report(harness, "COMPLETED")
    assert flags(harness) == []


@pytest.mark.parametrize("steps", [("ARRIVED",), ("PICKED_UP",), ("ARRIVED", "NO_SHOW"), ("ARRIVED", "PICKED_UP")])
def test_every_step_is_checked_against_its_stop(steps) -> None:
    harness = with_job()
    harness.wait(900)
    for step in steps:
        report(harness, step, at=FAR)
        harness.wait(1_000)
    assert failed(harness) == [{"stop_distance"}] * len(steps)


@given(
    metres=st.floats(0, 20_000),
    age_s=st.integers(0, 3600),
    took_s=st.integers(0, 3600),
    stop_distance=st.sampled_from([50.0, 500.0, 5_000.0]),
    fastest=st.sampled_from([1.0, 40.0, 300.0]),
)
def test_a_report_is_flagged_exactly_if_it_violates_a_bound(metres, age_s, took_s, stop_distance, fastest) -> None:
    chosen = policy.load("plain")
    chosen.plausibility.stop_distance_metres = stop_distance
    chosen.plausibility.fastest_mps = fastest
    harness = with_job(chosen=chosen)
    harness.wait(4_000)
    report(harness, "PICKED_UP", at=HERE)
    harness.wait(took_s)
    seen = (FAR[0] + metres / 111_195, FAR[1])
    report(harness, "COMPLETED", at=seen, seconds_ago=age_s)
    trip, off = (float(great_circle_m(*start, *FAR)) for start in (HERE, seen))
    expected = set()
    if off > stop_distance + fastest * age_s:
        expected.add("stop_distance")
    if trip > 2 * stop_distance + fastest * took_s:
        expected.add("speed")
    assert failed(harness) == ([expected] if expected else [])
    assert harness.state() == "COMPLETED"
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()


def test_a_flag_has_no_consequences_for_the_courier() -> None:
    harness = with_job()
    before = queries.account(harness.market, "bo")
    report(harness, "PICKED_UP", at=HERE)
    report(harness, "COMPLETED", at=HERE)
    (flag,) = flags(harness)
    (review,) = queries.reviews(harness.market).values()
    assert (review.kind, review.subject_id, review.review_id) == (
        pb.REVIEW_KIND_PROGRESS,
        "bo",
        flag.review_id,
    )
    assert review.decision_id == flag.decision_id
    assert "4.7 km" in review.statement
    assert queries.account(harness.market, "bo") == before
    assert before.level is Level.GOOD
    assert harness.courier_state() == "FREE"
    harness.place("next")
    harness.round()
    assert harness.job("next").courier_id == "bo"


def test_the_courier_is_notified_and_can_add_a_statement() -> None:
    harness = with_job()
    report(harness, "PICKED_UP", at=HERE)
    report(harness, "COMPLETED", at=HERE)
    event = next(event for event in harness.log if event.HasField("progress_flagged"))
    ((person, message),) = build_messages(AppliedEvent(event=event, kind="progress_flagged", jobs=(), courier=None))
    sent = message.notice
    assert (person, sent.decision_id) == ("bo", event.progress_flagged.decision_id)
    assert "A reviewer will check this." in sent.text
    (key,) = find_decisions(event)
    decision = explain(event, key.decision_id, "bo", queries.policy(harness.market))
    assert (decision.kind, decision.decider) == (pb.DECISION_KIND_FLAG, pb.DECIDER_RULE)
    assert {given.name for given in decision.inputs} >= {"stop_distance", "speed", "speed.elapsed"}
    harness.do(
        Command(commands.ContestDecision(person_id="bo", decision=decision, statement="I pressed the button too late."))
    )
    (review,) = queries.reviews(harness.market).values()
    assert review.statement.endswith("I pressed the button too late.")
    with pytest.raises(DispatchError, match="statement: is too long"):
        harness.do(Command(commands.ContestDecision(person_id="bo", decision=decision, statement="x" * 20_000)))


@pytest.mark.parametrize("outcome", [pb.REVIEW_OUTCOME_UPHELD, pb.REVIEW_OUTCOME_OVERTURNED])
def test_no_answer_to_a_flag_changes_an_account_by_itself(outcome) -> None:
    harness = with_job()
    report(harness, "PICKED_UP", at=HERE)
    report(harness, "COMPLETED", at=HERE)
    (review_id,) = queries.reviews(harness.market)
    harness.do(Command(pb.ClaimReviewRequest(reviewer_id="rae", review_id=review_id)))
    with pytest.raises(DispatchError):
        decide(harness, review_id, outcome, level=pb.STANDING_LEVEL_RESTRICTED)
    decide(harness, review_id, outcome)
    assert not queries.reviews(harness.market)
    assert queries.account(harness.market, "bo").level is Level.GOOD
    assert not [event for event in harness.log if event.HasField("standing_changed")]


def decide(harness: MarketHarness, review_id: str, outcome: pb.ReviewOutcome.ValueType, **more: object) -> None:
    command = Command(
        pb.DecideReviewRequest(
            reviewer_id="rae", review_id=review_id, outcome=outcome, reason="The phone had no signal there.", **more
        )
    )
    harness.do(command)


def test_a_courier_has_at_most_one_open_review_of_flags() -> None:
    harness = with_job()
    report(harness, "PICKED_UP", at=FAR)
    report(harness, "COMPLETED", at=HERE)
    for number in range(5):
        harness.serve(f"job-{number}", trip_s=1, dropoff=FAR)
    assert len(flags(harness)) == 7
    assert len({flag.decision_id for flag in flags(harness)}) == 7
    assert [flag.review_id for flag in flags(harness)] == list(queries.reviews(harness.market)) * 7
    last = [event for event in harness.log if event.HasField("progress_flagged")][-1]
    decision = explain(last, last.progress_flagged.decision_id, "bo", queries.policy(harness.market))
    harness.do(Command(commands.ContestDecision(person_id="bo", decision=decision, statement="The map was wrong.")))
    (review,) = queries.reviews(harness.market).values()
    assert review.statement.endswith("The map was wrong.")


def test_the_reviewer_reads_every_flag_and_is_involved_in_none_of_the_jobs() -> None:
    harness = with_job()
    report(harness, "PICKED_UP", at=HERE)
    report(harness, "COMPLETED", at=HERE)
    harness.place("second", client_id="ben", dropoff=FAR)
    harness.round()
    harness.answer(harness.job("second").offer_id)
    harness.progress("PICKED_UP", "second")
    harness.progress("COMPLETED", "second")
    (review,) = queries.reviews(harness.market).values()
    assert "Job job was reported" in review.statement
    assert "Job second was reported" in review.statement
    *_, added = (event for event in harness.log if event.HasField("review_statement_added"))
    assert build_timeline_entry(added, Narrator(harness.market)).sentence.startswith("A flagged report from ")
    for client in ("ann", "ben"):
        with pytest.raises(NotYours, match="in which you were involved"):
            harness.do(Command(pb.ClaimReviewRequest(reviewer_id=client, review_id=review.review_id)))
    harness.do(Command(pb.ClaimReviewRequest(reviewer_id="rae", review_id=review.review_id)))


def test_a_flag_that_does_not_fit_into_a_review_opens_the_next_one(monkeypatch) -> None:
    monkeypatch.setattr("dispatcher.market.shared.review_procedure.MAX_STATEMENT_CHARS", 500)
    harness = with_job()
    report(harness, "PICKED_UP", at=FAR)
    report(harness, "COMPLETED", at=HERE)
    for number in range(5):
        harness.serve(f"job-{number}", trip_s=1, dropoff=FAR)
    reviews = queries.reviews(harness.market)
    assert len(reviews) > 1
    assert all(len(review.statement) <= 510 for review in reviews.values())
    assert all(flag.flag.job_id in reviews[flag.review_id].statement for flag in flags(harness))


def test_flags_are_counted_by_check_and_as_decisions_of_a_rule() -> None:
    harness = with_job()
    report(harness, "PICKED_UP", at=HERE)
    report(harness, "COMPLETED", at=HERE)
    measures = Measures()
    for event in harness.log:
        measures.apply(event)
    assert measures[ProgressReports].flags == {"stop_distance": 1, "speed": 1}
    assert measures[Decisions].counts["flag/rule"] == 1
    assert measures[ReviewWork].opened == 1


@pytest.mark.parametrize("kind", ["absent", "planar"])
def test_no_report_is_flagged_without_bounds_or_with_planar_travel(kind) -> None:
    chosen = policy.load("plain")
    if kind == "absent":
        chosen.ClearField("plausibility")
    else:
        chosen.ClearField("surge")
        chosen.travel.planar.metres_per_minute = 300.0
    harness = with_job((40.75, 900.0) if kind == "planar" else FAR, chosen)
    report(harness, "PICKED_UP", at=HERE)
    report(harness, "COMPLETED", at=HERE)
    assert flags(harness) == []


@pytest.mark.parametrize("name", policy.preset_names())
def test_every_preset_for_cities_has_plausibility_bounds(name) -> None:
    chosen = policy.load(name)
    city = not name.startswith(("mdrp", "cargo"))
    assert chosen.HasField("plausibility") == city
