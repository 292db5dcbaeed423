"""Make the columns of tables from batches of serialized records."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from dispatcher.currencies import digits_of
from dispatcher.pay.ledger import WORKERS
from dispatcher.tables.catalogue.jobs import ANSWERS, JOBS, OFFERS, ROUNDS
from dispatcher.tables.catalogue.people import INTERVENTIONS, RATINGS, REVIEWS
from dispatcher.tables.columns import Table, words_of
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb
from load_tests.tables.decoding import Arrays, Decoder, mapped, paths_of

# The columns of one or more tables, by the names of the tables.
Tables = dict[str, Arrays]

_JOBS = Decoder(JOBS.record, paths_of(JOBS.columns))
_STOPS = Decoder(
    job_pb.Job,
    {
        "latitude": "spec.stops.place.position.latitude",
        "longitude": "spec.stops.place.position.longitude",
        "earliest_time": "spec.stops.after",
        "promise_time": "spec.stops.before",
    },
    each="spec.stops",
)
_STOP_RECORDS = Decoder(
    job_pb.Job,
    {"arrive_time": "stops.arrive_time", "done_time": "stops.end_time", "failed": "stops.failed"},
    each="stops",
)
_OFFERS = Decoder(OFFERS.record, paths_of(OFFERS.columns), each="offer_made.offer.jobs")
_ANSWERS = Decoder(ANSWERS.record, paths_of(ANSWERS.columns))
_LEGS = Decoder(
    types_pb.Postings,
    {name: f"legs.{name}" for name in ("account", "holder_id", "line", "minor_units", "rule")}
    | {"currency_code": "currency_code"},
    each="legs",
)
_WORKERS = [words_of(types_pb.Account.DESCRIPTOR)[account] for account in WORKERS]


class Posted(NamedTuple):
    """The serialized postings of an event, and the values that all of its rows share."""

    postings: bytes
    sequence: int
    time: int
    event: str
    job_id: str | None
    review_id: str | None


def _one_row_each(table: Table) -> Callable[[Sequence[bytes]], Tables]:
    decoder = Decoder(table.record, paths_of(table.columns))
    return lambda records: {table.name: decoder.decode(records)[0]}


rounds, ratings, reviews, interventions = map(_one_row_each, (ROUNDS, RATINGS, REVIEWS, INTERVENTIONS))


def offers(pairs: Sequence[tuple[bytes, bytes]]) -> Tables:
    """Return the offers of pairs of events: an offer and its answer. The answer to an open offer is empty."""
    made, indices = _OFFERS.decode([offer for offer, _ in pairs])
    answers, _ = _ANSWERS.decode([answer for _, answer in pairs])
    return {"offers": _taken(answers, indices) | made}


def money(events: Sequence[Posted]) -> Tables:
    """Return the ledger entries of postings, and the pay lines among them."""
    postings, *shared = zip(*events, strict=True)
    legs, indices = _LEGS.decode(postings)
    legs |= _taken(dict(zip(Posted._fields[1:], map(pa.array, shared), strict=True)), indices)
    legs["currency_digits"] = mapped(legs["currency_code"].fill_null(""), digits_of, pa.int64())
    legs["entry"], legs["worker_id"] = _numbers(indices), legs["holder_id"].fill_null("")
    of_workers = pc.indices_nonzero(pc.is_in(legs["account"], pa.array(_WORKERS)))
    return {"ledger_entries": legs, "pay_lines": _taken(legs, of_workers)}


def jobs(records: Sequence[bytes]) -> Tables:
    """Return the jobs, and the stops of each in the order of its route."""
    job, of_job = _JOBS.decode(records)
    between, of_stop = _STOPS.decode(records)
    between |= _STOP_RECORDS.decode(records)[0] | {"number": _numbers(of_stop)}
    pickup = {"earliest_time": job["pickup_after"], "arrive_time": job["arrive_time"], "done_time": job["pickup_time"]}
    completed = pc.if_else(pc.equal(job["state"], "completed"), job["end_time"], None)
    dropoff = {"promise_time": job["promise_time"], "done_time": completed}
    for stop, end in (("pickup", pickup), ("dropoff", dropoff)):
        end |= {"latitude": job[f"{stop}_latitude"], "longitude": job[f"{stop}_longitude"]}
        end |= {"number": pa.repeat(0, len(records)), "failed": pa.repeat(False, len(records))}
    parts = (
        pa.table(columns | {"stop": pa.repeat(stop, len(indices)), "job": indices})
        for stop, columns, indices in (
            ("pickup", pickup, of_job),
            ("between", between, of_stop),
            ("dropoff", dropoff, of_job),
        )
    )
    table = pa.concat_tables(parts, promote_options="default").sort_by("job")  # the sort is stable
    stops = {name: table[name].combine_chunks() for name in table.column_names}
    shared = {name: job[name] for name in ("job_id", "courier_id", "place_time")}
    return {"jobs": job, "stops": stops | _taken(shared, stops["job"])}


def _taken(arrays: Arrays, indices: pa.Array) -> Arrays:
    return {name: values.take(indices) for name, values in arrays.items()}


def _numbers(indices: pa.Array) -> pa.Array:
    """Return 1, 2, ... for the rows of each record. ``indices``: the record of each row, in ascending order."""
    records: Any = indices.to_numpy()
    return pa.array(np.arange(1, len(records) + 1) - np.searchsorted(records, records))
