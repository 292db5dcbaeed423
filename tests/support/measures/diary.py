"""What happened on a day, in plain rows. Times are Unix microseconds, and amounts are minor units.

Simulated couriers note their steps when they happen, whenever they report them. What the market decides,
such as offers, prices and postings, comes from the log.
"""

from collections import defaultdict
from collections.abc import Iterable
from copy import deepcopy
from dataclasses import dataclass, field
from typing import Any

from dispatcher.core.messages import value_name
from gig.v1 import pb
from tests.support.measures.open_work import find_open_top_ups

# In the order of a job, which is also that of the alphabet.
PHASES = WAITING, EN_ROUTE, AT_PICKUP, ON_JOB = "P1", "P2", "P2w", "P3"


@dataclass(kw_only=True)
class Job:
    """A placed job. Its client waits from ``due_us`` on."""

    kind: str
    placed_us: int
    due_us: int
    multiplier: float
    surge_fare: int
    accepted_us: list[int] = field(default_factory=list)
    picked_up_us: int | None = None
    ended_us: int | None = None
    state: str = "open"


@dataclass(eq=False)
class Attempt:
    """One courier's work on a job.

    Attributes:
        free_s: The waiting that the offer leaves unpaid.
        is_given_up: Whether it ended before the pickup.
        is_in_vain: Whether it then paid nothing.
    """

    job_id: str
    free_s: float
    phase: str = EN_ROUTE
    is_given_up: bool = False
    is_in_vain: bool = False


@dataclass(frozen=True, kw_only=True)
class Span:
    """Time online in which nothing changes for a courier. ``attempt``: at the job that is furthest along."""

    courier_id: str
    start_us: int
    end_us: int
    phase: str
    attempt: Attempt | None
    wage: int
    has_offer: bool

    @property
    def seconds(self) -> float:
        return (self.end_us - self.start_us) / 1e6


@dataclass(frozen=True, kw_only=True)
class Posting:
    """A leg of the ledger.

    Attributes:
        work_us: When it was posted or, for the correction of an adjustment, when that was.
        covers: The start and the end of the shift or pay period that it pays for.
    """

    at_us: int
    work_us: int = 0
    job_id: str
    account: str
    holder_id: str
    line: str
    amount: float
    covers: tuple[int, int] | None = None
    event_kind: str = ""


@dataclass(kw_only=True)
class Offer:
    """An offer as it was made, and its end."""

    made_us: int
    terms: pb.Offer
    closed_us: int | None = None
    outcome: str = "open"


@dataclass(kw_only=True)
class Courier:
    """A courier's present state, which has lasted from ``since_us`` on."""

    since_us: int = 0
    shift_start_us: int = 0
    period_start_us: int = 0
    is_working: bool = False
    wage: int = 0
    offers: int = 0
    attempts: dict[str, Attempt] = field(default_factory=dict)


class Diary:
    """The rows of a day. Note everything in the order of time, and then call ``close``."""

    def __init__(self) -> None:
        self.log: list[pb.Event] = []
        self.spans: list[Span] = []
        self.postings: list[Posting] = []
        self.jobs: dict[str, Job] = {}
        self.offers: dict[str, Offer] = {}
        self.ratings: list[pb.Rating] = []
        self.policies: list[tuple[int, pb.Policy]] = []
        self.couriers: dict[str, Courier] = defaultdict(Courier)
        # The shortfall of the open shifts and pay periods against their floors at the end of the day.
        self.open_top_ups: list[Posting] = []
        self._adjusted_us: dict[str, int] = {}

    @property
    def start_us(self) -> int:
        return self.log[0].time.ToMicroseconds()

    @property
    def end_us(self) -> int:
        return self.log[-1].time.ToMicroseconds()

    def note_step(self, courier_id: str, job_id: str, phase: str, now_us: int) -> None:
        """Note that a courier begins a phase of a job. WAITING ends the job."""
        attempts = self._end_span(courier_id, now_us).attempts
        if phase == WAITING:
            del attempts[job_id]
        else:
            attempts[job_id].phase = phase

        if phase == ON_JOB:
            self.jobs[job_id].picked_up_us = now_us

    def note_events(self, events: Iterable[pb.Event]) -> None:
        for event in events:
            self.log.append(event)
            kind = event.WhichOneof("body")
            body = getattr(event, kind)
            self._note_courier(kind, body, self.end_us)
            self._note_job(kind, body, self.end_us)
            if hasattr(body, "postings"):
                self._note_postings(kind, body)
            if kind == "policy_set":
                self.policies.append((self.end_us, body.policy))

    def close(self) -> None:
        """Count open shifts up to the last event."""
        for courier_id in self.couriers:
            self._end_span(courier_id, self.end_us)

        for (courier_id, kind), amount in find_open_top_ups(self.log).items():
            courier = self.couriers[courier_id]
            covers = (courier.shift_start_us if kind == "courier_offline" else courier.period_start_us, self.end_us)
            leg = {"account": "courier", "holder_id": courier_id, "line": "top_up", "amount": amount}
            if amount:
                self.open_top_ups.append(Posting(at_us=self.end_us, job_id="", covers=covers, event_kind=kind, **leg))

    def _end_span(self, courier_id: str, now_us: int) -> Courier:
        courier = self.couriers[courier_id]
        if courier.is_working and now_us > courier.since_us:
            attempt = max(courier.attempts.values(), key=lambda attempt: attempt.phase, default=None)
            span = Span(
                courier_id=courier_id,
                start_us=courier.since_us,
                end_us=now_us,
                phase=attempt.phase if attempt else WAITING,
                attempt=attempt,
                wage=courier.wage,
                has_offer=courier.offers > 0,
            )
            self.spans.append(span)

        courier.since_us = now_us
        return courier

    def _note_courier(self, kind: str, body: Any, now_us: int) -> None:
        match kind:
            case "courier_online":
                courier = self._end_span(body.courier_id, now_us)
                courier.is_working = True
                courier.shift_start_us = now_us
                courier.wage = body.hourly_wage
            case "courier_break_set":
                self._end_span(body.courier_id, now_us).is_working = not body.on_break
            case "courier_offline":
                self._end_span(body.courier_id, now_us).is_working = False
            case "offer_made":
                self._end_span(body.offer.courier_id, now_us).offers += 1
                self.offers[body.offer.offer_id] = Offer(made_us=now_us, terms=body.offer)
            case "offer_answered":
                self._note_answer(body, now_us)
            case "job_cancelled" | "job_released" | "job_failed" if body.courier_id:
                attempt = self._end_span(body.courier_id, now_us).attempts.pop(body.job_id)
                pay = sum(leg.minor_units for leg in body.postings.legs if leg.account == pb.ACCOUNT_COURIER)
                attempt.is_given_up = attempt.phase != ON_JOB
                attempt.is_in_vain = attempt.is_given_up and not pay

    def _note_answer(self, body: pb.OfferAnswered, now_us: int) -> None:
        courier = self._end_span(body.courier_id, now_us)
        courier.offers -= 1
        offer = self.offers[body.offer_id]
        offer.closed_us = now_us
        offer.outcome = value_name(pb.OfferOutcome, body.outcome)
        if offer.outcome != "accepted":
            return

        for job in offer.terms.jobs:
            free_s = job.waiting.free.seconds if job.waiting.per_minute else float("inf")
            courier.attempts[job.job_id] = Attempt(job.job_id, free_s)
            self.jobs[job.job_id].accepted_us.append(now_us)

    def _note_job(self, kind: str, body: Any, now_us: int) -> None:
        match kind:
            case "job_placed":
                job = body.job
                base_fare = job.surge.base_fare_minor_units or job.fare.total.minor_units
                self.jobs[job.job_id] = Job(
                    kind=value_name(pb.JobKind, job.kind),
                    placed_us=now_us,
                    due_us=max(now_us, job.stops[0].after.ToMicroseconds(), job.due_pickup_time.ToMicroseconds()),
                    multiplier=(job.surge.multiplier_percent or 100) / 100,
                    surge_fare=job.fare.total.minor_units - base_fare,
                )
            case "job_completed" | "job_cancelled" | "job_failed" | "job_expired" if body.job_id in self.jobs:
                self.jobs[body.job_id].state = kind.removeprefix("job_")
                self.jobs[body.job_id].ended_us = now_us
            case "job_rated":
                self.ratings.append(deepcopy(body.rating))
                self.ratings[-1].release_time.FromMicroseconds(now_us)  # also if it was never hidden

    def _note_postings(self, kind: str, body: Any) -> None:
        covers = None
        if kind == "courier_offline":
            covers = (self.couriers[body.courier_id].shift_start_us, self.end_us)
        elif kind == "period_settled":
            covers = (self.couriers[body.courier_id].period_start_us, self.end_us)
            self.couriers[body.courier_id].period_start_us = self.end_us

        job_id = getattr(body, "job_id", "")
        work_us = self.end_us
        if kind == "operator_acted":
            work_us = self._adjusted_us.get(body.intervention.corrected_decision_id, work_us)
            self._adjusted_us[body.decision_id] = work_us
            job_id = "".join(body.intervention.job_ids)
        elif kind == "tip_added":
            job_id = body.job.job_id

        for leg in body.postings.legs:
            posting = Posting(
                at_us=self.end_us,
                work_us=work_us,
                job_id=job_id,
                account=value_name(pb.Account, leg.account),
                holder_id=leg.holder_id,
                line=value_name(pb.PriceLineKind, leg.line),
                amount=leg.minor_units,
                covers=covers,
                event_kind=kind,
            )
            self.postings.append(posting)
