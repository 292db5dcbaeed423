"""Rules and invariants of the stateful models about changes that clients ask for."""

from contextlib import suppress
from typing import NamedTuple

from hypothesis import strategies as st
from hypothesis.stateful import invariant, rule

from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, set_time, timestamp, timestamp_us
from dispatcher.market import queries
from dispatcher.market.job_model.lifecycle import HELD, TERMINAL
from dispatcher.market.job_model.orders import to_job_spec
from dispatcher.market.job_model.stops import count_passed_stops, get_route
from dispatcher.market.state.changes import ASKED, DECLINED, MADE, QUOTED, TIMED_OUT, WITHDRAWN
from dispatcher.pricing.prices import WAITING
from gig.v1 import pb
from tests.dispatcher.market.engine.model_base import Model
from tests.support.kit import LatLng, place_at, stop
from tests.support.market.changes import move_stop, operator_edits, orders_of

NEAR = st.tuples(st.floats(40.74, 40.77), st.floats(-73.99, -73.96))
KINDS = ("add", "correct", "drop-off", "remove", "reverse", "deadline", "pickup", "now", "soon", "later")
_ENDS = {DECLINED: "declined", TIMED_OUT: "timed out", WITHDRAWN: "withdrawn"}


class Wish(NamedTuple):
    """What a client changes. ``persons`` get on at a new stop."""

    what: str
    place: LatLng
    persons: int


WISHES = st.builds(Wish, st.sampled_from(KINDS), NEAR, st.sampled_from([0, 1, 4]))


def between_reached(job: pb.Job) -> int:
    return max(count_passed_stops(job) - 1, 0)


def change_request(job: pb.Job, wish: Wish, now_us: int) -> Command:
    left = orders_of(job)[1 + between_reached(job) : -1]
    at = job.stops[-1].place.position
    added = stop(wish.place, loaded=pb.Load(persons=wish.persons))

    stops = {"add": (added, *left), "remove": left[1:], "reverse": left[::-1]}
    dropoffs = {
        "correct": pb.Dropoff(place=place_at((at.latitude + 0.0003, at.longitude))),
        "drop-off": pb.Dropoff(place=place_at(wish.place)),
        "deadline": pb.Dropoff(place=job.stops[-1].place, before=timestamp(now_us + 1200 * SECOND)),
    }
    pickups = {
        what: pb.Pickup(after=timestamp(now_us + in_s * SECOND))
        for what, in_s in (("now", 0), ("soon", 300), ("later", 7200))
    } | {"pickup": pb.Pickup(place=place_at(wish.place))}

    return Command(
        pb.QuoteChangeRequest(
            client_id=job.client_id,
            job_id=job.job_id,
            pickup=pickups.get(wish.what),
            dropoff=dropoffs.get(wish.what),
            stops={"stops": stops[wish.what]} if wish.what in stops else None,
        )
    )


def _amounts(terms: pb.Job | pb.JobTerms) -> list[int]:
    """Return fare and pay without waiting at the pickup, which can come after a quote."""
    return [
        price.total.minor_units - sum(line.minor_units for line in price.lines if line.kind == WAITING)
        for price in (terms.fare, terms.pay)
    ]


class ChangeRules(Model):
    def _jobs(self) -> list[pb.Job]:
        return [job for job in queries.jobs(self.harness.market).values() if job.state not in TERMINAL]

    def _all_but(self, job_id: str) -> tuple[object, ...]:
        """Return a job without its change, and all that the market keeps about couriers."""
        job = copy_message(self.harness.job(job_id))
        saved = self.harness.market.snapshot()
        job.ClearField("change")
        job.ClearField("sequence")
        return job, list(saved.couriers), list(saved.accounts)

    def change(self, job_id: str, wish: Wish, agrees: bool) -> None:
        """Ask for the price of a change, which changes nothing yet."""
        job = queries.jobs(self.harness.market).get(job_id)
        if job is None:
            return
        before = self._all_but(job_id)
        if self._try(change_request(job, wish, self.harness.now)):
            assert self._all_but(job_id) == before
            if agrees:
                self._agree(job_id)

    def operator_moves(self, job_id: str, stop_id: int, place: pb.Place, *, accept_late: bool = True) -> bool:
        """Return whether the market lets an operator move a stop."""
        with suppress(DispatchError):
            return bool(move_stop(self.harness, stop_id, place, job_id, accept_late=accept_late))
        return False

    def operator_edits_order(self, job: pb.Job, what: str) -> None:
        """An edit applies at once, and a courier who keeps the job gets no less."""
        before = copy_message(job)
        wanted = to_job_spec(before)
        if what == "items":
            wanted.content.items.add(title="Bread")
        elif what == "load":
            wanted.load.parcels += 1
        elif what == "later":
            set_time(wanted.pickup_after, self.harness.now + 7200 * SECOND)
        else:
            del wanted.stops[-1:]
        with suppress(DispatchError):
            operator_edits(self.harness, before.job_id, spec=wanted, accept_late=True)
            after = self.harness.job(before.job_id)
            assert (to_job_spec(after).content, to_job_spec(after).load) == (wanted.content, wanted.load)
            assert after.state not in HELD or after.pay.total.minor_units >= before.pay.total.minor_units

    def _agree(self, job_id: str) -> None:
        """The courier's work and pay stay the same until the courier agrees. An employee is not asked."""
        before = copy_message(self.harness.job(job_id))
        if not self._try(
            Command(pb.ChangeJobRequest(client_id=before.client_id, job_id=job_id, change_id=before.change.change_id))
        ):
            return
        after = self.harness.job(job_id)
        if before.state in HELD and not before.paid_by_hour:
            assert (after.fare, after.pay, len(after.stops)) == (before.fare, before.pay, len(before.stops))
        if after.change.state == MADE:
            self._check_made(before, "at once")
        else:
            assert (after.change.state, after.change.needs_answer, after.stops) == (ASKED, True, before.stops)

    def _check_made(self, before: pb.Job, how: str) -> None:
        """The job is what was quoted, at the quoted prices, and stops that the courier has reached stay."""
        after = self.harness.job(before.job_id)
        done = between_reached(before)
        self.reached[f"change made {how}"] += 1
        assert (orders_of(after), _amounts(after)) == (orders_of(before.change), _amounts(before.change.after))
        assert get_route(after)[1 : done + 1] == get_route(before)[1 : done + 1]
        pickup = before.stops[0]
        if (after.stops[0].place, after.stops[0].after) != (pickup.place, pickup.after):
            self.reached["pickup changed"] += 1
            assert not pickup.HasField("arrive_time") or not after.courier_id
            assert not pickup.HasField("end_time")
        assert between_reached(after) == done

    @rule(which=st.integers(0, 5), wish=WISHES, agrees=st.booleans())
    def client_changes_job(self, which, wish, agrees):
        if jobs := self._jobs():
            self.change(jobs[which % len(jobs)].job_id, wish, agrees)

    @rule()
    def clients_accept_earlier_prices(self):
        for job_id in [job.job_id for job in self._jobs() if job.change.state == QUOTED]:
            self._agree(job_id)

    @rule(accept=st.booleans())
    def courier_answers_changes(self, accept):
        """A courier who declines loses nothing, and the job stays as it was."""
        for job in [copy_message(job) for job in self._jobs() if job.change.state == ASKED]:
            before = self._all_but(job.job_id)
            value = pb.ANSWER_ACCEPT if accept else pb.ANSWER_DECLINE
            answer = pb.ChangeAnswer(job_id=job.job_id, change_id=job.change.change_id, answer=value)
            answer.reason = f"words of {job.courier_id}"
            in_time = self.harness.now < timestamp_us(job.change.expire_time)
            assert self._try(Command(pb.AnswerChangeRequest(courier_id=job.courier_id, answer=answer))) == in_time
            if self.harness.job(job.job_id).change.state == MADE:
                assert accept
                self._check_made(job, "by the courier")
            else:
                assert self._all_but(job.job_id) == before

    @invariant()
    def only_the_courier_of_a_job_is_asked_and_not_for_ever(self):
        for job in queries.jobs(self.harness.market).values():
            if job.change.state == ASKED:
                assert job.state in HELD
                assert job.change.courier_id == job.courier_id
                assert self.harness.market.next_due() <= timestamp_us(job.change.expire_time)
            elif job.change.state in _ENDS:
                self.reached[f"change {_ENDS[job.change.state]}"] += 1
