"""Show jobs to their clients from a standby's copy of a market, with the serving worker's own code for views."""

from collections.abc import AsyncGenerator, Sequence
from dataclasses import dataclass

from dispatcher.core.messages import copy_message
from dispatcher.market import Market, queries
from dispatcher.market.state.positions import Phones
from geo.travel.roads.model import Roads
from gig.v1 import pb
from services.calls.call import Call
from services.ingest.known_positions import KnownPositions
from services.ingest.position_feed import apply_changes
from services.runtime.clock import MarketClock
from services.runtime.event_loop import LoopMonitor
from services.runtime.failures import Failures
from services.runtime.metrics import MarketMetrics
from services.worker.host.applied_event import AppliedEvent
from services.worker.host.responses import Recipient, finish, get_parties
from services.worker.host.sign_outs import SignOuts
from services.worker.streams.client_views import build_client_views
from services.worker.streams.publication import publish_to_watchers, update_watchers
from services.worker.streams.watch_calls import follow_job, serialise_stream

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
        self._positions = positions = KnownPositions(lambda: market)
        market.enable_gps_checks(Phones(positions.sightings, positions.index.positions_e7, positions.seen))
        market.use_roads(parts.roads)
        self._views, self.watches = build_client_views(
            lambda: market, positions, self._clock, parts.failures, parts.metrics
        )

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
