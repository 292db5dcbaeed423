"""A rush in which couriers change between pay by the job and by the hour, with breaks, proposals and surcharges."""

from collections import Counter
from random import Random

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.events import get_event_shift
from dispatcher.core.messages import copy_message
from dispatcher.explain.timeline.subjects import get_history_person_ids
from dispatcher.ledger.journal import COURIER
from dispatcher.market import queries
from dispatcher.measures.measures import Measures
from gig.v1 import pb
from tests.dispatcher.market.engine.model_base import BY_OPERATOR
from tests.dispatcher.market.engine.model_rush import NAMES, near
from tests.dispatcher.market.engine.test_market_model import MarketModel
from tests.support.kit import intervention, place_at


class EmploymentModel(MarketModel):
    # The courier who stays offline during the present rush.
    sleeper = ""

    def _go_online(self, name: str, chance: Random) -> None:
        courier = queries.couriers(self.harness.market).get(name)
        if name == self.sleeper:
            return
        if courier is None or not courier.job_ids:
            super()._go_online(name, chance)
            return

        online = {"profile": courier.profile, "position": place_at(near(chance)).position}
        self._try(Command(pb.GoOnlineRequest(courier_id=name, online=online)))

    def keep_goods(self, chance: Random) -> None:
        """End a shift with goods aboard, and let the market go on without that courier."""
        jobs = [job for job in self._jobs() if job.state == pb.JOB_STATE_PICKED_UP and job.kind == pb.JOB_KIND_DELIVERY]
        self.sleeper = chance.choice([job.courier_id for job in jobs] or NAMES)
        self.go_offline(
            self.sleeper, chance.choice([pb.GOODS_KEEPER_COURIER, pb.GOODS_KEEPER_DEPOT]), chance.choice([0, 40])
        )
        for _ in range(3):
            self.rush(chance, steps=4)
            self.goods_are_always_with_somebody()
        self.sleeper = ""

    def set_terms(self, chance: Random) -> None:
        policy = copy_message(queries.policy(self.harness.market))
        policy.employment.hourly_wage = 1399
        policy.employment.propose = chance.random() < 0.4
        for tariff in (*policy.fares, *policy.pays):
            tariff.per_parcel, tariff.per_kg, tariff.urgent = (chance.randint(1, 300) for _ in range(3))
            tariff.urgent_within.seconds = 2400
            del tariff.zone_prices[:]
            tariff.zone_prices.add(from_zone="west", amount=150)
        self.harness.do(Command(pb.SetPolicyRequest(operator_id="olu", policy=policy)))

    def set_wage(self, chance: Random) -> None:
        wanted = pb.SetProfileRequest(person_id=chance.choice(NAMES), hourly_wage=chance.choice([0, 1500]))
        self.harness.do(Command(wanted, caller_id="olu"))

    def set_break(self, chance: Random) -> None:
        request = pb.SetBreakRequest(courier_id=chance.choice(NAMES), on_break=chance.random() < 0.5)
        request.occurred_time.CopyFrom(self._in(-chance.choice([0, 200])))
        self._try(Command(request))
        self.harness.wait(30)

    def hand_back(self, chance: Random) -> None:
        if held := [job for job in self._jobs() if job.courier_id]:
            job = chance.choice(held)
            progress = {"job_id": job.job_id, "step": "PROGRESS_STEP_FAILED", "reason": f"words of {job.courier_id}"}
            self._try(Command(pb.ReportProgressRequest(courier_id=job.courier_id, progress=progress)))

    def end_long_shift(self, chance: Random) -> None:
        self._try(Command(commands.EndLongShift(courier_id=chance.choice(NAMES))))

    def assign_proposals(self) -> None:
        names = {number: name for name, number in queries.numbers_by_id(self.harness.market).items()}
        for one in list(queries.proposals(self.harness.market)):
            assignment = {"courier_id": names[one.courier_number], "mode": "ASSIGNMENT_MODE_OFFER"}
            tour = {"job_ids": one.job_ids, "as_tour": True, "assignment": assignment}
            self.reached["proposal"] += self._try(intervention("assign_job", one.job_ids[0], **tour, **BY_OPERATOR))

    def timesheet(self, name: str) -> list[pb.Shift]:
        """Return the latest version of each shift of a courier."""
        log = self.harness.log
        own = (event for event in log if name in get_history_person_ids(event, event.WhichOneof("body")))
        return list({shift.shift_id: shift for shift in map(get_event_shift, own) if shift.shift_id}.values())

    def correct_shift(self, chance: Random) -> None:
        if shifts := self.timesheet(name := chance.choice(NAMES)):
            shift = chance.choice(shifts)
            times = {"start_time": shift.start_time, "end_time": chance.choice([shift.start_time, shift.end_time])}
            asked = pb.CorrectShiftRequest(courier_id=name, shift_id=shift.shift_id, **times, **BY_OPERATOR)
            correction = commands.CorrectShift(
                operator_id="olu", asked=asked, shifts=(shift,), until_us=self.harness.now
            )
            self.reached["correction"] += self._try(Command(correction))

    def teardown(self):
        """Jobs bring an employed courier neither pay nor blame, and the measures have the wages of the timesheet."""
        measures = Measures()
        wages = Counter()
        kept_by_job = set()
        for event in self.harness.log:
            measures.apply(event)
            wages[event.courier_online.courier_id] = event.courier_online.hourly_wage
            if not wages[event.goods_kept.courier_id]:
                kept_by_job.add((event.goods_kept.job_id, event.goods_kept.courier_id))
            for end in (event.job_completed, event.job_failed, event.job_cancelled, event.job_handed_over):
                if (end.job_id, end.courier_id) not in kept_by_job:
                    assert not any(leg.account == COURIER and wages[leg.holder_id] for leg in end.postings.legs)
            assert not (wages[event.job_released.courier_id] and event.job_released.fault == pb.FAULT_COURIER)
        for name, record in measures.records.couriers.items():
            accrued = record.accrued_wages if name in measures.records.online else 0
            assert record.pay.get("wages", 0) - accrued == sum(
                shift.gross_minor_units for shift in self.timesheet(name)
            )
            assert min(*record.time.phases_us, *record.time.unpaid_s().values()) >= 0
        super().teardown()


def run_day(seed: int, reached: Counter[str], turns: int) -> None:
    model = EmploymentModel(reached)
    chance = Random(seed)
    model.open("shared", on_account=seed % 2 == 0, on_roads=False, wave=3, chance=chance)
    model.set_terms(chance)
    steps = model.set_terms, model.set_wage, model.hand_back, model.end_long_shift, model.correct_shift
    for _ in range(turns):
        model.rush(chance, steps=4)
        model.assign_proposals()
        chance.choice([*steps, model.set_break, model.set_break, model.keep_goods])(chance)
        model.check_step()
    model.teardown()


def test_wages_breaks_proposals_and_surcharges_break_no_invariant(size):
    reached = Counter()
    for seed in range(size(1, 3, slow=10)):
        run_day(seed, reached, size(12, 40))
    if size.is_full:
        assert {"proposal", "correction", "courier_break_set", "goods_kept", "job_handed_over", "job_completed"} <= set(
            +reached
        )
