"""Show jobs to their clients from a standby's copy of a market, with the serving worker's own code for views."""

from collections.abc import AsyncGenerator, Sequence
from dataclasses import dataclass

from dispatcher.core.messages import copy_message
from dispatcher.market import Market, queries
from dispatcher.market.queries.tracking import JobCouriers
from geo.travel.roads.model import Roads
from gig.v1 import pb
from services.calls.call import Call
from services.ingest.position_feed import apply_changes
from services.ingest.positions import Positions
from services.runtime.clock import MarketClock
from services.runtime.event_loop import LoopMonitor
from services.runtime.failures import Failures
from services.runtime.metrics import MarketMetrics
from services.worker.host.applied_event import AppliedEvent
from services.worker.host.responses import Recipient, finish, get_parties
from services.worker.host.sign_outs import SignOuts
from services.worker.streams.eta_scores import EtaScores
from services.worker.streams.publication import publish_to_watchers, update_watchers
from services.worker.streams.watch_calls import follow_job, serialise_stream
from services.worker.streams.watches import CourierViews, JobWatches

# An event, and the messages that it generates for couriers.
Change = tuple[AppliedEvent, list[tuple[str, pb.ConnectResponse]]]


@dataclass(frozen=True, slots=True, kw_only=True)
class ViewParts:
    """What the views need from the process that hosts the standby."""

    roads: Roads
    failures: Failures
    metrics: MarketMetrics
    loop: LoopMonitor


class _WorkerClock(MarketClock):
    """The serving worker's time, as of its last message."""

    time_us = 0

    def now(self) -> int:
        return self.time_us


class StandbyViews:
    """The watches of one copy of a market, and the positions behind them. A takeover uses none of these."""

    def __init__(self, market: Market, parts: ViewParts) -> None:
        self._market = market
        self._parts = parts
        self._clock = _WorkerClock()
        self._sign_outs = SignOuts(lambda: market)
        self._positions = Positions(
            market=lambda: market,
            clock=self._clock,
            failures=parts.failures,
            notify=lambda _courier_id, _notice: None,
            renew_grace=lambda _courier_id: None,
            is_in_grace=lambda _courier_id: False,
            can_wake=lambda _courier_id: False,
        )
        market.enable_gps_checks(self._positions.phones)
        market.use_roads(parts.roads)

        scores = EtaScores(parts.metrics.observe_eta_error)
        couriers = JobCouriers(lambda: market, self._positions.index, self._positions.trail.get_sightings)
        self._views = CourierViews(couriers, self._clock, parts.failures, scores)
        self.watches = JobWatches(lambda: market, self._views, self._clock, lambda: None, scores)

    def advance(self, messages: Sequence[pb.PositionChanges], changes: Sequence[Change]) -> None:
        """Apply new positions, then publish the events that the market has applied up to the same moment."""
        for message in messages:
            self._clock.time_us = message.time_us
            self.watches.note_moved(apply_changes(self._positions, message))

        for applied, courier_messages in changes:
            if applied.kind == "signed_out":
                self._sign_outs.end_streams(applied.event.signed_out.person_id)
            elif applied.kind == "person_erased":
                self._sign_outs.end_all_signed_out()
            publish_to_watchers(self.watches, applied, courier_messages, self._parts.failures)

    async def update(self) -> None:
        """Send the positions and ETAs that are due."""
        await update_watchers(self.watches, self._parts.loop.overload.pressure, self._parts.failures)

    def has_job(self, job_id: str) -> bool:
        return job_id in queries.jobs(self._market)

    def stream(self, call: Call[pb.WatchJobRequest]) -> AsyncGenerator[bytes]:
        """Serve a client's watch of a job that is in memory."""

        async def fetch_job() -> pb.Job:
            job = copy_message(queries.job(self._market, call.request.job_id))
            call.authorize_party(get_parties(job))
            self._views.add_to([job])
            return job

        async def serialise(response: pb.WatchJobResponse) -> bytes:
            finish(response, Recipient(call.caller.role, call.caller.person_id, self._market))
            return response.SerializeToString()

        return serialise_stream(call, follow_job(call, self.watches, fetch_job), self._sign_outs, serialise)
