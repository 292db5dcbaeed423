"""At most one courier holds a reservation, and none is lost, whatever couriers and clients do."""

from __future__ import annotations

from collections import Counter
from contextlib import suppress

from hypothesis import strategies as st
from hypothesis.stateful import initialize, invariant, rule

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.errors import DispatchError, WrongState
from dispatcher.core.times import SECOND, micros, timestamp
from dispatcher.market import Market, queries
from dispatcher.market.scheduling.reservations import AGREED, CONFIRMING, is_reserved
from gig.v1 import offer_pb2
from tests.dispatcher.market.engine.model_base import PSEUDONYM
from tests.dispatcher.market.engine.model_changes import WISHES, ChangeRules, Wish
from tests.dispatcher.market.engine.model_series import SeriesRules
from tests.support.kit import HERE, THERE, Bench

COURIERS, JOBS = ("bo", "cy", "di"), tuple(f"job-{number}" for number in range(6))
POLICY = policy.parse(
    """extends = "plain"
[matching.scheduling]
offer_ahead = "86400s"
eta_lead = "1800s"
""",
    "test",
)


def open_offers(market: Market) -> list[offer_pb2.Offer]:
    return [offer for name in COURIERS for offer in queries.reservation_offers(market, name)]


class Reservations(ChangeRules, SeriesRules):
    def __init__(self, reached: Counter[str]) -> None:
        super().__init__(reached)
        self.bench = Bench(POLICY)
        self.placed = 0
        for courier_id in COURIERS:
            self.bench.online(courier_id)

    @initialize(accept=st.sampled_from((None, True)), wish=WISHES, confirms=st.booleans())
    def begin_with_a_job(self, accept: bool | None, wish: Wish, confirms: bool) -> None:
        self.place(180, accept, wish)
        if confirms:
            self.bench.wait(0)
            self.answer(accept=True)
            self.wait_for_a_request_and_confirm()

    @rule(courier_id=st.sampled_from(COURIERS), at=st.sampled_from((HERE, THERE)))
    def go_online(self, courier_id: str, at: tuple[float, float]) -> None:
        with suppress(DispatchError):
            self.bench.online(courier_id, at)

    @rule(courier_id=st.sampled_from(COURIERS))
    def go_offline(self, courier_id: str) -> None:
        with suppress(DispatchError):
            self.bench.do(commands.GoOffline(courier_id=courier_id))

    @rule(
        minutes=st.sampled_from((5, 40, 90, 100, 180, 300)),
        accept=st.sampled_from((None, True, True, False)),
        wish=st.none() | WISHES,
    )
    def place(self, minutes: int, accept: bool | None, wish: Wish | None) -> None:
        """Place a job, which a courier can reserve at once, and its client can change."""
        if self.placed < len(JOBS):
            pickup = timestamp(self.bench.now + minutes * 60 * SECOND)
            self.bench.place(JOBS[self.placed], pickup_after=pickup)
            self.placed += 1
            self.bench.wait(0)
            if accept is not None:
                self.answer(accept)
            if wish is not None:
                self.change(JOBS[self.placed - 1], wish, agrees=True)

    @rule(accept=st.booleans())
    def answer(self, accept: bool) -> None:
        for offer in open_offers(self.bench.market):
            self.bench.answer(offer.offer_id, offer.courier_id, accept)

    @rule()
    def wait_for_a_request_and_confirm(self) -> None:
        asked = [job for job in queries.jobs(self.bench.market).values() if job.reservation.state == AGREED]
        if asked:
            first = min(asked, key=lambda job: micros(job.spec.pickup_after))
            self.let_time_pass((micros(first.reservation.next_time) - self.bench.now) / 60 / SECOND)
        self.confirm()

    @rule()
    def confirm(self) -> None:
        for job_id, job in queries.jobs(self.bench.market).items():
            if job.reservation.state == CONFIRMING:
                command = commands.ConfirmReservation(courier_id=job.reservation.courier_id, job_id=job_id)
                with suppress(WrongState):  # offline
                    self.bench.do(command)

    @rule(job_id=st.sampled_from(JOBS), courier_id=st.sampled_from(COURIERS))
    def give_back(self, job_id: str, courier_id: str) -> None:
        with suppress(DispatchError):
            self.bench.do(commands.GiveBackReservation(courier_id=courier_id, job_id=job_id))

    @rule(job_id=st.sampled_from(JOBS))
    def cancel(self, job_id: str) -> None:
        with suppress(DispatchError):
            self.bench.do(commands.CancelJob(job_id=job_id, client_id="ann"))

    @rule(minutes=st.sampled_from((1, 10, 30, 50)))
    def let_time_pass(self, minutes: float) -> None:
        end = self.bench.now + round(minutes * 60 * SECOND)
        while (due := self.bench.market.next_due()) is not None and due <= end:
            self.bench.wait(max(due - self.bench.now, 0) / SECOND)
        self.bench.wait((end - self.bench.now) / SECOND)
        self.bench.round()

    @invariant()
    def at_most_one_courier_holds_each_reserved_job(self) -> None:
        market = self.bench.market
        holders = Counter(job.job_id for name in COURIERS for job in queries.reserved_jobs(market, name))
        assert holders == Counter(job_id for job_id, job in queries.jobs(market).items() if is_reserved(job))
        offered = Counter(offer.courier_id for offer in open_offers(market))
        assert all(count == 1 for count in offered.values())

    @invariant()
    def an_offer_is_open_until_an_event_ends_it(self) -> None:
        """The app of a courier learns only from events that an offer has ended."""
        made = {event.reservation_offered.offer.offer_id for event in self.bench.log}
        ended = {event.reservation_answered.offer_id for event in self.bench.log}
        assert made - ended == {offer.offer_id for offer in open_offers(self.bench.market)}

    def teardown(self) -> None:
        """No reservation is lost over a snapshot or a fold, and the log keeps its invariants."""
        saved = self.bench.market.snapshot()
        folded, restored = Market.replay(self.bench.log), Market.restore(saved)
        assert folded.snapshot() == restored.snapshot() == saved
        assert folded.next_due() == restored.next_due() == self.bench.market.next_due()
        for name in COURIERS:
            held = queries.reserved_jobs(self.bench.market, name)
            assert queries.reserved_jobs(folded, name) == queries.reserved_jobs(restored, name) == held
        super().teardown()
        folded = self.check_erasure("bo")
        assert queries.reserved_jobs(folded, PSEUDONYM) == queries.reserved_jobs(self.bench.market, PSEUDONYM)


def test_no_sequence_of_actions_loses_a_reservation():
    must_reach = (
        "reservation_confirmed",
        "reservation_ended",
        "change made at once",
        "pickup changed",
        "job of a series",
    )
    Reservations.run(examples=30, steps=30, must_reach=must_reach)
