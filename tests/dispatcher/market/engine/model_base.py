"""What the stateful models of a market share: the harness, and the checks of its log."""

from collections import Counter
from collections.abc import Callable, Collection
from operator import add

from google.protobuf.message import Message
from hypothesis.stateful import RuleBasedStateMachine, invariant, run_state_machine_as_test

from dispatcher.core import commands
from dispatcher.core.errors import DispatchError
from dispatcher.core.messages import iter_submessages
from dispatcher.core.redaction import Erased
from dispatcher.core.times import duration_us, timestamp_us
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.ledger.ledger_check import LedgerCheck
from dispatcher.log.privacy.erasure import redact
from dispatcher.log.verification import LogChecker
from dispatcher.market import Market, queries
from dispatcher.market.job_model.loads import compute_load_changes, to_amounts
from dispatcher.market.job_model.stops import (
    PICKUP,
    StopKey,
    get_open_stop_keys,
    get_route,
    get_stop,
    to_stop_key,
)
from dispatcher.market.state.market import MarketState
from gig.v1 import pb
from matching.loads import NO_LOAD
from tests.sizes import Size, costly
from tests.support.kit import MarketHarness
from tests.support.market.agreement import check_columns_agree
from tests.support.measures.ledger import check_accruals
from tests.support.measures.open_work import replay_state

BY_OPERATOR = {"operator_id": "olu", "reason": "asked by the client"}
# Every constraint that an operator can accept, and some that nobody can.
CONSTRAINTS = frozenset(
    {
        "vehicle",
        "zone",
        "skills",
        "reach",
        "excluded",
        "shift_end",
        "latest",
        "promise",
        "ride",
        "reserved",
        "capacity_persons",
        "capacity_parcels",
        "capacity_weight_g",
        "capacity_wheelchairs",
    }
)
PSEUDONYM = "erased-0123456789abcdef"
# What a run counts besides the kinds of events.
_FEATURES: dict[str, Callable[[pb.Event], object]] = {
    "offer in a wave": lambda event: event.offer_made.offer.wave_size,
    "reserved job begun": lambda event: event.offer_made.offer.reservation_offer_id,
    "offer checked again": lambda event: event.offer_answered.plan,
    "offer failed the check": lambda event: "no longer" in event.offer_answered.reason,
    "plan repaired": lambda event: event.stop_reported.plan or event.job_picked_up.plan,
    "nobody there": lambda event: event.stop_changed.follow_up,
    "job resumed": lambda event: event.offer_made.offer.HasField("first_accept_time"),
    "job without room": lambda event: event.job_released.no_room,
}


def wipe(message: Message) -> None:
    """Clear a message and all messages inside it, which damages any state that shares them."""
    for part in list(iter_submessages(message)):
        if isinstance(part, Message):  # a map yields its keys
            wipe(part)
    message.Clear()


class Model(RuleBasedStateMachine):
    """``reached`` counts what has happened in all examples of a run."""

    def __init__(self, reached: Counter[str]) -> None:
        super().__init__()
        self.reached = reached
        self.harness = MarketHarness()
        self.checker = LogChecker()
        self.ledger = LedgerCheck()
        self.checked = 0
        # A replica of the harness's market, whose columns and caches can be inspected without disturbing it.
        self.replica = MarketState()
        self.replicated = 0

    @classmethod
    def run(cls, size: Size, steps: int, must_reach: Collection[str]) -> None:
        """Run the model. A full run must get to each of ``must_reach``, because it would else prove nothing there."""
        reached = Counter[str]()
        run_state_machine_as_test(lambda: cls(reached), settings=costly(stateful_step_count=steps))
        if size.is_full:
            assert [name for name in must_reach if not reached[name]] == []

    def _try(self, command: commands.Command) -> bool:
        """Return whether the market accepts a command."""
        try:
            self.harness.do(command)
        except DispatchError:
            return False
        return True

    @invariant()
    def the_log_breaks_no_invariant(self):
        """A courier has one open offer at most, a job one wave, one courier and one end, and postings balance."""
        for event in self.harness.log[self.checked :]:
            self.reached.update(
                [event.WhichOneof("body"), *(name for name, is_in in _FEATURES.items() if is_in(event))]
            )
            assert list(self.checker.check(event)) == []
            assert list(self.ledger.check(event)) == []
            for key in find_decisions(event):
                assert explain(event, key.decision_id, key.person_id, pb.Policy()).sentence
        self.checked = len(self.harness.log)

    @invariant()
    def plans_are_complete_and_capacity_is_never_exceeded(self):
        """A plan has all open stops, each job's in order, and never exceeds the capacity.

        Only after a failed stop can the later stops of jobs in the vehicle load too much. They must then fail too.
        A report at a job's last stop also serves the stops that it skips, whether or not their load fits. The plan
        must then add nothing until there is room.
        """
        jobs = queries.jobs(self.harness.market)
        for courier in queries.couriers(self.harness.market).values():
            plan = [to_stop_key(one) for one in courier.plan]
            held = [jobs[job_id] for job_id in courier.job_ids]
            changes = {
                StopKey(job.job_id, stop.stop_id, stop.purpose): load
                for job in held
                for stop, load in zip(get_route(job), compute_load_changes(job), strict=True)
            }

            for job in held:
                assert [key for key in plan if key.job_id == job.job_id] == get_open_stop_keys(job)
            assert len(plan) == len({*plan}) <= len(changes)

            done = [load for key, load in changes.items() if key not in plan]
            aboard = [sum(column) for column in zip(NO_LOAD, *done, strict=True)]
            room = courier.profile.capacity
            has_failed = any(stop.state == pb.STOP_STATE_FAILED for job in held for stop in job.stops)

            for key in [None, *plan]:
                change = changes.get(key, NO_LOAD)
                aboard = list(map(add, aboard, change))
                assert min(aboard) >= 0
                if key is None or key.purpose == PICKUP or not has_failed:
                    for most, load, added in zip(to_amounts(room), aboard, change, strict=True):
                        assert load <= most or (added <= 0 and any(map(self._has_skipped_stop, held)))

    def _has_skipped_stop(self, job: pb.Job) -> bool:
        """Return whether a stop on the way counts as served although nobody reported that."""
        reports = (event.stop_reported for event in self.harness.log if event.stop_reported.job_id == job.job_id)
        reported_ids = {report.stop for report in reports if report.step != pb.PROGRESS_STEP_ARRIVED}
        return any(stop.state == pb.STOP_STATE_SERVED and stop.stop_id not in reported_ids for stop in job.stops[1:])

    @invariant()
    def columns_agree_with_the_records(self):
        Market(self.replica).apply(self.harness.log[self.replicated :])
        self.replicated = len(self.harness.log)
        check_columns_agree(self.replica)

    @invariant()
    def plans_follow_the_schedule(self):
        """No stop begins before its window, or before the time ordered at the previous stop is over.

        At a stop where the courier already is, that time runs from the arrival. An arrival later than planned does
        not rewrite the stored plan: only the live ETAs show the delay.
        """
        for courier in queries.couriers(self.harness.market).values():
            free_us = 0
            for planned in courier.plan:
                ordered = get_stop(self.harness.job(planned.job_id), planned.stop_id)
                begun_us = timestamp_us(planned.expected_time)
                # Rounds compute in floating point.
                assert begun_us >= max(free_us, timestamp_us(ordered.after)) - 1000
                self.reached["waits for a window"] += begun_us == timestamp_us(ordered.after)
                if ordered.HasField("arrive_time"):
                    begun_us = min(begun_us, max(timestamp_us(ordered.arrive_time), timestamp_us(ordered.after)))
                free_us = begun_us + duration_us(ordered.service_time)

    def teardown(self):
        """The same log gives the same state, also with a snapshot in between.

        A restored state shares no record with its snapshot, because that would keep the whole snapshot in memory.
        """
        live = self.harness.market.snapshot().SerializeToString(deterministic=True)
        state = replay_state(self.harness.log)
        assert Market(state).snapshot().SerializeToString(deterministic=True) == live
        check_accruals(self.harness.log, state)
        middle = len(self.harness.log) // 2
        if middle >= 2:
            resumed = Market.restore(Market.replay(self.harness.log[:middle]).snapshot())
            resumed.apply(self.harness.log[middle:])
            assert resumed.snapshot().SerializeToString(deterministic=True) == live
        saved = self.harness.market.snapshot()
        restored = Market.restore(saved)
        wipe(saved)
        assert restored.snapshot().SerializeToString(deterministic=True) == live
        # Deadlines that have passed are all due now.
        due = [market.next_due() for market in (restored, self.harness.market)]
        assert len({at_us and max(at_us, restored.time_us) for at_us in due}) == 1

    def check_erasure(self, courier_id: str) -> Market:
        """Return the market of the rewritten log. It has no words of the courier, and equals the market in memory."""
        erased = Erased(courier_id, PSEUDONYM, frozenset())
        rows = {event.sequence: event.SerializeToString() for event in self.harness.log}
        found = redact(list(rows.items()), erased)
        rows.update(zip(found.sequences, found.bodies, strict=True))
        assert not any(f"words of {courier_id}".encode() in body for body in rows.values())
        folded = Market.replay(map(pb.Event.FromString, rows.values()))
        self.harness.market.rename_person(erased, found.touched)
        assert self.harness.market.snapshot() == folded.snapshot()
        return folded
