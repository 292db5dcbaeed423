"""Results of matching rounds."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field

from dispatcher.enum_names import value_names
from dispatcher.measures.fold import on
from dispatcher.measures.metrics import counter, each, market_metrics
from dispatcher.measures.records.records import Records
from gig.v1 import events_pb2 as events_pb
from gig.v1 import offer_pb2 as offer_pb

FILTERS = value_names(offer_pb.EligibilityFilter)
FALLBACK = events_pb.ROUND_STATUS_FALLBACK


@dataclass(slots=True)
class LastRound:
    """The sizes and results of the last round.

    ``held``: jobs that have a courier but may wait for a better one. ``bundled``: jobs that share a courier.
    """

    sequence: int
    time_us: int
    jobs: int
    couriers: int
    offers: int
    held: int
    bundled: int


@dataclass(slots=True)
class Rounds:
    """Results of all rounds together.

    ``results``: counts by the label ``result`` of the metric gig_rounds. ``removed``: the number of couriers that each
    eligibility filter removed from the jobs that the last round left unmatched.
    """

    results: Counter[str] = field(default_factory=Counter)
    last: LastRound | None = None
    removed: dict[str, int] = field(default_factory=dict)

    @on("round_settled")
    def add(self, body: events_pb.RoundSettled, records: Records) -> None:
        results = self.results
        results["fallback" if body.status == FALLBACK else "solved"] += 1
        results["overtaken"] += body.overtaken
        results["held"] += body.held
        results["bundled"] += body.bundled
        results["truncated"] += len(body.truncated_job_ids)
        assigned = body.assigned_numbers[:]
        offers = len(assigned) - assigned.count(0) - body.overtaken - body.bundled
        self.last = LastRound(
            records.sequence, records.now_us, body.jobs, body.couriers, offers, body.held, body.bundled
        )
        self.removed = {FILTERS[count.gate]: count.removed for count in body.unmatched_gates}


market_metrics(
    counter(
        "gig_rounds",
        "Rounds solved, or decided by the fallback; pairs no longer possible after the round (overtaken); jobs held"
        " for a better courier, bundled with another job, or compared with too few couriers (truncated)",
        lambda reading: each(reading[Rounds].results),
        {"result": "solved, fallback, overtaken, held, bundled, truncated"},
    ),
    fold=Rounds,
)
