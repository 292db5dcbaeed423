"""The state of the market as the callers know it from answers: jobs, offers, decisions, reviews and pages."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any

import numpy as np
from google.protobuf.message import Message

from dispatcher.market.reservations import is_reserved
from dispatcher.market.stops import next_stop
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import job_pb2 as job_pb
from services.calls.caller import CLIENT, COURIER, OPERATOR, RESEARCHER, REVIEWER, VENDOR

# People by role. Background traffic uses other people, who are therefore never restricted or erased.
PEOPLE: Mapping[str, tuple[str, ...]] = {
    CLIENT: tuple(f"fuzz-client-{number}" for number in range(8)),
    COURIER: tuple(f"fuzz-courier-{number}" for number in range(16)),
    VENDOR: tuple(f"fuzz-vendor-{number}" for number in range(4)),
    REVIEWER: tuple(f"fuzz-reviewer-{number}" for number in range(4)),
    OPERATOR: tuple(f"fuzz-operator-{number}" for number in range(12)),
    RESEARCHER: ("fuzz-researcher-0",),
}
EVERYBODY = frozenset(person for people in PEOPLE.values() for person in people)
# Their answers have many old jobs, which would replace the useful ones.
SEARCHES = frozenset({"OperationsService/ListJobs", "OperationsService/ListCouriers"})
# States of jobs that a courier has accepted and not finished.
HELD = frozenset({job_pb.JOB_STATE_ASSIGNED, job_pb.JOB_STATE_AT_PICKUP, job_pb.JOB_STATE_PICKED_UP})
# Number of jobs, and of other things of each kind, that are remembered.
JOBS, OTHERS = 400, 200
# Items of each list and nesting levels of an answer that are read.
ITEMS, DEPTH = 8, 3


@dataclass(slots=True)
class KnownJob:
    """A job as in the last answer. ``client_id``: empty if only its courier has seen the job.

    ``next_stop``: the number of the first open stop between pickup and drop-off, or 0.
    """

    job_id: str
    client_id: str
    courier_id: str
    offer_id: str
    state: int
    next_stop: int = 0


class KnownState:
    """The known state, shared by all callers of a run."""

    def __init__(self) -> None:
        self.jobs: dict[str, KnownJob] = {}
        # Jobs whose state was out of date, to look up again.
        self.doubted: dict[str, KnownJob] = {}
        # (quote, client), (offer, courier), (decision, person), (review, subject), (series, client) and (change, job),
        # newest last.
        self.pairs: dict[str, deque[tuple[str, str]]] = {
            kind: deque(maxlen=OTHERS)
            for kind in ("quote_id", "offer_id", "decision_id", "review_id", "series_id", "change_id")
        }
        # By courier id: the open offer.
        self.offers: dict[str, str] = {}
        # The fuzzer's couriers who were online in the last answer about them. A dict keeps their order.
        self.online: dict[str, None] = {}
        self.page_tokens: dict[tuple[str, str], str] = {}
        self.zones: list[str] = []
        self._learners: Mapping[str, Callable[[Any, str], None]] = {
            "gig.v1.Job": self._job,
            "gig.v1.Offer": self._offer,
            "gig.v1.OfferClosed": lambda closed, person: self._closed(closed.offer_id, person),
            "gig.v1.Courier": lambda courier, _: self._courier(courier),
            "gig.v1.Quote": lambda quote, person: self._pair("quote_id", quote.quote_id, person),
            "gig.v1.JobSeries": lambda series, _: self._pair("series_id", series.series_id, series.client_id),
            "gig.v1.JobChange": lambda change, _: self._pair("change_id", change.change_id, change.job_id),
            "gig.v1.Decision": lambda found, person: self._pair(
                "decision_id", found.decision_id, found.person_id or person
            ),
            "gig.v1.Rating": lambda rating, _: self._pair("decision_id", rating.decision_id, rating.rated_id),
            "gig.v1.Review": lambda review, _: self._pair("review_id", review.review_id, review.subject_id),
        }

    def learn(self, path: str, person_id: str, answer: Message) -> None:
        """Remember the content of an answer to this person."""
        token = getattr(answer, "next_page_token", "")
        if token:
            self.page_tokens[path, person_id] = token
        if path in SEARCHES:
            return
        self._look(answer, person_id, DEPTH)

    def forget(self, person_id: str) -> None:
        """Forget a person whose data has been erased."""
        self.jobs = {
            job_id: job for job_id, job in self.jobs.items() if person_id not in (job.client_id, job.courier_id)
        }
        for pairs in self.pairs.values():
            kept = [pair for pair in pairs if pair[1] != person_id]
            pairs.clear()
            pairs.extend(kept)
        self.page_tokens = {key: token for key, token in self.page_tokens.items() if key[1] != person_id}
        self.online.pop(person_id, None)

    def doubt(self, job_id: str, person_id: str) -> None:
        """Forget an offer whose state was out of date, and note that the state of a job is unknown."""
        job = self.jobs.get(job_id)
        if job is not None and job.client_id in EVERYBODY:
            job.state = job_pb.JOB_STATE_UNSPECIFIED
            self.doubted[job_id] = job
        else:
            self.jobs.pop(job_id, None)
        self.offers.pop(person_id, None)

    def job(self, rng: np.random.Generator, states: frozenset[int] = frozenset(), newest: int = 0) -> KnownJob | None:
        """Return a random known job, if possible in one of these states. ``newest``: only one of the last so many."""
        candidates = [job for job in self.jobs.values() if job.state in states] or list(self.jobs.values())
        candidates = candidates[-newest:]
        return candidates[int(rng.integers(len(candidates)))] if candidates else None

    def pair(self, rng: np.random.Generator, kind: str, person_id: str = "") -> tuple[str, str] | None:
        """Return a random known (id, person) of a kind, if possible of this person."""
        pairs = self.pairs[kind]
        candidates = [pair for pair in pairs if pair[1] == person_id] or list(pairs)
        return candidates[int(rng.integers(len(candidates)))] if candidates else None

    def held_job(self, courier_id: str) -> KnownJob | None:
        """Return the latest unfinished job of a courier, if any is known."""
        jobs = (job for job in reversed(self.jobs.values()) if job.courier_id == courier_id and job.state in HELD)
        return next(jobs, None)

    def _look(self, message: Any, person_id: str, depth: int) -> None:
        learner = self._learners.get(message.DESCRIPTOR.full_name)
        if learner is not None:
            learner(message, person_id)
        if not depth:
            return
        for field, value in message.ListFields():
            if field.message_type is None:
                continue
            for item in value[:ITEMS] if field.is_repeated else (value,):
                self._look(item, person_id, depth - 1)

    def _job(self, job: job_pb.Job, _person_id: str) -> None:
        before = self.jobs.pop(job.job_id, None)
        client_id = job.client_id or (before.client_id if before is not None else "")
        courier_id = job.courier_id
        if is_reserved(job):  # only the courier's own answers say who has reserved it
            courier_id = job.reservation.courier_id or (before.courier_id if before is not None else "")
        known = KnownJob(job.job_id, client_id, courier_id, job.offer_id, job.state, next_stop(job))
        self.jobs[job.job_id] = known
        self.doubted.pop(job.job_id, None)
        if job.offer_id and job.courier_id:
            self._pair("offer_id", job.offer_id, job.courier_id)
        while len(self.jobs) > JOBS:
            del self.jobs[next(iter(self.jobs))]

    def _offer(self, offer: Any, person_id: str) -> None:
        courier_id = offer.courier_id or person_id
        self._pair("offer_id", offer.offer_id, courier_id)
        if courier_id in EVERYBODY:
            self.offers[courier_id] = offer.offer_id

    def _courier(self, courier: courier_pb.Courier) -> None:
        self._closed("" if courier.offer_id else "all", courier.courier_id)
        if courier.state == courier_pb.COURIER_STATE_OFFLINE:
            self.online.pop(courier.courier_id, None)
        elif courier.courier_id in EVERYBODY:
            self.online[courier.courier_id] = None

    def _closed(self, offer_id: str, courier_id: str) -> None:
        if offer_id in ("all", self.offers.get(courier_id)):
            self.offers.pop(courier_id, None)

    def _pair(self, kind: str, name: str, person_id: str) -> None:
        if name and person_id and (kind != "review_id" or person_id in EVERYBODY):
            self.pairs[kind].append((name, person_id))
