"""Connect each of the office's RPCs to its feature's handler, for every market in a worker process."""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any

import asyncpg

from dispatcher.market import queries
from office.addresses.handlers import Addresses
from office.addresses.index import MAX_CONCURRENT_QUERIES, AddressIndex
from office.addresses.ranking import AddressSource
from office.billing import handlers as billing
from office.desk.board import Board, list_candidates
from office.desk.courier_list import list_couriers, list_profiles
from office.desk.history import LIMIT_S, PastOverviews
from office.desk.job_list import list_jobs
from office.desk.page_service import PageService
from office.desk.timeline import get_timeline
from office.imports.handlers import Import
from office.imports.reader import OrderReader
from office.reports.handlers import Reports
from services.calls.call import Call
from services.calls.contract import SERVICES, get_method_path, to_python_name
from services.runtime.local_times import get_zone_country
from services.runtime.warm_process import WarmProcess
from services.worker.market_host import MarketHost
from services.worker.methods.page_tokens import DEFAULT_PAGE_SIZE
from services.worker.office_methods import OFFICE_METHODS, MarketHandlers

Methods = dict[str, Callable[[Call[Any]], Any]]


class OfficeHandlers:
    """The child processes and limits that all markets share. ``dsn`` is the database URL, for those processes."""

    def __init__(self, pool: asyncpg.Pool, dsn: str) -> None:
        self._pool = pool
        self._dsn = dsn
        self._order_reader = OrderReader()
        self._history_process = WarmProcess(call_limit_s=LIMIT_S)
        self._address_queries = asyncio.Semaphore(MAX_CONCURRENT_QUERIES)

    def attach(self, host: MarketHost, source: AddressSource | None = None) -> MarketHandlers:
        """Build one market's handlers. ``source`` replaces the address source in the market's configuration."""
        runtime = host.runtime
        source = source or self._open_address_source(host)
        addresses = Addresses(runtime, source)
        start_import = partial(
            Import, runtime=runtime, addresses=addresses, reader=self._order_reader, lock=asyncio.Lock()
        )

        methods: Methods = {
            "JobService/SearchAddresses": addresses.search,
            "JobService/ReverseGeocode": lambda call: addresses.reverse_geocode(call.request),
            "JobService/ImportJobs": lambda call: start_import(call=call).run(),
            "PayService/GetMonth": lambda call: billing.get_month(runtime, call.request),
            "PayService/ListMonthLines": lambda call: billing.list_lines(runtime, call.request),
            "PayService/GetTimesheet": lambda call: billing.get_timesheet(runtime, call.request),
            "PayService/ExportMonth": partial(billing.export, runtime),
            "OperationsService/SettleMonth": partial(billing.settle, runtime),
            "OperationsService/CorrectShift": partial(billing.correct_shift, runtime),
            "OperationsService/ReverseEntry": partial(billing.reverse, runtime),
            "TransparencyService/GetReport": Reports(runtime, self._dsn).get,
            **self._build_desk_methods(host),
        }
        assert methods.keys() == OFFICE_METHODS, "each of the office's methods needs a handler"
        return MarketHandlers(methods, addresses.locate, source.load if isinstance(source, AddressIndex) else None)

    def close(self) -> None:
        """Shut down the child processes."""
        self._history_process.close()
        self._order_reader.close()

    def _build_desk_methods(self, host: MarketHost) -> Methods:
        runtime = host.runtime
        pages = PageService(host.overview, PastOverviews(self._dsn, self._history_process))
        board = partial(Board, runtime, host.live_jobs, host.sessions, host.courier_views)
        return {
            "OperationsService/WatchBoard": lambda call: board(call.request.page_size or DEFAULT_PAGE_SIZE).watch(),
            "OperationsService/ListJobs": lambda call: list_jobs(runtime, host.live_jobs, call.request),
            "OperationsService/ListCouriers": lambda call: list_couriers(runtime, host.sessions, call.request),
            "OperationsService/ListCandidates": partial(list_candidates, runtime),
            "OperationsService/GetTimeline": partial(get_timeline, runtime),
            "PeopleService/ListProfiles": lambda call: list_profiles(runtime, call.request),
            **{
                get_method_path(method): getattr(pages, to_python_name(method))
                for method in SERVICES["PageService"].methods
            },
        }

    def _open_address_source(self, host: MarketHost) -> AddressSource | None:
        """Return the market's geocoder, falling back to its address index, or None if it has neither."""
        config = host.config
        if config.geocoder:
            from office.addresses.geocoders import Geocoder  # geopy is slow to import

            return Geocoder(config.geocoder, lambda: get_zone_country(queries.time_zone(host.market)))

        if config.addresses is None or not config.addresses.is_file():
            return None
        return AddressIndex(config.addresses, config.market_id, self._pool, self._dsn, self._address_queries)
