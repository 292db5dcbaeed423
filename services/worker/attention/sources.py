"""Find items for the operators' attention list: late jobs, long waits, reviews due soon and Prometheus alerts."""

import asyncio
import logging
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from time import monotonic, time
from typing import Any, Self

import aiohttp
import numpy as np
from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core.errors import DispatchError
from dispatcher.core.formatting import format_duration, format_moment, format_time, pluralise
from dispatcher.core.safety_reports import is_hidden_report
from dispatcher.core.time_zones import day_start_us, to_local_day
from dispatcher.core.times import SECOND, duration_us, timestamp, timestamp_us
from dispatcher.explain.guarantees import describe_doubtful_rates
from dispatcher.ledger.accounts import format_person_balance
from dispatcher.market import queries
from dispatcher.market.job_model.lifecycle import HELD
from dispatcher.market.state.quarantine import QuarantinedItems
from gig.v1 import pb
from services.runtime.clock import describe_skew
from services.runtime.disks import Disk
from services.runtime.logs import redact_error
from services.runtime.metrics import BackupStatus, InstallationLabels
from services.runtime.overload import Shed
from services.runtime.settings import Settings
from services.worker.dispatch.parts import LastRound
from services.worker.dispatch.quarantine import Quarantine
from services.worker.host.live_jobs import Column, LiveJobs
from services.worker.host.market_runtime import MarketRuntime
from services.worker.host.memory import Readings
from services.worker.host.stored_audit import StoredAudit
from services.worker.streams.sessions import Sessions

log = logging.getLogger(__name__)

# --- Thresholds and sources


@dataclass(frozen=True, slots=True)
class AttentionLimits:
    """Thresholds for the attention list. Durations are in microseconds.

    Attributes:
        long_wait_us: How long a job may wait for a courier before it needs attention.
        late_us: How far past its promised time a job may run before it needs attention.
        review_warning_us: How long before its deadline a review needs attention.
        prometheus_url: The Prometheus server to read firing alerts from, or empty to disable alerts.
        backups: The server's backup status, or None if backups are disabled.
        installations: The labels that identify this server's alerts in Prometheus.
    """

    long_wait_us: int = 300 * SECOND
    late_us: int = 300 * SECOND
    review_warning_us: int = 48 * 3600 * SECOND
    prometheus_url: str = ""
    backups: BackupStatus | None = None
    disks: Sequence[Disk] = ()
    installations: InstallationLabels = field(default_factory=InstallationLabels)

    @classmethod
    def from_settings(
        cls, settings: Settings, backups: BackupStatus | None, disks: Sequence[Disk], installations: InstallationLabels
    ) -> Self:
        """Build the limits from the server's settings."""
        return cls(
            long_wait_us=round(settings.long_wait_seconds * SECOND),
            late_us=round(settings.late_seconds * SECOND),
            review_warning_us=round(settings.review_warning_hours * 3600 * SECOND),
            prometheus_url=settings.prometheus_url,
            backups=backups,
            disks=disks,
            installations=installations,
        )


DEFAULT_LIMITS = AttentionLimits()


@dataclass(frozen=True, slots=True, kw_only=True)
class OverviewSources:
    """The market components that feed the attention list and the desk's overview."""

    runtime: MarketRuntime
    limits: AttentionLimits
    readings: Readings
    audit: StoredAudit
    live_jobs: LiveJobs
    last_round: LastRound
    sessions: Sessions
    list_paused_webhooks: Callable[[], Mapping[str, int]]
    get_ledger_sequence: Callable[[], int]
    quarantines: tuple[Quarantine, ...]


# --- Alerts


# How long a Prometheus response is cached, in wall-clock seconds.
REUSE_ALERTS_S = 10.0
# How long to wait for a fresh response before using the cached one, in wall-clock seconds.
PATIENCE_S = 0.3
# The request timeout, in wall-clock seconds.
REQUEST_LIMIT_S = 5.0


class FiringAlerts:
    """A cache of a market's firing Prometheus alerts. Always empty if ``prometheus_url`` is not set."""

    def __init__(self, sources: OverviewSources) -> None:
        self._sources = sources
        self._url = sources.limits.prometheus_url.rstrip("/")
        self._items: Sequence[pb.AttentionItem] = ()
        self._read_s = float("-inf")
        self._is_failing = False
        self._read_task: asyncio.Task[None] | None = None

    async def items(self) -> Sequence[pb.AttentionItem]:
        """Return the firing alerts. If Prometheus is slow, return the cached ones and refresh in the background."""
        if self._url and monotonic() > self._read_s + REUSE_ALERTS_S:
            if self._read_task is None:
                self._read_task = asyncio.create_task(self._read())
            await asyncio.wait([self._read_task], timeout=PATIENCE_S)
        return self._items

    async def _read(self) -> None:
        timeout = aiohttp.ClientTimeout(total=REQUEST_LIMIT_S)
        try:
            async with (
                aiohttp.ClientSession(timeout=timeout) as session,
                session.get(f"{self._url}/api/v1/alerts") as response,
            ):
                response.raise_for_status()
                body = await response.json()

            self._items = [self._to_item(alert) for alert in body["data"]["alerts"] if self._is_firing_here(alert)]
            self._is_failing = False
        except Exception as error:  # an external server can return anything, which must not break the rest of the list
            if not self._is_failing:
                log.warning("cannot fetch alerts from Prometheus: %s", redact_error(error))
            self._is_failing = True
            self._items = ()
        finally:
            self._read_s = monotonic()
            self._read_task = None

    def _is_firing_here(self, alert: Mapping[str, Any]) -> bool:
        """Return whether an alert is firing, reports a problem, and is not about another market or installation."""
        if alert["labels"].get("severity") == "none":
            return False

        market_id = self._sources.runtime.market_id
        here = {"market": market_id, "installation": self._sources.limits.installations.get(market_id)}
        is_here = all(alert["labels"].get(label, value) == value for label, value in here.items())
        return bool(alert["state"] == "firing" and is_here)

    def _to_item(self, alert: Mapping[str, Any]) -> pb.AttentionItem:
        labels = alert["labels"]
        notes = alert.get("annotations", {})
        since = Timestamp()
        since.FromJsonString(alert["activeAt"])

        texts = [notes.get(name, "").rstrip(".") for name in ("summary", "description")]
        name = str(labels["alertname"])
        fields = labels | notes
        label_parts = [part for label in sorted(labels.items()) for part in label]
        sentence = ". ".join(text for text in texts if text) or name

        return pb.AttentionItem(
            id=self._sources.runtime.market.derive_id("alert", *label_parts),
            kind=pb.ATTENTION_KIND_ALERT,
            subject=name,
            since=timestamp(self._sources.runtime.clock.from_wall(since.ToMicroseconds())),
            sentence=f"{sentence}.",
            job_id=fields.get("job_id", ""),
            courier_id=fields.get("courier_id", ""),
        )


# --- Reviews, erasures, rounds, the clock and routers

# Rounds are stale once none has run for STALE_AFTER_S wall-clock seconds or STALE_WINDOWS batch windows, if longer.
STALE_AFTER_S = 30.0
STALE_WINDOWS = 10


def find_reviews_due(sources: OverviewSources) -> Iterator[pb.AttentionItem]:
    """Yield an item for each pending safety report, and each other review that is due soon or overdue."""
    now_us = sources.runtime.clock.now()
    limit_us = sources.limits.review_warning_us
    for review in queries.reviews(sources.runtime.market).values():
        due_us = timestamp_us(review.answer_by_time)
        if is_hidden_report(review):
            moment = format_moment(due_us, queries.time_zone(sources.runtime.market))
            yield pb.AttentionItem(
                id=sources.runtime.market.derive_id("safety report", review.review_id),
                kind=pb.ATTENTION_KIND_SAFETY_REPORT,
                subject=review.review_id,
                since=review.open_time,
                sentence=f"A safety report must be answered by {moment}. Ask a reviewer to read it now.",
            )
            continue
        if due_us - now_us >= limit_us:
            continue

        gap = format_duration(abs(due_us - now_us))
        due = f"is due in {gap}" if due_us > now_us else f"was due {gap} ago"
        claimed = f"{review.claimed_by or 'Nobody'} has claimed it"
        yield pb.AttentionItem(
            id=sources.runtime.market.derive_id("review due", review.review_id),
            kind=pb.ATTENTION_KIND_REVIEW_DUE,
            subject=review.review_id,
            since=timestamp(due_us - limit_us),
            sentence=(
                f"The answer to review {review.review_id} about {review.subject_id} {due}, at "
                f"{format_moment(due_us, queries.time_zone(sources.runtime.market))}. {claimed}. "
                "Ask a reviewer to decide it."
            ),
        )


def find_postponed_erasures(sources: OverviewSources) -> Iterator[pb.AttentionItem]:
    """Yield an item for each pending erasure request, including its legal deadline."""
    market = sources.runtime.market
    now_us = sources.runtime.clock.now()
    for person_id in queries.postponed_erasures(market):
        account = queries.balance(market, person_id)
        due_us = timestamp_us(account.postponed_erasure.due_time)
        verb = "is" if due_us > now_us else "was"
        deadline = f"{verb} {format_moment(due_us, queries.time_zone(market))}"
        if account.accounts:
            next_step = "Settle or release the account at the desk, and the erasure follows."
        else:
            next_step = (
                "The erasure follows once no shift, job, late report, series, review or held money concerns them."
            )

        yield pb.AttentionItem(
            id=market.derive_id("postponed erasure", person_id),
            kind=pb.ATTENTION_KIND_POSTPONED_ERASURE,
            subject=person_id,
            since=account.postponed_erasure.request_time,
            sentence=(
                f"Person {person_id} has asked for erasure, and {format_person_balance(account)}. "
                f"The legal deadline {deadline}. {next_step}"
            ),
        )


def find_rate_warnings(runtime: MarketRuntime) -> Iterator[pb.AttentionItem]:
    """Yield an item, dated from the start of today, if a pay floor is expired, unconfirmed or not yet in force."""
    zone = queries.time_zone(runtime.market)
    today = to_local_day(runtime.clock.now(), zone)
    if sentence := describe_doubtful_rates(queries.policy(runtime.market), str(today)):
        yield pb.AttentionItem(
            id=runtime.market.derive_id("doubtful rates", runtime.market_id),
            kind=pb.ATTENTION_KIND_DOUBTFUL_RATE,
            since=timestamp(day_start_us(today, zone)),
            sentence=sentence,
        )


def find_stale_rounds(sources: OverviewSources) -> Iterator[pb.AttentionItem]:
    """Yield an item if no round has run for a long time despite waiting jobs and free couriers."""
    market = sources.runtime.market
    now_us = sources.runtime.clock.now()
    waits = queries.find_longest_waits(market, 1, now_us)
    free_couriers = queries.free_couriers(market)
    if not waits or not free_couriers.size:
        return

    window_us = duration_us(queries.policy(market).matching.batch_window)
    limit_us = max(round(STALE_AFTER_S * SECOND * sources.runtime.clock.speed), STALE_WINDOWS * window_us)
    since_us = max(sources.last_round.time_us, waits[0][0], int(queries.free_since_us(market, free_couriers).min()))
    if now_us - since_us < limit_us:
        return

    yield pb.AttentionItem(
        id=market.derive_id("stale rounds", sources.runtime.market_id),
        kind=pb.ATTENTION_KIND_STALE_ROUNDS,
        since=timestamp(since_us),
        sentence=(
            f"{pluralise(len(queries.waiting_jobs(market)), 'job')} and "
            f"{pluralise(free_couriers.size, 'free courier')} "
            f"wait, but no matching round has run for {format_duration(now_us - since_us)}. Read the server's log, and "
            "restart the server if it does not recover."
        ),
    )


def find_clock_skew(runtime: MarketRuntime) -> Iterator[pb.AttentionItem]:
    """Yield an item if the market's clock differs from the system clock by more than the limit."""
    if sentence := describe_skew(runtime.clock.skew_us()):
        yield pb.AttentionItem(
            id=runtime.market.derive_id("clock skew", runtime.market_id),
            kind=pb.ATTENTION_KIND_CLOCK_SKEW,
            since=timestamp(runtime.clock.now() // SECOND * SECOND),
            sentence=sentence,
        )


def find_overload(runtime: MarketRuntime) -> Iterator[pb.AttentionItem]:
    """Yield an item while the market's process rejects requests because of overload."""
    level = runtime.overload.level
    if shed := [kind.name.lower() for kind in Shed if kind is not Shed.POSITIONS and level > kind]:
        yield pb.AttentionItem(
            id=runtime.market.derive_id("overload", runtime.market_id),
            kind=pb.ATTENTION_KIND_OVERLOAD,
            since=timestamp(runtime.clock.now() // SECOND * SECOND),
            sentence=(
                f"The server is overloaded, and rejects some requests ({', '.join(shed)}). "
                "Jobs in progress come first. Check what else is using its CPU, and whether the database is slow."
            ),
        )


def find_paused_webhooks(sources: OverviewSources) -> Iterator[pb.AttentionItem]:
    """Yield an item for each paused webhook that would carry offers."""
    for name, since_us in sources.list_paused_webhooks().items():
        yield pb.AttentionItem(
            id=sources.runtime.market.derive_id("webhook paused", name),
            kind=pb.ATTENTION_KIND_WEBHOOK_PAUSED,
            subject=name,
            since=timestamp(since_us),
            sentence=(
                f"The webhook {name} is paused, so couriers whose phones sleep may get no offers. "
                "Run `gig webhooks list` to see why, and `gig webhooks set` to resume it."
            ),
        )


def find_measures_rebuilding(runtime: MarketRuntime) -> Iterator[pb.AttentionItem]:
    """Yield an item while the measures are rebuilt."""
    if runtime.measures.is_provisional:
        yield pb.AttentionItem(
            id=runtime.market.derive_id("measures rebuilding"),
            kind=pb.ATTENTION_KIND_MEASURES_REBUILDING,
            since=timestamp(runtime.measures.records.opened_us),
            sentence="The measures are being rebuilt from the log, so totals are missing for now. Dispatch goes on.",
        )


def find_routers_down(sources: OverviewSources) -> Iterator[pb.AttentionItem]:
    """Yield an item for each of the market's routing servers that is down."""
    runtime = sources.runtime
    router = sources.runtime.routes.router
    if router is None:
        return

    has_table = runtime.routes.roads.table is not None
    estimate = "the table of travel times" if has_table else "straight lines"
    for server in router.servers:
        if server.problem:
            down_us = round((monotonic() - server.down_since_s) * runtime.clock.speed * SECOND)
            yield pb.AttentionItem(
                id=runtime.market.derive_id("router down", server.name),
                kind=pb.ATTENTION_KIND_ROUTER_DOWN,
                subject=server.name,
                since=timestamp((runtime.clock.now() - down_us) // SECOND * SECOND),
                sentence=(
                    f"The router {server.name} {server.problem}. The market goes on: it prices new jobs by {estimate}, "
                    "and marks them. It uses the router again as soon as it responds."
                ),
            )


# --- Backups and disks

# Maximum acceptable age of the latest backup, in wall-clock seconds.
MAX_BACKUP_AGE_S = 3 * 3600
# How long the notice about a restore stays on the list.
RESTORE_NOTICE_US = 3 * 24 * 3600 * SECOND


def find_backup_problems(sources: OverviewSources) -> Iterator[pb.AttentionItem]:
    """Yield an item if the last backup failed, or the latest successful one is too old or on the data's disk."""
    status = sources.limits.backups
    if status is None:
        return

    age_us = round(max(time() - status.newest_s, 0) * SECOND) if status.newest_s else 0
    if status.failure:
        problem = f"The last backup failed: {status.failure}. The server retries every 5 min."
    elif age_us > MAX_BACKUP_AGE_S * SECOND:
        problem = "The next backup has not finished yet. If this persists, check the backup disk."
    elif status.shares_disk and not sources.runtime.database.store.is_rehearsal:
        problem = "Backups share the data's disk, so a disk failure would lose both. Set backups to another disk."
    else:
        return

    newest = f"The newest backup is {format_duration(age_us)} old. " if status.newest_s else ""
    yield pb.AttentionItem(
        id=sources.runtime.market.derive_id("backup", sources.runtime.market_id),
        kind=pb.ATTENTION_KIND_BACKUP,
        since=timestamp((sources.runtime.clock.now() - age_us) // SECOND * SECOND),
        sentence=newest + problem,
    )


def find_low_disks(sources: OverviewSources) -> Iterator[pb.AttentionItem]:
    """Yield an item for each server directory whose disk is almost full."""
    for disk in sources.limits.disks:
        if disk.is_low:
            effect = "backups fail" if disk.setting == "backups" else "the server cannot save its data"
            yield pb.AttentionItem(
                id=sources.runtime.market.derive_id("low disk", disk.setting),
                kind=pb.ATTENTION_KIND_LOW_DISK,
                subject=disk.setting,
                since=timestamp(sources.runtime.clock.now() // SECOND * SECOND),
                sentence=(
                    f"The disk of {disk.folder.absolute()} has {disk.free_bytes / 1e6:,.0f} MB of "
                    f"{disk.size_bytes / 1e6:,.0f} MB free. When it is full, {effect}. Free up space, or enlarge the "
                    "disk."
                ),
            )


def find_recent_restore(runtime: MarketRuntime) -> Iterator[pb.AttentionItem]:
    """Yield an item while the market is a rehearsal, or if it was restored within the last three days."""
    if runtime.database.store.is_rehearsal:
        yield pb.AttentionItem(
            id=runtime.market.derive_id("rehearsal", runtime.market_id),
            kind=pb.ATTENTION_KIND_RESTORED,
            since=timestamp(runtime.clock.now() // SECOND * SECOND),
            sentence=(
                "This restored copy sends no webhooks or push messages, and backs up only to its data directory. If it "
                "is the real market, run gig go-live."
            ),
        )
        return

    gap = queries.restore_gap(runtime.market)
    if gap is None or runtime.clock.now() > gap[1] + RESTORE_NOTICE_US:
        return

    start, end = (format_moment(time_us, queries.time_zone(runtime.market)) for time_us in gap)
    yield pb.AttentionItem(
        id=runtime.market.derive_id("restored", str(gap[1])),
        kind=pb.ATTENTION_KIND_RESTORED,
        since=timestamp(gap[0]),
        sentence=(
            f"The market was restored from a backup. Work from {start} to {end} is missing. Enter its jobs and "
            "payments again. Some phones need a new invitation. This notice stays for 3 days."
        ),
    )


# --- Late and waiting jobs

# Maximum number of jobs to list per kind.
MAX_LATE_JOBS = 1_000
MAX_LONG_WAITS = 10
# How long an explanation is cached, in wall-clock seconds. Computing one checks the job against every online courier.
REUSE_S = 15.0


def find_late_jobs(sources: OverviewSources, listed_ids: Collection[str]) -> dict[str, int]:
    """Map each job that is past its promised arrival time to that time, most overdue first, skipping ``listed_ids``.

    Some jobs may be missing briefly after startup.
    """
    sources.live_jobs.refresh()
    market = sources.runtime.market
    now_us = sources.runtime.clock.now()
    rows = sources.live_jobs.known_rows()

    promises_us = rows[:, Column.PROMISE_US]
    # Unused rows have state 0.
    late = np.flatnonzero((rows[:, Column.STATE] > 0) & (promises_us < now_us - sources.limits.late_us))

    late = late[np.argsort(promises_us[late], kind="stable")][:MAX_LATE_JOBS]
    jobs = queries.jobs(market)
    promises = zip((sources.live_jobs.ids[row] for row in late.tolist()), promises_us[late].tolist(), strict=True)
    return {job_id: promised_us for job_id, promised_us in promises if job_id in jobs and job_id not in listed_ids}


def build_late_job_item(runtime: MarketRuntime, job_id: str, promised_us: int) -> pb.AttentionItem:
    """Build the item for a job from ``find_late_jobs``."""
    market = runtime.market
    job = queries.job(market, job_id)
    who = f"Courier {job.courier_id} has accepted it" if job.state in HELD else "It still waits for a courier"
    delay = format_duration(runtime.clock.now() - promised_us)
    return pb.AttentionItem(
        id=market.derive_id("late job", job_id),
        kind=pb.ATTENTION_KIND_LATE_JOB,
        subject=job_id,
        since=timestamp(promised_us),
        sentence=(
            f"Job {job_id} is {delay} late: the client was promised an arrival by "
            f"{format_time(promised_us, queries.time_zone(market))}. {who}. Notify the client, or help the courier."
        ),
    )


def find_long_waits(sources: OverviewSources, listed_ids: Collection[str]) -> Iterator[pb.AttentionItem]:
    """Yield items for the jobs that have waited longest for a courier, skipping ``listed_ids``."""
    market = sources.runtime.market
    now_us = sources.runtime.clock.now()
    for since_us, job_id in queries.find_longest_waits(market, MAX_LONG_WAITS, now_us - sources.limits.long_wait_us):
        if job_id not in listed_ids:
            yield pb.AttentionItem(
                id=market.derive_id("long wait", job_id),
                kind=pb.ATTENTION_KIND_LONG_WAIT,
                subject=job_id,
                since=timestamp(since_us),
                sentence=f"Job {job_id} has waited {format_duration(now_us - since_us)} for a courier.",
            )


class WaitExplanations:
    """Explains why jobs are still waiting, like ExplainWait, and caches the results."""

    def __init__(self, runtime: MarketRuntime) -> None:
        self._runtime = runtime
        # Maps each job ID to its explanation and the monotonic time when it was computed.
        self._cache: dict[str, tuple[str, float]] = {}

    def get(self, job_id: str) -> str:
        """Explain why a job is waiting, or return an empty string if it is no longer waiting."""
        now_s = monotonic()
        self._cache = {name: entry for name, entry in self._cache.items() if entry[1] > now_s - REUSE_S}
        if job_id not in self._cache:
            self._cache[job_id] = self._explain(job_id), now_s
        return self._cache[job_id][0]

    def _explain(self, job_id: str) -> str:
        runtime = self._runtime
        now_us = self._runtime.clock.now()
        updates = runtime.positions.get_delta(queries.online_couriers(runtime.market))
        left_out = QuarantinedItems(stale=runtime.positions.stale_online(now_us))

        try:
            return str(runtime.market.explain_wait(job_id, updates, now_us, left_out).sentence)
        except DispatchError:
            return ""
