"""Place the jobs of a spreadsheet, each of them once.

The id of a job derives from its client and the identity of its row. So the market and its tables know every row that
was ever imported, and no further record is needed.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from time import monotonic

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import ClientLimitReached, DispatchError, InvalidField, UnclearAddress, WrongState
from dispatcher.core.messages import copied
from dispatcher.core.validation import violations_of
from dispatcher.log import lookups
from dispatcher.market import Market, queries
from dispatcher.market.job_model import stops
from dispatcher.money.tariffs import usual_kind
from geo.travel.models import one_great_circle_m
from gig.v1 import job_pb2 as job_pb
from gig.v1 import job_service_pb2 as pb
from services.addresses.ranking import SAME_PLACE_M
from services.addresses.recipients import Recipients
from services.addresses.written import split_note
from services.calls.call import Call
from services.spreadsheets.columns import column_of_field
from services.spreadsheets.orders import MAX_ROWS, Order, Setting, dropoff_of, identities, spec_of
from services.spreadsheets.reader import OrderReader
from services.worker.host.idempotency import identity_of
from services.worker.host.served_market import ServedMarket
from services.worker.methods.addresses import Addresses, add_notes
from services.worker.views.page_tokens import decode_page_token, page_token

# A call ends after this many rows, or after the row in which this many wall seconds have passed.
PAGE_ROWS, PAGE_S = 50, 3.0


@dataclass(slots=True)
class Import:
    """One call of ImportJobs.

    ``placing``: a lock that all imports of the market share. ``new``: the rows that a
    preview would have placed.
    """

    served: ServedMarket
    addresses: Addresses
    reader: OrderReader
    placing: asyncio.Lock
    call: Call[pb.ImportJobsRequest]
    new: int = 0
    _recipients: Recipients | None = None

    async def response(self) -> pb.ImportJobsResponse:
        """Check or place a page of rows. Raises InvalidField for the whole file, and MarketUnavailable."""
        request, served = self.call.request, self.served
        first, self.new = divmod(decode_page_token(request.page_token) or 0, MAX_ROWS + 1)
        setting = await served.read(self._setting)
        listed = await self.reader.read(request.content)
        named = await asyncio.to_thread(identities, listed.orders, setting)
        response = pb.ImportJobsResponse(total_rows=len(listed.orders), ignored_columns=listed.ignored)
        until_s = monotonic() + PAGE_S
        for index in range(first, len(listed.orders)):
            if response.rows and (len(response.rows) == PAGE_ROWS or monotonic() > until_s):
                response.next_page_token = page_token(index * (MAX_ROWS + 1) + self.new)
                break
            row = response.rows.add(row=listed.orders[index].row)
            try:
                await self._fill(row, listed.orders[index], named[index], setting)
            except (InvalidField, WrongState, ClientLimitReached) as error:
                _describe(row, error)
                row.error.heading = listed.headings.get(row.error.column, row.error.column.replace("_", " "))
            await asyncio.sleep(0)  # a preview of positions waits for nothing else
        return response

    def _setting(self, market: Market) -> Setting:
        return Setting(queries.time_zone(market), queries.policy(market).currency_code, self.served.clock.now())

    async def _fill(
        self, row: pb.ImportedRow, order: Order, identity: tuple[str, ...] | InvalidField, setting: Setting
    ) -> None:
        """Check or place an order, and write the result into ``row``. Raises the error that refuses it."""
        request, market = self.call.request, self.served.market
        row.spec.reference = order.cells.get("reference", "")[:64]
        row.spec.dropoff.label = order.cells.get("address", "")[:200]
        if isinstance(identity, InvalidField):
            raise identity
        job_id = market.derived_id("import", request.client_id, *identity)
        if (earlier := await self._job(job_id)) is not None:
            await self._repeat(row, order, earlier, setting)
            return
        await self._describe_job(row, order, setting)
        command = Command(
            pb.PlaceJobRequest(client_id=request.client_id, spec=row.spec),
            item_id=job_id,
            identity=None if request.preview else self._request(job_id),
            caller_id=self.call.caller.person_id,
        )
        if request.preview:
            _show(row, await self.served.read_with_routes(lambda now: self._previewed(now, command)))
            row.status, self.new = pb.IMPORT_STATUS_NEW, self.new + 1
            return
        async with self.placing:
            # Another call may have placed it meanwhile.
            if (earlier := await self.served.read(lambda now: queries.jobs(now).get(job_id))) is None:
                _show(row, await self.served.submit(command, lambda now: copied(queries.job(now, job_id))))
                row.status = pb.IMPORT_STATUS_PLACED
                return
        await self._repeat(row, order, earlier, setting)

    def _request(self, job_id: str) -> commands.Identity:
        """Return the identity of the call for one of its jobs. Pages and choices do not change it."""
        return identity_of(self.call)._replace(name=(job_id, self.call.request.request_id), digest=0)

    async def _job(self, job_id: str) -> job_pb.Job | None:
        if (job := queries.jobs(self.served.market).get(job_id)) is not None:
            return await self.served.read(lambda _market: copied(job))
        return await lookups.get_job(await self.served.current_tables(), self.served.market_id, job_id)

    async def _describe_job(self, row: pb.ImportedRow, order: Order, setting: Setting) -> None:
        """Set ``row.spec`` to the job of an order, as the edge and the search pass it on for PlaceJob."""
        request, market, spec = self.call.request, self.served.market, row.spec
        spec.CopyFrom(spec_of(order.cells, request.kind or usual_kind(queries.policy(market)), setting))
        for choice in request.choices:
            for end in ("pickup", "dropoff"):
                if choice.row == order.row and choice.HasField(end):
                    place, chosen = getattr(spec, end), getattr(choice, end)
                    row.matches.add(field=end, text=place.address, found=chosen.label)
                    add_notes(getattr(spec.content, end), split_note(place.address)[1])
                    place.CopyFrom(chosen)
        if not spec.HasField("pickup"):
            profile = queries.profile(market, request.client_id)
            if not profile.HasField("place"):
                raise InvalidField("pickup", "is required, because the client has no usual pickup", "NO_PICKUP")
            spec.pickup.CopyFrom(profile.place)
        for field, text in violations_of(spec):
            raise InvalidField(field, text)
        for end, place in (("pickup", spec.pickup), ("dropoff", spec.dropoff)):
            if place.address:
                row.matches.append(await self._locate(end, spec))

    async def _locate(self, end: str, spec: job_pb.JobSpec) -> pb.AddressMatch:
        """Replace the address at one end of a job. Read the client's recipients once for all rows."""
        self._recipients = self._recipients or await self.addresses.recipients(self.call.request.client_id)
        return await self.addresses.locate_imported(end, spec, self._recipients)

    def _previewed(self, market: Market, command: Command) -> job_pb.Job:
        queries.check_open_jobs(market, command.request.client_id, self.new)
        job = self.served.preview(command)[0].job_placed.job
        return job_pb.Job(stops=job.stops, fare=job.fare)

    async def _repeat(self, row: pb.ImportedRow, order: Order, job: job_pb.Job, setting: Setting) -> None:
        """Report the job that an order already has. Raise InvalidField if its reference now stands for another one."""
        request = self.call.request
        if "reference" in order.cells and await self._goes_elsewhere(order, job):
            text = f"belongs to job {job.number}, which goes elsewhere: use a new reference, or change that job"
            raise InvalidField("reference", text, "REFERENCE_USED")
        by_this_call = not request.preview and self.served.market.subject(self._request(job.job_id))
        row.ClearField("matches")
        if by_this_call:
            with suppress(InvalidField, WrongState):  # a repeated call reports the matches again
                await self._describe_job(row, order, setting)
        if job.client_id == request.client_id:  # otherwise the client has been erased since
            _show(row, job)
        row.status = pb.IMPORT_STATUS_PLACED if by_this_call else pb.IMPORT_STATUS_ALREADY_IMPORTED

    async def _goes_elsewhere(self, order: Order, job: job_pb.Job) -> bool:
        """Return whether an order clearly names a place at which a job does not stop."""
        try:
            spec = job_pb.JobSpec(pickup=job.stops[stops.FIRST].place, dropoff=dropoff_of(order.cells))
            place = spec.dropoff
            if place.address:
                if place.address in (stop.place.label for stop in stops.route_of(job)):
                    return False  # also if somebody has moved the job from the street to the door
                await self._locate("dropoff", spec)
        except (InvalidField, WrongState):
            return False
        point = stops.point_of(place.position)
        return all(one_great_circle_m(*point, *other) > SAME_PLACE_M for other in stops.points_of(job))


def _show(row: pb.ImportedRow, job: job_pb.Job) -> None:
    """Add what people recognise a job by to its row."""
    pickup, dropoff = job.stops[stops.FIRST], stops.dropoff_of(job)
    row.job_id, row.number = job.job_id, job.number
    row.spec.pickup.CopyFrom(pickup.place)
    row.spec.dropoff.CopyFrom(dropoff.place)
    if pickup.HasField("after"):
        row.spec.pickup_after.CopyFrom(pickup.after)
    if dropoff.HasField("details"):
        row.spec.content.dropoff.CopyFrom(dropoff.details)
    row.fare.CopyFrom(job.fare.total)


def _describe(row: pb.ImportedRow, error: DispatchError) -> None:
    row.status, row.error.reason, row.error.message = pb.IMPORT_STATUS_ERROR, error.reason, error.message
    row.ClearField("matches")
    if isinstance(error, InvalidField):
        row.error.column = column_of_field(error.field)
        if row.error.column or not error.field:
            row.error.message = error.description
    if isinstance(error, UnclearAddress):
        row.error.candidates.extend(error.candidates)
