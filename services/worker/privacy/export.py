"""Export all of a person's data as a streamed ZIP archive containing JSON Lines files and their schema."""

import asyncio
import json
import logging
import tempfile
import zipfile
from bisect import bisect_right
from collections.abc import AsyncIterator, Sequence
from contextlib import ExitStack
from datetime import datetime
from itertools import batched
from typing import IO, Any

import asyncpg
from google.protobuf.json_format import MessageToDict
from google.protobuf.message import Message

from dispatcher.core.events import event_body, get_bodies_with, get_event_shift
from dispatcher.core.media_types import detect_media_type
from dispatcher.core.safety_reports import is_hidden_report, is_report, redact_reviews
from dispatcher.core.times import SECOND, timestamp, timestamp_us, to_unix_us
from dispatcher.explain.decisions import explain
from dispatcher.explain.privacy import (
    copy_job_for_vendor,
    redact_change_for_client,
    redact_decision_for_person,
    redact_job_for_client,
    redact_job_for_courier,
)
from dispatcher.languages.reasons import copy_with_sentences, format_reason
from dispatcher.ledger.accounts import TRANSFERS
from dispatcher.log import lookups, proof_files
from dispatcher.log.mentions import EVERYBODY, fetch_indexed_until, find_mentions
from dispatcher.log.privacy.erasure import check_known
from dispatcher.log.sql import query, transaction
from dispatcher.log.store import READ_BATCH, LogReader
from dispatcher.market import Market, queries
from dispatcher.market.shared.review_procedure import ContestPeriods
from dispatcher.market.state.standing import level_to_proto
from gig.v1 import pb
from services.runtime.progress import log_progress
from services.runtime.tasks import take_turns
from services.worker.host.devices import list_devices
from services.worker.host.market_runtime import MarketRuntime
from services.worker.host.memory import Readings
from services.worker.privacy.courier_trail import CourierTrail, Row
from services.worker.privacy.export_schema import SCHEMA_FILE, build_schema

log = logging.getLogger(__name__)

# The size of each streamed chunk, in bytes.
CHUNK_BYTES = 64 * 1024
# The number of events that each query scans.
EVENTS_PER_QUERY = 20_000
# The leading bytes of a serialised RoundSettled event.
ROUND_TAG = pb.Event(round_settled=pb.RoundSettled()).SerializeToString()[:-1]
SERIES_EVENTS = get_bodies_with("series")
ACCESS_LAG_US = 60 * SECOND
LIST_REVIEWS = "OversightService/ListReviews"
REVIEW_METHODS = frozenset({LIST_REVIEWS, "OversightService/ClaimReview", "OversightService/DecideReview"})
PHASES = ("offline", "waiting", "to_pickup", "at_pickup", "with_job")


# Limits how many archives are built concurrently, because each uses a database connection.
_build_slots = asyncio.Semaphore(2)


async def export(
    runtime: MarketRuntime, readings: Readings, person_id: str, periods: ContestPeriods
) -> AsyncIterator[bytes]:
    """Yield the archive in chunks. Raises NotFound if the market has no data about the person.

    The whole archive is built before the first chunk is sent, so that a slow reader does not tie up the database.
    """
    with tempfile.TemporaryFile() as file:
        async with _build_slots:
            await _build_archive(runtime, readings, person_id, periods, file)

        file.seek(0)
        while chunk := file.read(CHUNK_BYTES):
            yield chunk


async def _build_archive(
    runtime: MarketRuntime, readings: Readings, person_id: str, periods: ContestPeriods, file: IO[bytes]
) -> None:
    measured_us = (await readings.refresh()).records.now_us
    last_sequence = runtime.durable_sequence
    pool = await runtime.wait_for_projections()
    market_id = runtime.market_id
    await check_known(pool, market_id, person_id)

    with ExitStack() as stack:
        locations = stack.enter_context(tempfile.TemporaryFile("w+"))
        offers = stack.enter_context(tempfile.TemporaryFile("w+"))
        work_log = stack.enter_context(tempfile.TemporaryFile("w+"))
        is_courier = person_id in queries.couriers(runtime.market)
        if is_courier:
            trail = CourierTrail(
                person_id=person_id,
                locations=locations,
                offers=offers,
                work_log=work_log,
                dropoffs=await _read_dropoffs(pool, market_id, person_id),
            )
            await read_trail(pool, market_id, trail, last_sequence, queries.policy(runtime.market).currency_code)

        profile = _build_profile(runtime.market, person_id, runtime.clock.now(), measured_us)
        profile["devices"] = [_to_row(device) for device in list_devices(runtime, person_id)]
        profile["webhooks"] = [_to_row(webhook) for webhook in await lookups.list_webhooks(pool, market_id, person_id)]
        reviews = [
            pb.Review.FromString(row["body"])
            async for row in _read_rows(pool, "reviews_of_person", market_id, person_id)
        ]
        profile["dismissed_safety_reports"] = sum(
            is_hidden_report(review) and review.HasField("decide_time") for review in reviews
        )

        hidden_ids = queries.decisions_hidden_from(runtime.market, person_id)
        files = {
            "profile.jsonl": _yield_once(profile),
            "locations.jsonl": _read_lines(locations),
            "offers.jsonl": _read_lines(offers),
            "work_log.jsonl": _read_lines(work_log),
            "jobs.jsonl": _read_jobs(pool, market_id, person_id),
            "series.jsonl": _read_series(pool, market_id, person_id),
            "shifts.jsonl": _read_shifts(pool, market_id, person_id),
            "timesheet.jsonl": _read_timesheet(pool, market_id, person_id),
            "pay.jsonl": _read_pay(pool, market_id, person_id, transfers=False),
            "transfers.jsonl": _read_pay(pool, market_id, person_id, transfers=True),
            "ratings_received.jsonl": _read_ratings(pool, market_id, person_id, received=True),
            "ratings_given.jsonl": _read_given_ratings(runtime, person_id),
            "decisions.jsonl": _read_decisions(pool, market_id, person_id, queries.policy(runtime.market), periods),
            "reviews.jsonl": _list_reviews(reviews, person_id),
            "accesses.jsonl": _read_accesses(pool, market_id, person_id, reviews),
            "reviews_decided.jsonl": _read_opinions(pool, market_id, person_id),
        }

        with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as archive:
            archive.writestr(SCHEMA_FILE, json.dumps(build_schema(), indent=1))
            for name, rows in files.items():
                with archive.open(name, "w") as entry:
                    async for row in take_turns(rows):
                        if row.get("decision_id") in hidden_ids:
                            continue
                        visible_row = row if is_courier else _without_sequences(row)
                        entry.write((json.dumps(visible_row, ensure_ascii=False) + "\n").encode())

            # Load one file at a time, because each can be several megabytes.
            for job_id, sha256 in await proof_files.list_for_client(pool, market_id, person_id):
                if content := await proof_files.load(pool, market_id, job_id, sha256):
                    extension = detect_media_type(content).removeprefix("image/")
                    archive.writestr(f"proofs/{job_id}/{sha256}.{extension}", content, zipfile.ZIP_STORED)


def _to_row(message: Message) -> Row:
    row: Row = MessageToDict(copy_with_sentences(message), preserving_proto_field_name=True)
    return row


def _without_sequences(row: Row) -> Row:
    """Return a row without event sequence numbers, since gaps would reveal to a client whether a job was offered."""
    fields = ((name, value) for name, value in row.items() if name != "sequence")
    return {name: _without_sequences(value) if isinstance(value, dict) else value for name, value in fields}


async def _yield_once(row: Row) -> AsyncIterator[Row]:
    yield row


async def _read_lines(file: IO[str]) -> AsyncIterator[Row]:
    file.seek(0)
    for line in file:
        yield json.loads(line)


async def _read_rows(pool: asyncpg.Pool, name: str, *arguments: Any) -> AsyncIterator[asyncpg.Record]:
    async with pool.acquire() as connection, transaction(connection):
        async for row in connection.cursor(query(name), *arguments, prefetch=500):
            yield row


def _build_profile(market: Market, person_id: str, now_us: int, measured_us: int) -> Row:
    account = queries.account(market, person_id)
    book = queries.rating_book(market, person_id)
    row: Row = {
        "person_id": person_id,
        # Only couriers have measures. For anyone else, use the current time, because the measures' timestamp can be
        # that of the last event and could therefore reveal an offer.
        "measures_time": timestamp(measured_us if person_id in queries.couriers(market) else now_us).ToJsonString(),
        "standing": pb.StandingLevel.Name(level_to_proto(account.level)),
        "score": book.score(person_id, now_us / SECOND, queries.score_rules(market)),
        "ratings": book.rated[person_id].ratings if person_id in book.rated else 0,
        "blocked_with": queries.blocked_with(market, person_id),
        "account": _to_row(queries.balance(market, person_id)),
    }

    if person_id in queries.profiles(market):
        row["profile"] = _to_row(queries.profile(market, person_id))
    admission = queries.find_admission(market, person_id)
    if admission is not None:
        row["admission"] = _to_row(admission)
    if person_id in queries.couriers(market):
        row["courier"] = _to_row(market.courier_view(person_id))
    return row


async def _read_jobs(pool: asyncpg.Pool, market_id: str, person_id: str) -> AsyncIterator[Row]:
    async for row in _read_rows(pool, "jobs_of_person", market_id, person_id):
        job = pb.Job.FromString(row["body"])
        if job.client_id == person_id:
            redact_job_for_client(job)
            redact_change_for_client(job.change)
        elif job.vendor_id == person_id and job.courier_id != person_id:
            job = copy_job_for_vendor(job)
        else:
            redact_job_for_courier(job, person_id, is_held=False)  # the archive outlives the job
        yield _to_row(job)


async def _read_dropoffs(pool: asyncpg.Pool, market_id: str, courier_id: str) -> dict[str, tuple[float, float]]:
    dropoffs = {}
    async for row in take_turns(_read_rows(pool, "jobs_of_person", market_id, courier_id)):
        job = pb.Job.FromString(row["body"])
        position = job.stops[-1].place.position
        dropoffs[job.job_id] = position.latitude, position.longitude
    return dropoffs


async def _read_series(pool: asyncpg.Pool, market_id: str, person_id: str) -> AsyncIterator[Row]:
    """Yield the latest state of each of a client's job series."""
    latest: dict[str, pb.JobSeries] = {}
    async for row in _read_rows(pool, "series_of_person", market_id, person_id, sorted(SERIES_EVENTS)):
        event = pb.Event.FromString(row["body"])
        series = event_body(event).series
        if series.client_id == person_id:
            series.ClearField("pin")
            latest[series.series_id] = series

    for series in latest.values():
        yield _to_row(series)


async def _read_shifts(pool: asyncpg.Pool, market_id: str, person_id: str) -> AsyncIterator[Row]:
    async for row in _read_rows(pool, "phases_of_person", market_id, person_id):
        yield {"time": _format_time(row["time"]), "phase": PHASES[row["phase"]]}


async def _read_timesheet(pool: asyncpg.Pool, market_id: str, person_id: str) -> AsyncIterator[Row]:
    """Yield the latest version of each hourly-paid shift. Corrections are exported with the decisions."""
    async for row in _read_rows(pool, "shifts_of_month", market_id, person_id, datetime.min, datetime.max):
        yield _to_row(get_event_shift(pb.Event.FromString(row["body"])))


async def _read_pay(pool: asyncpg.Pool, market_id: str, person_id: str, *, transfers: bool) -> AsyncIterator[Row]:
    async for row in _read_rows(pool, "statement", market_id, person_id, None, None, ""):
        if (row["kind"] in TRANSFERS) != transfers:
            continue
        yield {
            "sequence": row["sequence"],
            "time": _format_time(row["time"]),
            "job_id": row["job_id"],
            "review_id": row["review_id"],
            "account": pb.Account.Name(row["account"]),
            "kind": pb.PriceLineKind.Name(row["kind"]),
            "minor_units": row["minor_units"],
            "currency_code": row["currency_code"],
            "rule": format_reason(pb.Reason.FromString(row["why"]) if row["why"] else row["rule"]),
        }


async def _read_ratings(pool: asyncpg.Pool, market_id: str, person_id: str, *, received: bool) -> AsyncIterator[Row]:
    async for row in _read_rows(pool, "ratings_of_person", market_id, person_id):
        if (row["rated_id"] == person_id) == received:
            rating = pb.Rating.FromString(row["body"])
            rating.ClearField("rater_id" if received else "rated_id")
            yield _to_row(rating)


async def _read_given_ratings(runtime: MarketRuntime, person_id: str) -> AsyncIterator[Row]:
    """Yield the ratings that a person has given, including those still hidden, and their safety reports."""

    def view(market: Market) -> dict[str, pb.Rating]:
        return {rating.job_id: rating for rating in queries.hidden_ratings_by(market, person_id)}

    hidden_by_job = await runtime.read(view)
    pool = await runtime.wait_for_projections()
    async for row in _read_ratings(pool, runtime.market_id, person_id, received=False):
        hidden_by_job.pop(row["job_id"], None)  # released in the meantime
        yield row

    rows = _read_rows(pool, "reviews_naming_person", runtime.market_id, person_id.encode())
    reviews = [pb.Review.FromString(row["body"]) async for row in rows]
    reports = [review.rating for review in reviews if review.kind == pb.REVIEW_KIND_RATING and is_report(review.rating)]
    for rating in (*hidden_by_job.values(), *(report for report in reports if report.rater_id == person_id)):
        rating.ClearField("rated_id")
        yield _to_row(rating)


async def _read_decisions(
    pool: asyncpg.Pool, market_id: str, person_id: str, policy: pb.Policy, periods: ContestPeriods
) -> AsyncIterator[Row]:
    async for row in _read_rows(pool, "decisions_of_person", market_id, person_id):
        event = pb.Event.FromString(row["body"])
        decision = explain(event, row["decision_id"], person_id, policy, periods=periods)
        yield _to_row(redact_decision_for_person(decision))


async def _list_reviews(reviews: list[pb.Review], person_id: str) -> AsyncIterator[Row]:
    for review in redact_reviews(reviews, [person_id]):
        review.ClearField("rating")
        if not review.HasField("decide_time"):
            del review.opinions[:]
        yield _to_row(review)


async def _read_opinions(pool: asyncpg.Pool, market_id: str, person_id: str) -> AsyncIterator[Row]:
    async for row in _read_rows(pool, "opinions_of_person", market_id, person_id):
        yield {
            "review_id": row["review_id"],
            "time": _format_time(row["time"]),
            "time_spent_s": row["spent"].total_seconds(),
            "outcome": pb.ReviewOutcome.Name(row["outcome"]),
        }


async def _read_accesses(
    pool: asyncpg.Pool, market_id: str, person_id: str, reviews: list[pb.Review]
) -> AsyncIterator[Row]:
    """Yield each privileged access to the person's data, without the reader's name.

    The ``about`` field is "you", or "everyone" if the response contained data about everyone in the market.
    """
    async for row in _read_rows(pool, "accesses_of_person", market_id, person_id):
        if row["subject_id"] and row["method"] in REVIEW_METHODS and _may_reveal_report(row, reviews):
            continue
        about = "you" if row["subject_id"] else "everyone"
        yield {"time": _format_time(row["time"]), "role": row["role"], "method": row["method"], "about": about}


def _may_reveal_report(access: asyncpg.Record, reviews: list[pb.Review]) -> bool:
    """Return whether an access to a person's reviews could tell them that a hidden report exists."""
    at_us = to_unix_us(access["time"])
    opened = [review for review in reviews if timestamp_us(review.open_time) <= at_us]
    # An access is logged just after the decision that it made.
    still_open = [review for review in opened if at_us <= (timestamp_us(review.decide_time) or at_us) + ACCESS_LAG_US]
    if access["method"] == LIST_REVIEWS:  # which also lists closed reviews, and would name the person for any open one
        return any(map(is_hidden_report, opened)) and all(map(is_hidden_report, still_open))
    return any(map(is_hidden_report, still_open))


def _format_time(time: datetime) -> str:
    return time.isoformat().replace("+00:00", "Z")


async def _find_shifts(reader: LogReader, courier_id: str, named: Sequence[int], last: int) -> list[tuple[int, int]]:
    """Return the event before each of a courier's shifts and its last one, given the events that name the courier."""
    shifts = []
    for batch in batched(named, READ_BATCH, strict=False):
        for event in await reader.read_among(batch):
            if event.courier_online.courier_id == courier_id:
                shifts.append((event.sequence - 1, last))
            elif event.courier_offline.courier_id == courier_id:
                shifts[-1] = shifts[-1][0], event.sequence
    return shifts


async def read_trail(pool: asyncpg.Pool, market_id: str, trail: CourierTrail, last: int, currency_code: str) -> None:
    """Feed the trail the policies, outages, events that mention the courier and rounds of their shifts, up to ``last``.

    Shifts, and whatever is not indexed yet, are searched. PostgreSQL filters those events in batches,
    and a thread decodes them so that the event loop is not blocked.
    """
    # A market never changes its currency, so each of its policies contains these bytes.
    marks = (
        ROUND_TAG,
        trail.person_id.encode("utf-8"),
        pb.Policy(currency_code=currency_code).SerializeToString(),
        pb.MarketResumed(is_unpaid=True).SerializeToString(),
    )

    indexed = min(await fetch_indexed_until(pool, market_id), last)
    named = await find_mentions(pool, market_id, [trail.person_id, EVERYBODY], (), indexed)
    stretches = await _find_shifts(LogReader(pool, market_id), trail.person_id, named, indexed)

    report = log_progress(log, "reading the log for an export")
    done = 0
    for start, end in (*stretches, (indexed, last)):
        between = named[bisect_right(named, done) : bisect_right(named, start)]
        for batch in batched(between, EVENTS_PER_QUERY, strict=False):
            rows = await pool.fetch(query("events_among"), market_id, batch)
            await asyncio.to_thread(trail.add, [row["body"] for row in rows])

        for after in range(start, end, EVENTS_PER_QUERY):
            until = min(after + EVENTS_PER_QUERY, end)
            rows = await pool.fetch(query("read_of_courier"), market_id, after, until, *marks)
            await asyncio.to_thread(trail.add, [row["body"] for row in rows])
            report(until / last)
        done = end
    trail.finish()
