"""Rules and invariants of the stateful model about scheduled jobs that couriers reserve."""

from collections import Counter
from random import Random

from hypothesis.stateful import invariant

from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, timestamp_us
from dispatcher.market import Market, queries
from dispatcher.market.shared.reservations import is_reserved
from gig.v1 import pb
from tests.dispatcher.market.engine.model_base import Model
from tests.support.kit import intervention


class ReservationRules(Model):
    def _reserved(self) -> list[pb.Job]:
        return [job for job in queries.jobs(self.harness.market).values() if is_reserved(job)]

    def _offers_to_reserve(self) -> list[pb.Offer]:
        market = self.harness.market
        return [offer for name in queries.couriers(market) for offer in queries.reservation_offers(market, name)]

    def _names(self) -> set[str]:
        """Return the IDs of all couriers. An operator can reserve a job for one who has never been online."""
        offered = (event.reservation_offered.offer.courier_id for event in self.harness.log)
        return {*queries.couriers(self.harness.market), *filter(None, offered)}

    def answer_one(self, offers: list[pb.Offer], chance: Random) -> None:
        """Answer one of these offers, mostly with yes."""
        for offer in chance.sample(offers, min(len(offers), 1)):
            value = pb.ANSWER_ACCEPT if chance.random() < 0.9 else pb.ANSWER_DECLINE
            answer = pb.OfferAnswer(offer_id=offer.offer_id, answer=value)
            self._try(Command(pb.AnswerOfferRequest(courier_id=offer.courier_id, answer=answer)))

    def courier_reserves(self, chance: Random) -> None:
        self.harness.wait(0)
        self.answer_one(self._offers_to_reserve(), chance)

    def reservation_goes_on(self, chance: Random) -> None:
        """Give the earliest reservation back, or take some of its steps. Its courier may end other jobs first."""
        for job in sorted(self._reserved(), key=lambda job: timestamp_us(job.stops[0].after))[:1]:
            names = {"courier_id": job.reservation.courier_id, "job_id": job.job_id}
            if chance.random() < 0.1:
                self._try(Command(pb.GiveBackReservationRequest(**names)))
            if chance.random() < 0.5:
                courier = queries.couriers(self.harness.market).get(names["courier_id"], pb.Courier())
                for job_id in courier.job_ids[:]:
                    self._try(intervention("complete_job", job_id, operator_id="olu", reason="a dead phone"))
            for _ in range(chance.choice([1, 2, 9])):
                if is_reserved(job) and not self._try(Command(pb.ConfirmReservationRequest(**names))):
                    self.harness.wait(max(timestamp_us(job.reservation.next_time) - self.harness.now, 0) / SECOND)

    @invariant()
    def one_courier_holds_each_reserved_job(self) -> None:
        market = self.harness.market
        held = (job.job_id for name in self._names() for job in queries.reserved_jobs(market, name))
        assert Counter(held) == Counter(job.job_id for job in self._reserved())

    def teardown(self) -> None:
        """No reservation is lost over a snapshot, and an offer is open until an event tells the app that it is over."""
        market = self.harness.market
        log = self.harness.log
        restored = Market.restore(market.snapshot())
        for name in self._names():
            assert queries.reserved_jobs(restored, name) == queries.reserved_jobs(market, name)
        made = {event.reservation_offered.offer.offer_id for event in log}
        ended = {event.reservation_answered.offer_id for event in log}
        assert made - ended == {
            offer.offer_id for name in self._names() for offer in queries.reservation_offers(market, name)
        }
        super().teardown()
