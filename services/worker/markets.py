"""Configure and run all the markets in a worker process, and announce them to the edges.

Markets share connections, child processes and metrics, but a failure in one does not affect the others.
"""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from functools import cache, partial
from pathlib import Path
from time import monotonic
from types import MappingProxyType
from typing import Any

import asyncpg
import shapely

from dispatcher import policy
from dispatcher.core.errors import PolicyError
from dispatcher.log.store import KnownEnd, can_write
from dispatcher.market import queries
from dispatcher.measures import Reading
from geo.travel.roads.model import RoadTimes
from geo.zones.documents import ZoneError, read_document
from geo.zones.geojson import zones_from_geojson
from geo.zones.zone_set import Rule, ZoneSet
from services.backoffice.addresses import index as address_index
from services.backoffice.spreadsheets.reader import OrderReader
from services.calls.bus import Directory, MarketEntry
from services.local.roads import open_roads
from services.metrics.exporter import MeasureCollector
from services.routing.router import RouterConfig, Routers
from services.runtime.disks import Disk
from services.runtime.logs import describe_failure, redacted_traceback
from services.runtime.metrics import BackupStatus, Registry, ServiceMetrics
from services.runtime.settings import Settings, SettingsError
from services.runtime.tasks import TaskTimer
from services.runtime.warm_process import WarmProcess
from services.worker.dispatch.solver_processes import SolverProcesses
from services.worker.host import stored_audit
from services.worker.host.tasks import Supervision
from services.worker.market_host import DatabaseLinks, MarketConfig, MarketHost
from services.worker.market_supervisor import MarketSupervisor, SharedParts
from services.worker.methods.zones import ZoneReader
from services.worker.metrics import ScrapedMarket, ServiceCollector
from services.worker.privacy import retention as retention_tasks
from services.worker.recovery import snapshots as snapshot_tasks
from services.worker.views.time_travel import LIMIT_S as PAST_LIMIT_S

log = logging.getLogger(__name__)

# --- Serving


# Markets that load their logs at the same time.
MAX_CONCURRENT_LOADS = 8
# Wall seconds between two checks for clock skew.
SKEW_CHECK_S = 5.0


class Markets:
    """Serves any number of markets. Create it in a running event loop.

    A market that cannot be loaded, or is lost later, is removed. The others continue.

    Args:
        settings: The settings of the process.
        configs: The markets that ``start`` loads. Others can join and leave later.
        pool: The database connections that all markets share.
        dsn: The URL of the database, for child processes.
        registry: Receives the metrics.
        may_be_empty: Whether the process goes on when no market is left.
        backups: How the backups of the process go, if it makes any.
        disks: The disks that the process writes to.

    Attributes:
        supervisors: The markets that are served now, by id.
        supervision: When no market is left, its future ``lost`` gets the last one's error, unless ``may_be_empty``.
    """

    def __init__(
        self,
        settings: Settings,
        configs: Sequence[MarketConfig],
        pool: asyncpg.Pool,
        dsn: str,
        registry: Registry,
        *,
        may_be_empty: bool = False,
        backups: BackupStatus | None = None,
        disks: Sequence[Disk] = (),
    ) -> None:
        self._may_be_empty = may_be_empty
        self._metrics = ServiceMetrics(registry)

        self._solver = SolverProcesses(settings.solver_processes, settings.matchers)
        self._rerun_process = WarmProcess()
        self._zone_reader = ZoneReader()
        self._order_reader = OrderReader()
        self._past_process = WarmProcess(call_limit_s=PAST_LIMIT_S)
        # Pages ask several times a second, and a new process must first read one event for every person on the log.
        self._seal_process = WarmProcess(idle_limit_s=900.0, max_calls=100_000)

        snapshots = TaskTimer(snapshot_tasks.CHECK_EVERY_S)
        retention = TaskTimer(retention_tasks.EVERY_S)
        audits = TaskTimer(stored_audit.EVERY_S)
        self.supervision = Supervision()
        self._shared = SharedParts(
            settings=settings,
            pool=pool,
            links=DatabaseLinks(pool),
            dsn=dsn,
            solver=self._solver,
            rerun_process=self._rerun_process,
            past_process=self._past_process,
            seal_process=self._seal_process,
            zone_reader=self._zone_reader,
            order_reader=self._order_reader,
            routers=Routers(self.supervision.start, self._metrics.router),
            metrics=self._metrics,
            backups=backups,
            disks=disks,
            snapshots=snapshots,
            retention=retention,
            audits=audits,
            address_queries=asyncio.Semaphore(address_index.MAX_CONCURRENT_QUERIES),
        )

        self._configs = configs
        self._supervisors: dict[str, MarketSupervisor] = {}
        self.supervisors: Mapping[str, MarketSupervisor] = MappingProxyType(self._supervisors)
        timers = (snapshots.run(), retention.run(), audits.run())
        for work in (*timers, self._metrics.loop.run(), self._watch_clocks()):
            self.supervision.start(work)
        self._loads = asyncio.Semaphore(MAX_CONCURRENT_LOADS)

        registry.register(ServiceCollector(self._scraped_markets, pool))
        registry.register(MeasureCollector(self._readings))
        registry.preparations.append(self._refresh_readings)

    @property
    def database_silent_s(self) -> float:
        """Return the wall seconds since PostgreSQL has last confirmed the locks of the markets. 0 without markets."""
        if not self._supervisors:
            return 0.0
        return monotonic() - self._shared.links.leases.session.confirmed_s

    def known_end(self, market_id: str) -> KnownEnd:
        """Return how far a market's log was written, as far as this process knows."""
        return self._shared.links.ends[market_id]

    async def can_write(self, market_id: str) -> bool:
        """Return whether this process could write a market's log now, by a test that changes nothing."""
        return await can_write(self._shared.pool, market_id)

    def standby_lags(self) -> dict[str, float]:
        """Return, for each followed market, the number of events that this process lags behind."""
        return self._shared.links.following.lags()

    async def _refresh_readings(self) -> None:
        for supervisor in list(self._supervisors.values()):
            await supervisor.host.readings.refresh()

    def _readings(self) -> dict[str, Reading]:
        return {market_id: supervisor.host.readings.latest() for market_id, supervisor in self._supervisors.items()}

    async def start(self, *, take_over: bool = False) -> None:
        """Load the markets and serve them. If none can be loaded, raise the error of the first one.

        Args:
            take_over: Whether to stop other processes that serve the markets. Otherwise, their markets are not loaded.
        """
        loading = (self._load(config, take_over=take_over) for config in self._configs)
        results = await asyncio.gather(*loading, return_exceptions=True)
        failures = [result for result in results if isinstance(result, BaseException)]
        if len(failures) == len(results):
            raise failures[0]

        for config, result in zip(self._configs, results, strict=True):
            if isinstance(result, BaseException):
                log.error("market %r is not served, but the others are: %s", config.market_id, describe_failure(result))
            else:
                self._serve(result)

    async def stand_by(
        self,
        config: MarketConfig,
        given_up: Awaitable[int] | None = None,
        on_ready: Callable[[], None] = lambda: None,
    ) -> MarketSupervisor:
        """Follow a market until no other process serves it, then serve it. Cancel the call to leave it to others.

        The arguments are those of MarketSupervisor.start_after_others.
        """
        supervisor = MarketSupervisor(config, self._shared)
        try:
            await supervisor.start_after_others(given_up, on_ready)
        except BaseException:  # also if the call is cancelled
            await supervisor.host.abandon()
            self._forget(supervisor)
            raise

        self._serve(supervisor)
        return supervisor

    async def hand_over(self, market_id: str, leave: Callable[[], Awaitable[None]]) -> None:
        """Let another process that stands by serve a market. Calls are refused only for a moment, at the end.

        ``leave``: called before calls are refused, to stop further calls from arriving.
        """
        supervisor = self._supervisors.pop(market_id)
        try:
            await supervisor.hand_over(leave)
        finally:
            self._forget(supervisor)

    async def give_up(self, market_id: str) -> None:
        """Stop serving a market at once, because another process may serve it."""
        supervisor = self._supervisors.pop(market_id)
        await self._shared.pool.expire_connections()  # they may be dead
        try:
            await supervisor.give_up()
        finally:
            self._forget(supervisor)

    async def stop(self) -> None:
        """Finish the rounds in progress, then stop all markets."""
        await asyncio.gather(*(supervisor.stop() for supervisor in self._supervisors.values()))

    def cancel(self) -> None:
        """Cancel everything that still runs. Call it before what the markets use is closed."""
        self.supervision.cancel()
        for supervisor in self._supervisors.values():
            supervisor.host.supervision.cancel()

    def close(self) -> None:
        """End the child processes, once no call is in progress."""
        self._solver.close()
        self._rerun_process.close()
        self._past_process.close()
        self._seal_process.close()
        self._zone_reader.close()
        self._order_reader.close()

    async def _load(self, config: MarketConfig, *, take_over: bool) -> MarketSupervisor:
        async with self._loads:
            supervisor = MarketSupervisor(config, self._shared)
            try:
                await supervisor.wait_for_router()
                await supervisor.start(take_over=take_over)
            except BaseException:  # also if the start is cancelled
                self._forget(supervisor)
                raise
            return supervisor

    def _serve(self, supervisor: MarketSupervisor) -> None:
        self._supervisors[supervisor.host.market_id] = supervisor
        self._solver.warm_up()
        supervisor.host.clock.log_skew(supervisor.host.market_id)
        supervisor.host.supervision.lost.add_done_callback(partial(self._on_market_lost, supervisor))

    async def _watch_clocks(self) -> None:
        """Log the skew that arises when the system clock is set, until cancelled."""
        while True:
            await asyncio.sleep(SKEW_CHECK_S)
            for market_id, supervisor in self._supervisors.items():
                supervisor.host.clock.log_skew(market_id)

    def _scraped_markets(self) -> Iterable[ScrapedMarket]:
        return (ScrapedMarket(supervisor.host, supervisor.dispatch) for supervisor in self._supervisors.values())

    def _on_market_lost(self, supervisor: MarketSupervisor, lost: asyncio.Future[None]) -> None:
        """Continue with the other markets, or report the loss of the last one."""
        market_id = supervisor.host.market_id
        failure = lost.exception()
        if failure is None or self._supervisors.get(market_id) is not supervisor:
            return

        if len(self._supervisors) > 1 or self._may_be_empty:
            del self._supervisors[market_id]
            log.error(
                "market %r is no longer served here; others are not affected: %s", market_id, describe_failure(failure)
            )
            self.supervision.start(self._abandon(supervisor))
        elif not self.supervision.lost.done():
            self.supervision.lost.set_exception(failure)

    async def _abandon(self, supervisor: MarketSupervisor) -> None:
        try:
            await supervisor.abandon()
        except Exception as error:  # the other markets go on
            log.error("market %r did not stop in order: %s", supervisor.host.market_id, redacted_traceback(error))
        self._forget(supervisor)

    def _forget(self, supervisor: MarketSupervisor) -> None:
        supervisor.host.supervision.cancel()
        self._metrics.remove(supervisor.host.market_id)


# --- Configuration


def load_market_configs(settings_of_markets: Iterable[Settings]) -> list[MarketConfig]:
    """Return the configuration of each market. Markets with the same files share their content in memory.

    Raises:
        SettingsError: A setting or its file is invalid. With several markets, the error names the market, and also
            replaces PolicyError.
        PolicyError: The policy of the only market is invalid.
    """
    by_market = list(settings_of_markets)
    read_table = cache(open_roads)
    read_zones = cache(_read_zones)

    configs = []
    for settings in by_market:
        try:
            configs.append(load_market_config(settings, read_table, read_zones))
        except (SettingsError, PolicyError) as error:
            if len(by_market) == 1:
                raise
            raise SettingsError(f"market {settings.only_market}: {error}") from error
    return configs


def _read_zones(path: Path | None) -> str:
    """Return the GeoJSON document in a file, repaired if necessary; empty without a file. Raises SettingsError."""
    if path is None:
        return ""

    try:
        document = zones_from_geojson(read_document(path))
    except (OSError, ZoneError) as error:
        raise SettingsError(f"zones: {path}: {error}") from error

    for repair in document.repairs:
        log.warning("zones: %s: %s", path, repair)
    return document.document


def load_market_config(
    settings: Settings,
    read_table: Callable[[Path], RoadTimes] = open_roads,
    read_zones: Callable[[Path | None], str] = _read_zones,
) -> MarketConfig:
    """Read the policy, zones and roads that the settings of one market name.

    Raises SettingsError and PolicyError.
    """
    zones = read_zones(settings.zones)
    market_policy = policy.check_servable(policy.load(settings.policy), settings.policy, settings.matchers)
    market_policy.time_zone = settings.time_zone or market_policy.time_zone

    table = read_table(settings.roads_path) if settings.roads_path else None
    addresses = address_index.get_addresses_path(settings.roads_path) if settings.roads_path else None
    router = _choose_router(settings, table)
    return MarketConfig(
        market_id=settings.only_market,
        policy=market_policy,
        zones_geojson=zones,
        table=table,
        router=router,
        addresses=addresses,
        geocoder=settings.geocoder,
    )


def _choose_router(settings: Settings, table: RoadTimes | None) -> RouterConfig | None:
    """Return the router of a market: the one that a URL names, or else our own for its prepared network."""
    if settings.router_url:
        return RouterConfig(settings.router_url, profiles=() if table is None else table.profiles)
    if table is None or settings.roads_path is None:
        return None
    return RouterConfig(network=settings.roads_path.resolve(), profiles=table.profiles)


# --- Directory entries

# Wall seconds between two checks for markets with new zones.
CHECK_EVERY_S = 1.0


def build_directory_entry(host: MarketHost, worker_id: str = "") -> MarketEntry:
    """Return the entry of a market that this process serves. ``worker_id``: the name of the process in the cluster."""
    areas = [zone.polygon for zone in queries.zones(host.market).zones if zone.rule is Rule.SERVICE_AREA]
    return MarketEntry(host.market_id, worker_id, host.database.store.epoch, _to_geojson(areas))


async def announce_new_zones(
    supervisors: Mapping[str, MarketSupervisor], directory: Directory, worker_id: str = ""
) -> None:
    """Update the entries of markets whose zones have changed, until cancelled."""
    announced_zones: dict[str, ZoneSet] = {}
    while True:
        for market_id, supervisor in tuple(supervisors.items()):
            zones = queries.zones(supervisor.host.market)
            if announced_zones.setdefault(market_id, zones) is not zones:
                announced_zones[market_id] = zones
                await directory.put(build_directory_entry(supervisor.host, worker_id))
        await asyncio.sleep(CHECK_EVERY_S)


def _to_geojson(areas: list[Any]) -> str:
    """Return the union of the polygons as a GeoJSON geometry; empty without polygons."""
    if not areas:
        return ""
    return json.dumps(json.loads(shapely.to_geojson(shapely.union_all(areas))), separators=(",", ":"))
