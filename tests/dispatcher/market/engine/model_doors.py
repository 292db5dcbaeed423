"""Rules of the stateful model for deliveries at whose doors nobody is: attempts, returns, corrections and handovers."""

from collections.abc import Callable
from contextlib import suppress
from random import Random

from hypothesis.stateful import rule

from dispatcher.core.commands import Command
from dispatcher.core.errors import WrongState
from dispatcher.core.messages import copy_message
from dispatcher.market.job_model.stops import (
    LAST,
    count_passed_stops,
    find_latest_attempt,
    format_stop_name,
    get_dropoff,
    get_route,
    get_stop,
    is_returning,
    open_stops,
)
from gig.v1 import pb
from tests.dispatcher.market.engine.model_base import BY_OPERATOR, CONSTRAINTS
from tests.dispatcher.market.engine.model_changes import Wish
from tests.dispatcher.market.engine.model_rush import CHANCE, NAMES, RushRules, near
from tests.dispatcher.market.engine.model_stops import FAILED, serve_next_stop
from tests.support.kit import intervention, place_at, spec, stop
from tests.support.market.operations import AGREED, to

PROOFS = (pb.PROOF_KIND_UNSPECIFIED, pb.PROOF_KIND_CODE, pb.PROOF_KIND_CODE, pb.PROOF_KIND_PHOTO)
REPORTERS = ("courier", "desk")


def _contact(number: int) -> pb.StopDetails:
    return pb.StopDetails(contact_reference=f"call-{number}", contact_name=f"Recipient {number}")


def _delivery(chance: Random) -> pb.JobSpec:
    """Return a delivery of one parcel to each of up to three doors, which differ in cash and contact."""
    wanted = spec(near(chance), near(chance), kind=pb.JOB_KIND_DELIVERY, pays_cash=chance.random() < 0.3)
    wanted.proof = chance.choice(PROOFS)
    wanted.collect_minor_units = 3500
    wanted.content.CopyFrom(pb.JobContent(pickup=_contact(0), dropoff=_contact(9)))
    for number in range(1, chance.choice([1, 1, 2, 3])):
        terms = {"proof": chance.choice(PROOFS), "collect_minor_units": 100 * number, "details": _contact(number)}
        wanted.stops.append(stop(near(chance), unloaded={"parcels": 1}, **terms))
    wanted.load.parcels = len(wanted.stops) + 1
    return wanted


def _compute_max_fare(job: pb.Job) -> int:
    """Return the fare of a job, or its former one if that was higher before the job was called off."""
    called_off = sum(line.minor_units for line in job.fare.lines if line.kind == pb.PRICE_LINE_KIND_CALLED_OFF)
    return job.fare.total.minor_units - min(called_off, 0)


class DoorRules(RushRules):
    @rule(chance=CHANCE)
    def delivery_meets_closed_doors(self, chance: Random) -> None:
        """Pick up a new delivery, take random steps with it, and check the market after each."""
        weights: dict[Callable[[pb.Job, Random], None], int] = {
            self._nobody_is_there: 5,
            self._somebody_chooses: 8,
            self._operator_corrects: 3,
            self._operator_hands_over: 2,
            self._client_changes_doors: 2,
            self._courier_arrives: 2,
            self._courier_serves: 3,
            self._somebody_calls_off: 2,
            self._somebody_records_the_goods: 1,
            self._desk_records_a_late_delivery: 3,
        }

        for name in NAMES:
            self._go_online(name, chance)
        job_id = f"doors-{len(self.harness.log)}"
        self._try(Command(pb.PlaceJobRequest(client_id="ann", spec=_delivery(chance)), item_id=job_id))
        self.check_step()
        if not self._give("assign_job", job_id, chance):
            return

        steps = chance.choices(list(weights), list(weights.values()), k=chance.randrange(12))
        for step in (self._courier_serves, self._nobody_is_there, *steps):
            step(copy_message(self.harness.job(job_id)), chance)
            self.check_step()
            if self.harness.state(job_id) != "PICKED_UP":
                break

        self.check_that_jobs_can_end()

    def _give(self, kind: str, job_id: str, chance: Random, **more: object) -> bool:
        """Ask the couriers in turn, and return whether one of them gets the job."""
        assignments = (to(name, AGREED, accepted_violations=CONSTRAINTS) for name in chance.sample(NAMES, len(NAMES)))
        return any(self._try(intervention(kind, job_id, assignment=one, **more, **BY_OPERATOR)) for one in assignments)

    def _step(self, job: pb.Job, by: str, step: str, **fields: object) -> bool:
        """Return whether the market accepts a step from the courier or the desk."""
        fields["step"] = f"PROGRESS_STEP_{step}"
        if by == "desk":
            return self._try(intervention("record_step", job.job_id, completion=fields, **BY_OPERATOR))
        progress = {"job_id": job.job_id, "reason": f"words of {job.courier_id}", **fields}
        return self._try(Command(pb.ReportProgressRequest(courier_id=job.courier_id, progress=progress)))

    def _nobody_is_there(self, job: pb.Job, chance: Random) -> None:
        by = chance.choice(REPORTERS)
        stop_id = open_stops(job)[0].stop_id if chance.random() < 0.7 else 0
        self.reached[f"nobody there by the {by}"] += self._step(job, by, "FAILED", stop=stop_id, nobody_there=True)

    def _somebody_calls_off(self, job: pb.Job, chance: Random) -> None:
        if chance.random() < 0.5:
            self._step(job, "courier", "FAILED")
        else:
            fault = chance.choice(["FAULT_CLIENT", "FAULT_PLATFORM"])
            self._try(intervention("cancel_job", job.job_id, fault=fault, **BY_OPERATOR))
        assert self.harness.state(job.job_id) == "PICKED_UP" or job.state != pb.JOB_STATE_PICKED_UP

    def _somebody_records_the_goods(self, job: pb.Job, chance: Random) -> None:
        if chance.choice(REPORTERS) == "desk":
            self._step(job, "desk", "FAILED")
        else:
            self._step(job, "courier", "FAILED", goods_left=True)

    def _desk_records_a_late_delivery(self, job: pb.Job, chance: Random) -> None:
        if failed := [one.stop_id for one in job.stops if one.state == FAILED]:
            self._step(job, "desk", "COMPLETED", stop=chance.choice(failed))

    def _somebody_chooses(self, job: pb.Job, chance: Random) -> None:
        """Try again or return. Only a new return can raise the fare, or the pay of a courier who chooses it."""
        by = chance.choice(REPORTERS)
        step = chance.choice(["TRY_AGAIN", "RETURN"])
        place = chance.choice([None, place_at(near(chance))])
        failed = [one.stop_id for one in job.stops if one.state == FAILED and step == "TRY_AGAIN"]
        stop_id = chance.choice([0, *failed])
        if not self._step(job, by, step, stop=stop_id, place=place):
            return
        self.reached[f"{step} by the {by} {'with' if place else 'without'} a place"] += 1
        after = self.harness.job(job.job_id)
        left = [one for one in get_route(after)[count_passed_stops(job) :] if one.purpose != pb.STOP_PURPOSE_HANDOVER]
        # The return and an attempt at the drop-off come last, and any other attempt comes next.
        is_dropoff = not stop_id or find_latest_attempt(after, get_stop(after, stop_id)) == get_dropoff(after)
        chosen = left[LAST] if step == "RETURN" or is_dropoff else left[0]
        name = "return" if step == "RETURN" else "second attempt"
        assert format_stop_name(chosen) == name
        assert place is None or chosen.place.position == place.position
        if step == "TRY_AGAIN" or is_returning(job):
            assert after.fare.total.minor_units <= _compute_max_fare(job)
            assert by == "desk" or after.pay.total.minor_units <= job.pay.total.minor_units

    def _operator_corrects(self, job: pb.Job, chance: Random) -> None:
        """Correct any stop. The courier then goes to the new place, and the fare does not rise."""
        chosen = chance.choice(job.stops[1:])
        place = place_at(near(chance))
        if self.operator_moves(job.job_id, chosen.stop_id, place):
            self.reached[f"{'failed stop' if chosen.state == FAILED else format_stop_name(chosen)} corrected"] += 1
            after = self.harness.job(job.job_id)
            assert place.position in [one.place.position for one in open_stops(after)]
            assert after.fare.total.minor_units <= _compute_max_fare(job)

    def _operator_hands_over(self, job: pb.Job, chance: Random) -> None:
        place = chance.choice([None, place_at(near(chance))])
        if self._give("hand_over_job", job.job_id, chance, handover_place=place):
            self.reached[f"handover before the {format_stop_name(job.stops[LAST])}"] += 1

    def _client_changes_doors(self, job: pb.Job, chance: Random) -> None:
        what = chance.choice(["add", "remove", "reverse", "correct", "drop-off"])
        self.change(job.job_id, Wish(what, near(chance), 0), agrees=True)
        if chance.random() < 0.7:
            self.courier_answers_changes(accept=True)

    def _courier_arrives(self, job: pb.Job, chance: Random) -> None:
        self._step(job, "courier", "ARRIVED", stop=open_stops(job)[0].stop_id)
        self.harness.wait(chance.choice([10, 420]))

    def _courier_serves(self, job: pb.Job, _chance: Random) -> None:
        with suppress(WrongState):  # other jobs may fill the vehicle
            serve_next_stop(self.harness, job)
