"""Lost contact after a pickup opens an operator task. Later the job ends, exactly by the policy."""

import contextlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError, PolicyError, WrongState
from dispatcher.core.times import SECOND, duration_us, timestamp, timestamp_us
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.ledger.journal import sum_earnings
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market, queries
from dispatcher.market.rounds.waits import UnreachableJobs
from gig.v1 import pb
from tests.support.kit import SECRET, MarketHarness
from tests.support.logs import violations

HOUR = 3600
FAULTS = st.sampled_from([0, pb.FAULT_NOBODY, pb.FAULT_COURIER, pb.FAULT_PLATFORM])


def chosen(preset: str = "plain", **rule: object) -> pb.Policy:
    made = policy.load(preset)
    made.jobs.lost_contact.CopyFrom(pb.LostContactPolicy(**rule))
    return policy.validate_policy(made)


def aboard(harness: MarketHarness, job_id: str = "job") -> None:
    """Let Bo pick up a job."""
    harness.assign(job_id)
    harness.progress("ARRIVED", job_id)
    harness.progress("PICKED_UP", job_id)


def lose(harness: MarketHarness) -> list[pb.Event]:
    return harness.do(Command(pb.ContactLost(courier_id="bo", last_heard_time=timestamp(harness.now))))


def end(harness: MarketHarness) -> list[pb.Event]:
    return harness.do(Command(commands.EndLostJobs(courier_id="bo")))


def kinds(events: list[pb.Event]) -> list[str]:
    return [str(event.WhichOneof("body")) for event in events]


def test_lost_contact_opens_a_task_and_then_ends_the_job_as_failed() -> None:
    harness = MarketHarness()
    aboard(harness)
    expected_us = timestamp_us(queries.courier(harness.market, "bo").plan[0].expected_time)
    assert kinds(lose(harness)) == ["contact_lost"]
    (lost,) = queries.lost_jobs(harness.market)
    assert lost.ends_us == expected_us + HOUR * SECOND
    sentence = queries.describe_lost_job(harness.market, lost, harness.now + 600 * SECOND)
    assert "silent for 10 min 0 s" in sentence
    assert "pays 0 % of the fare" in sentence
    assert "gets 100 % of the pay" in sentence

    harness.now = lost.ends_us - 1
    assert end(harness) == []
    assert harness.state() == "PICKED_UP"
    harness.now = lost.ends_us
    failed, *rest = end(harness)
    assert harness.state() == "FAILED"
    assert harness.courier_state() == "OFFLINE"
    assert kinds(rest) == ["courier_offline"]
    job = harness.job()
    assert (job.ended_by, job.fault) == (pb.ACTOR_RULE, pb.FAULT_NOBODY)
    assert (job.money.fare_minor_units, job.money.pay_minor_units) == (0, job.pay.total.minor_units)
    assert not queries.courier(harness.market, "bo").HasField("silent_since")
    assert failed.job_failed.policy_version == 1
    # Afterwards the courier can work and the client can place jobs again.
    harness.assign("next")


def test_couriers_with_contact_or_without_a_pickup_are_not_affected() -> None:
    harness = MarketHarness()
    harness.assign()
    assert lose(harness) == []
    assert harness.do(Command(pb.ContactRegained(courier_id="bo"))) == []
    harness.progress("PICKED_UP")
    harness.wait(10 * HOUR)
    assert end(harness) == []
    assert harness.state() == "PICKED_UP"


@pytest.mark.parametrize(
    ("kind", "event", "state"),
    [(pb.JOB_KIND_RIDE, "job_failed", "FAILED"), (pb.JOB_KIND_DELIVERY, "goods_kept", "PICKED_UP")],
)
def test_jobs_before_the_pickup_return_to_the_queue_with_the_last_timeout(kind, event, state) -> None:
    harness = MarketHarness(policy.load("shared"))
    harness.hold(["first", "second"], kind=kind)
    assert set(queries.courier(harness.market, "bo").job_ids) == {"first", "second"}
    harness.progress("PICKED_UP", "first")
    lose(harness)
    harness.wait(12 * HOUR)
    assert sorted(kinds(end(harness))) == ["courier_offline", event, "job_released"]
    assert (harness.state("first"), harness.state("second")) == (state, "QUEUED")
    assert lose(harness) == []
    assert violations(harness.log) == []


def test_an_outage_of_the_market_does_not_count_as_lost_contact() -> None:
    harness = MarketHarness()
    aboard(harness)
    lose(harness)
    harness.now += 30 * HOUR * SECOND
    harness.take(harness.market.decide_resumption(harness.now, secret=SECRET))
    assert end(harness) == []
    (lost,) = queries.lost_jobs(harness.market)
    assert lost.ends_us == harness.now + HOUR * SECOND


def test_a_late_report_waits_for_an_operator_and_a_repeated_step_says_how_to_contest_the_end() -> None:
    harness = MarketHarness()
    aboard(harness)
    done_us = harness.now + 300 * SECOND
    lose(harness)
    harness.wait(5 * HOUR)
    end(harness)
    progress = pb.Progress(job_id="job", step=pb.PROGRESS_STEP_COMPLETED)
    progress.occurred_time.CopyFrom(timestamp(done_us))
    (late,) = harness.do(Command(pb.ReportProgressRequest(courier_id="bo", progress=progress)))
    assert [report.time for report in late.work_reported_late.reports] == [timestamp(done_us)]
    with pytest.raises(WrongState, match=r"your phone was silent.*ContestDecision") as refused:
        harness.progress("PICKED_UP")
    assert refused.value.reason == "JOB_ENDED"


def test_a_job_with_lost_contact_is_not_also_listed_as_stuck() -> None:
    harness = MarketHarness()
    aboard(harness)
    harness.now += 5 * HOUR * SECOND
    assert [one.job_id for one in queries.stuck_jobs(harness.market, UnreachableJobs(), harness.now)] == ["job"]
    lose(harness)
    assert list(queries.stuck_jobs(harness.market, UnreachableJobs(), harness.now)) == []


def test_the_courier_can_read_the_reason_and_contest_the_end() -> None:
    harness = MarketHarness(chosen(fault=pb.FAULT_COURIER, fare_basis_points=2500, pay_basis_points=5000))
    aboard(harness)
    lose(harness)
    harness.wait(5 * HOUR)
    event = end(harness)[0]
    (of_courier,) = (key for key in find_decisions(event) if key.person_id == "bo")
    (of_client,) = (key for key in find_decisions(event) if key.person_id == "ann")
    in_force = queries.policy(harness.market)
    decision = explain(event, of_courier.decision_id, "bo", in_force)
    assert "At fault: courier" in decision.sentence
    assert "the courier made the pickup, but their phone has been unreachable since" in decision.sentence
    assert "You get" in decision.sentence
    assert "You pay" in explain(event, of_client.decision_id, "ann", in_force).sentence
    harness.do(
        Command(commands.ContestDecision(person_id="bo", decision=decision, statement="the phone fell into the river"))
    )
    assert queries.reviews(harness.market)


def test_a_policy_that_ends_a_job_before_its_task_opens_is_refused() -> None:
    with pytest.raises(PolicyError, match=r"jobs\.lost_contact\.end_after"):
        chosen(task_after={"seconds": 7200}, end_after={"seconds": 3600})
    with pytest.raises(PolicyError, match=r"jobs\.lost_contact\.task_after"):
        chosen(task_after={"seconds": 1})
    assert chosen(task_after={"seconds": 7200}).jobs.lost_contact.end_after.seconds == 7200


@given(
    preset=st.sampled_from(["plain", "shared", "nyc-tlc", "prop22", "city"]),
    fault=FAULTS,
    fare=st.integers(0, 10_000),
    pay=st.none() | st.integers(0, 10_000),
)
def test_fare_and_pay_follow_the_shares_of_the_policy_and_balance(preset, fault, fare, pay) -> None:
    rule = {"fault": fault, "fare_basis_points": fare} | ({} if pay is None else {"pay_basis_points": pay})
    harness = MarketHarness(chosen(preset, **rule))
    aboard(harness)
    lose(harness)
    harness.wait(8 * HOUR)
    event = next(event for event in end(harness) if event.HasField("job_failed"))
    job = harness.job()
    body = event.job_failed
    share = 10_000 if pay is None else pay
    assert body.fault == (fault or pb.FAULT_NOBODY)
    assert abs(job.money.fare_minor_units - job.fare.total.minor_units * fare / 10_000) <= 0.5
    assert abs(job.money.pay_minor_units - job.pay.total.minor_units * share / 10_000) <= 0.5 * len(job.pay.lines)
    assert job.money.pay_minor_units == sum_earnings(body.postings, "bo")
    parts = job.money.pay_minor_units + job.money.tax_minor_units + job.money.platform_minor_units
    assert job.money.fare_minor_units == parts
    ledger, faults = check_ledger(harness.log)
    assert (ledger.events, faults) == (len(harness.log), [])


class _Phone:
    """What the test knows about one courier, as a model of the market."""

    def __init__(self, harness: MarketHarness) -> None:
        self.harness = harness
        self.heard_us = harness.now
        self.resumed_us = 0

    def deadline_us(self, job_id: str) -> int:
        """Return the policy's deadline, counted from the last contact or the expected drop-off, whichever is later."""
        stops = queries.courier(self.harness.market, "bo").plan
        expected = next(stop for stop in stops if stop.job_id == job_id and stop.purpose == pb.STOP_PURPOSE_DROPOFF)
        rule = queries.policy(self.harness.market).jobs.lost_contact
        return max(self.heard_us, timestamp_us(expected.expected_time), self.resumed_us) + duration_us(rule.end_after)


ACTIONS = st.lists(
    st.tuples(
        st.sampled_from(["wait", "wait", "wait", "look", "look", "end", "end", "hear", "progress", "away", "policy"]),
        st.sampled_from([1, 29, 200, 601, 1900, 3599, 3601, 9000]),
    ),
    max_size=25,
)


@given(actions=ACTIONS, jobs=st.integers(1, 3), picked=st.integers(1, 3))
def test_a_ride_ends_exactly_at_the_deadline_after_lost_contact(actions, jobs, picked) -> None:
    harness = MarketHarness(policy.load("shared"))
    harness.hold([f"job-{number}" for number in range(jobs)], kind=pb.JOB_KIND_RIDE)
    for job_id in list(queries.courier(harness.market, "bo").job_ids)[:picked]:
        harness.progress("PICKED_UP", job_id)
    phone = _Phone(harness)
    for action, seconds in actions:
        _act(harness, phone, action, seconds)
    assert violations(harness.log) == []
    assert check_ledger(harness.log)[1] == []
    live = harness.market.snapshot().SerializeToString(deterministic=True)
    assert Market.replay(harness.log).snapshot().SerializeToString(deterministic=True) == live
    restored = Market.restore(harness.market.snapshot())
    assert list(queries.lost_jobs(restored)) == list(queries.lost_jobs(harness.market))


def _act(harness: MarketHarness, phone: _Phone, action: str, seconds: int) -> None:
    courier = queries.courier(harness.market, "bo")
    held = [job_id for job_id in courier.job_ids if harness.state(job_id) == "PICKED_UP"]
    silent = courier.HasField("silent_since")

    match action:
        case "wait":
            harness.wait(seconds)
        case "look":
            # The part of the server, which knows the last contact with the phone.
            if harness.now - phone.heard_us >= duration_us(queries.policy(harness.market).jobs.lost_contact.task_after):
                events = harness.do(Command(pb.ContactLost(courier_id="bo", last_heard_time=timestamp(phone.heard_us))))
                assert kinds(events) == (["contact_lost"] if held and not silent else [])
        case "end":
            due = {job_id for job_id in held if silent and phone.deadline_us(job_id) <= harness.now}
            events = end(harness)
            assert {event.job_failed.job_id for event in events if event.HasField("job_failed")} == due
            offline = any(event.HasField("courier_offline") for event in events)
            assert offline == bool(due and due == set(held))
        case "hear":
            phone.heard_us = harness.now
            harness.do(Command(pb.ContactRegained(courier_id="bo")))
            assert not list(queries.lost_jobs(harness.market))
        case "progress":
            if held:
                phone.heard_us = harness.now
                with contextlib.suppress(DispatchError):
                    harness.progress("COMPLETED", held[0])
                assert not list(queries.lost_jobs(harness.market))
        case "away":
            harness.now += seconds * SECOND
            harness.take(harness.market.decide_resumption(harness.now, secret=SECRET))
            phone.resumed_us = harness.now
        case "policy":
            made = policy.load("shared")
            made.jobs.lost_contact.end_after.seconds = max(seconds, 600)
            harness.do(Command(pb.SetPolicyRequest(policy=made, operator_id="olu")))

    courier = queries.courier(harness.market, "bo")
    lost = list(queries.lost_jobs(harness.market))
    assert bool(lost) == courier.HasField("silent_since")
    if lost:
        assert courier.state == pb.COURIER_STATE_WITH_JOB
