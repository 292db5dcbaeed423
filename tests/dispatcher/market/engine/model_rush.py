"""Rules of the stateful model for a rush, in which few couriers with small vehicles serve many jobs.

Hypothesis prefers first choices and tries few rules in one example, so features would seldom meet. A rush draws its
steps by weights instead, and aims them at jobs and offers that exist.
"""

from collections.abc import Callable
from random import Random

from hypothesis import strategies as st
from hypothesis.stateful import rule

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, duration, timestamp
from dispatcher.market import PositionDelta, queries
from dispatcher.market.job_model.stops import LAST, PICKUP_ID, open_stops, to_stop_key
from gig.v1 import pb
from matching.solve.round import solve
from tests.dispatcher.market.engine.model_base import BY_OPERATOR, CONSTRAINTS
from tests.dispatcher.market.engine.model_changes import KINDS, ChangeRules, Wish
from tests.dispatcher.market.engine.model_reservations import ReservationRules
from tests.dispatcher.market.engine.model_stops import StopRules
from tests.support.accounts import payment_of
from tests.support.kit import LatLng, intervention, place_at, spec, stop
from tests.support.zones import collection, square

CHANCE = st.randoms(use_true_random=True)
# The western third of the area in which jobs begin.
WEST = square(-73.99, 40.74, 0.01, name="west", rule="surge_override", multiplier=1.0)
PARK = square(-73.984, 40.746, 0.004, name="park", rule="no_entry", vehicles=["car"])
NAMES = [f"courier-{index}" for index in range(3)]


def near(chance: Random) -> LatLng:
    return chance.uniform(40.745, 40.755), chance.uniform(-73.985, -73.975)


def load_of(size: int) -> pb.Load:
    return pb.Load(persons=size, parcels=size, weight_grams=1000 * size)


class RushRules(ChangeRules, ReservationRules, StopRules):
    @rule(chance=CHANCE)
    def rush(self, chance: Random, steps: int = 12) -> None:
        """Take random steps, and check the market after each."""
        weights: dict[Callable[[Random], None], int] = {
            self._client_orders: 8,
            self._round: 10,
            self._courier_answers: 5,
            self._courier_reports: 9,
            self._client_changes: 3,
            self._operator_intervenes: 4,
            self.courier_reserves: 3,
            self.reservation_goes_on: 1,
            self._courier_changes_vehicle: 1,
            self._courier_loses_signal: 1,
            self._circumstances_change: 2,
        }
        for name in NAMES:
            self._go_online(name, chance)
        for step in chance.choices(list(weights), list(weights.values()), k=steps):
            step(chance)
            self.check_step()

    def check_step(self) -> None:
        """Check the log, the plans and the stops within a rule that takes many steps."""
        self.the_log_breaks_no_invariant()
        self.plans_are_complete_and_capacity_is_never_exceeded()
        self.plans_follow_the_schedule()
        self.stops_keep_their_id_purpose_cash_proof_and_contact()
        self.an_attempt_has_the_cash_proof_contact_and_code_of_its_first_stop()
        self.the_outcome_agrees_with_the_state_and_the_stops()

    def _in(self, seconds: int) -> object:
        return timestamp(self.harness.now + seconds * SECOND)

    def _go_online(self, name: str, chance: Random) -> None:
        profile = pb.CourierProfile(vehicle_type=pb.VEHICLE_TYPE_CAR, capacity=load_of(4))
        setattr(profile.capacity, *chance.choice([("persons", 3), ("parcels", 3), ("weight_grams", 3000)]))
        online = pb.GoOnline(profile=profile, position=place_at(near(chance)).position)
        online.may_reorder = chance.random() < 0.5
        self._try(Command(pb.GoOnlineRequest(courier_id=name, online=online)))

    def _courier_changes_vehicle(self, chance: Random) -> None:
        name = chance.choice(NAMES)
        self._try(Command(pb.GoOfflineRequest(courier_id=name)))
        self._go_online(name, chance)

    def _courier_loses_signal(self, chance: Random) -> None:
        """Take a silent courier offline. They report their pickups afterwards."""
        name = chance.choice(NAMES)
        known = queries.couriers(self.harness.market).get(name)
        job_ids = [] if known is None else known.job_ids[:]
        self._try(Command(commands.EndSilentShift(courier_id=name)))
        if chance.random() < 0.5:
            self._round(chance)
        for job_id in job_ids:
            self._report("PICKED_UP", job_id, name)
        self._go_online(name, chance)

    def _client_orders(self, chance: Random) -> None:
        later_s = chance.choice([0, 0, 0, 300, 300, 2400, 3000])
        aboard = chance.randint(1, 3)
        wanted = spec(near(chance), near(chance), kind=chance.choice([1, 2]), load=load_of(aboard))
        wanted.pays_cash = chance.random() < 0.2

        for _ in range(chance.choice([0, 0, 1, 2])):
            off = chance.randint(0, aboard)
            on = chance.choice([0, 0, 1])
            wanted.stops.append(stop(near(chance), unloaded=load_of(off), loaded=load_of(on)))
            aboard += on - off

        if later_s:
            wanted.pickup_after.CopyFrom(self._in(later_s))
        for one in wanted.stops:
            if chance.random() < 0.3:
                one.after.CopyFrom(self._in(later_s + 400))
            if chance.random() < 0.3:
                one.service_time.seconds = 120
        if chance.random() < 0.2:
            wanted.dropoff_after.CopyFrom(self._in(later_s + 600))
            wanted.dropoff_before.CopyFrom(self._in(later_s + 2400))

        client = chance.choice(["ann", "cy", "di"])
        self._try(Command(pb.PlaceJobRequest(client_id=client, spec=wanted), item_id=f"rush-{len(self.harness.log)}"))

    def _round(self, chance: Random) -> None:
        """Run a round. Sometimes the market moves on while it is solved, or before an offer is answered."""
        harness = self.harness
        if (opened := harness.market.open_round(PositionDelta.none(), harness.now)) is not None:
            if chance.random() < 0.3:
                steps = self._courier_reports, self._operator_intervenes, self._circumstances_change
                chance.choice(steps)(chance)
            harness.take(harness.market.settle(opened, solve(opened.problem), harness.now))
        for offer in list(queries.offers(harness.market).values()):
            if chance.random() < 0.4:
                self._courier_reports(chance, offer.courier_id)
            if chance.random() < 0.6:
                self.answer_one([offer], chance)

    def _courier_answers(self, chance: Random) -> None:
        self.answer_one(list(queries.offers(self.harness.market).values()), chance)

    def _courier_reports(self, chance: Random, name: str = "") -> None:
        """Report the next stop of a job, which need not be the next of the plan."""
        courier = queries.couriers(self.harness.market).get(name or chance.choice(NAMES))
        if courier is None or not courier.plan:
            return
        job_id = to_stop_key(chance.choice(courier.plan) if chance.random() < 0.7 else courier.plan[0]).job_id
        job = self.harness.job(job_id)
        stop_id = open_stops(job)[0].stop_id
        last_id = job.stops[LAST].stop_id
        steps = {
            PICKUP_ID: ["ARRIVED", *["PICKED_UP"] * 8, "FAILED"],
            last_id: ["ARRIVED_AT_DROPOFF", "COMPLETED", "COMPLETED", "FAILED"],
        }.get(stop_id, ["ARRIVED", "COMPLETED", "FAILED", "FAILED", "ARRIVED_AT_DROPOFF"])
        step = chance.choice(steps)
        nobody_there = step == "FAILED" and stop_id != PICKUP_ID and chance.random() < 0.7
        if "DROPOFF" in step or (stop_id in (PICKUP_ID, last_id) and chance.random() < 0.5):
            stop_id = 0
        self._report(step, job_id, courier.courier_id, stop_id, nobody_there)

    def _report(self, step: str, job_id: str, name: str, stop_id: int = 0, nobody_there: bool = False) -> None:
        try:
            self.harness.progress(step, job_id, name, stop_id, nobody_there=nobody_there)
        except DispatchError as error:
            self.reached[error.reason] += 1

    def _client_changes(self, chance: Random) -> None:
        if jobs := self._jobs():
            self.change(chance.choice(jobs).job_id, Wish(chance.choice(KINDS), near(chance), 1), agrees=True)
        if chance.random() < 0.7:
            self.courier_answers_changes(accept=True)

    def _operator_intervenes(self, chance: Random) -> None:
        for job_id, job in list(queries.jobs(self.harness.market).items()):
            if job.state == pb.JOB_STATE_EXPIRED and chance.random() < 0.3:
                self._try(intervention("retry_matching", job_id, delay=duration(3600 * SECOND), **BY_OPERATOR))

        if not (jobs := self._jobs()):
            return

        job = chance.choice(jobs)
        name = chance.choice(NAMES)
        mode = chance.choice([pb.ASSIGNMENT_MODE_AGREED, pb.ASSIGNMENT_MODE_OFFER])
        assignment = pb.Assignment(courier_id=name, mode=mode, evidence="on the phone", accepted_violations=CONSTRAINTS)
        agreed = copy_message(assignment)
        agreed.mode = pb.ASSIGNMENT_MODE_AGREED
        stop_id = chance.choice(job.stops).stop_id
        person = queries.balance(self.harness.market, chance.choice([name, job.client_id]))
        account = next(iter(person.accounts), pb.AccountBalance(person_id=person.person_id))

        interventions = [
            *[intervention("assign_job", job.job_id, assignment=assignment, **BY_OPERATOR)] * 3,
            intervention("reassign_job", job.job_id, assignment=assignment, **BY_OPERATOR),
            place_at(near(chance)),
            *[intervention("hand_over_job", job.job_id, assignment=agreed, **BY_OPERATOR)] * 3,
            *[intervention("hand_over_route", job.courier_id or name, assignment=agreed, **BY_OPERATOR)] * 4,
            Command(payment_of(account, **BY_OPERATOR)),
            intervention("complete_job", job.job_id, **BY_OPERATOR),
            intervention(
                "complete_job",
                job.job_id,
                completion={"step": chance.choice(pb.ProgressStep.values()[1:]), "stop": chance.randrange(2)},
                **BY_OPERATOR,
            ),
            intervention("unassign_job", job.job_id, **BY_OPERATOR),
            intervention("cancel_job", job.job_id, **BY_OPERATOR),
        ]

        if isinstance(chosen := chance.choice(interventions), Command):
            self._try(chosen)
        elif chance.random() < 0.6:
            self.operator_edits_order(job, chance.choice(["items", "load", "later", "fewer stops"]))
        else:
            self.operator_moves(job.job_id, stop_id, chosen)

    def _circumstances_change(self, chance: Random) -> None:
        what = chance.choice(["zones", "block", "time", "time"])
        if what == "zones":
            zones = [WEST, PARK][: chance.randint(1, 2)]
            self._try(Command(pb.SetZonesRequest(geojson=collection(*zones), operator_id="olu")))
        elif what == "block":
            pair = {"client_id": "di", "courier_id": chance.choice(NAMES)}
            self._try(Command(pb.SetBlockRequest(blocked=chance.random() < 0.5, **BY_OPERATOR, **pair)))
        else:
            self.harness.wait(chance.choice([5, 10, 120]))
