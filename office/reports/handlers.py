"""Generate draft Platform Work Directive reports from the event log in a separate process."""

import asyncio
import calendar
from concurrent.futures import BrokenExecutor
from datetime import date, tzinfo
from typing import cast

from dispatcher.core.errors import InvalidField, MarketUnavailable, NotAllowed
from dispatcher.core.messages import value_name
from dispatcher.core.roles import Role
from dispatcher.core.time_zones import to_local_day
from dispatcher.core.times import DAY_US, HOUR_US
from dispatcher.log.store import LogStore, open_pool
from dispatcher.market import Market, queries
from gig.v1 import pb
from office.reports.request import ReportKind, Request
from services.calls.call import Call
from services.runtime.warm_process import run_in_child
from services.worker.host.market_runtime import MarketRuntime

# The current notice covers offers from at least this far back, extended to the start of that month.
MIN_NOTICE_PERIOD_US = 14 * DAY_US


class Reports:
    """Drafts reports. The couriers' notice is cached for up to an hour, until a policy is changed or announced."""

    def __init__(self, runtime: MarketRuntime, dsn: str) -> None:
        self._runtime = runtime
        self._dsn = dsn
        self._edition: object = None
        self._notices: dict[tuple[str, str], bytes] = {}

    async def get(self, call: Call[pb.GetReportRequest]) -> pb.GetReportResponse:
        """Return a report in the version for the caller's role. Raises InvalidField, NotAllowed or WrongState."""
        market = self._runtime.market
        request = _parse_request(call, queries.time_zone(market), market.time_us)
        variant = (value_name(pb.ReportFormat, call.request.format), call.language)

        rules = await self._runtime.read(_get_policy_edition)  # also waits until the log is durable
        edition = rules, self._runtime.clock.now() // HOUR_US
        if edition != self._edition:
            self._edition = edition
            self._notices = {}

        cache = self._notices if call.caller.role == Role.COURIER else {}
        if variant not in cache:
            try:
                cache[variant] = await run_in_child(
                    draft_in_process, self._dsn, self._runtime.market_id, request, *variant
                )
            except BrokenExecutor as error:
                raise MarketUnavailable("REPORT_FAILED", "the report could not be generated: try again") from error
        return pb.GetReportResponse.FromString(cache[variant])


def _get_policy_edition(market: Market) -> tuple[int, bytes]:
    announced = queries.announced_policy(market)
    return queries.policy(market).version, announced.SerializeToString() if announced else b""


def _parse_request(call: Call[pb.GetReportRequest], zone: tzinfo, last_event_us: int) -> Request:
    first = call.request.first_month
    last = call.request.last_month
    kind = ReportKind(value_name(pb.ReportKind, call.request.kind))

    if call.caller.role == Role.COURIER and kind is not ReportKind.NOTICE:
        raise NotAllowed("NOT_YOURS", "couriers can only read the notice: ask a representative", method=call.method)
    if call.caller.role == Role.COURIER and (first or last):
        raise InvalidField("first_month" if first else "last_month", "must be empty: couriers get the current notice")
    if last and last < first:
        raise InvalidField("last_month", f"{last} is before first_month {first}")

    since = date.fromisoformat(f"{first}-01") if first else None
    if kind is ReportKind.NOTICE and not first and not last:
        since = to_local_day(last_event_us - MIN_NOTICE_PERIOD_US, zone).replace(day=1)

    until = None
    if last:
        month = date.fromisoformat(f"{last}-01")
        _, days = calendar.monthrange(month.year, month.month)
        until = month.replace(day=days)
    return Request(kind=kind, since=since, until=until, public=call.caller.role != Role.OPERATOR)


def draft_in_process(dsn: str, market_id: str, request: Request, form: str, language: str) -> bytes:
    """Draft a report and return the serialised response. Runs in a separate process."""
    # Imported here so that the server process does not load the document libraries.
    from office.reports import files
    from office.reports.evidence import Collector
    from office.reports.reading import read_needed_events
    from office.reports.report import finish_report

    collector = Collector(request)

    async def collect() -> None:
        async with await open_pool(dsn, size=1) as pool, LogStore(pool, market_id).as_of_now() as log:
            async for event in read_needed_events(collector, log):
                collector.apply(event)

    asyncio.run(collect())
    report = finish_report(collector)

    file_format = cast(files.Format, form)
    return pb.GetReportResponse(
        file_name=files.format_file_name(report, file_format, language),
        media_type=files.MEDIA_TYPES[file_format],
        content=files.render_file(report, file_format, language),
    ).SerializeToString()
