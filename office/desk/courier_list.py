"""List and search couriers. Online couriers come first (newest shift first), followed by offline and new ones."""

import asyncio
from collections.abc import Collection, Mapping

import numpy as np

from dispatcher.explain.timeline.subjects import build_search_condition, normalise_text
from dispatcher.log import lookups
from dispatcher.market import Market, queries
from geo.units import Ints, from_e7_array
from gig.v1 import pb
from office.desk.job_list import check_zone, search_ids, search_profiles
from services.worker.host.market_runtime import MarketRuntime
from services.worker.methods.page_tokens import DEFAULT_PAGE_SIZE, decode_cursor, decode_number, encode_token
from services.worker.streams.sessions import Sessions

# --- Filter

OFFLINE = pb.COURIER_STATE_OFFLINE
ALL_STATES = frozenset(pb.CourierState.values()) - {pb.COURIER_STATE_UNSPECIFIED}


class CourierFilter:
    """Applies all of a filter's conditions except the search text. Raises InvalidField for an unknown zone."""

    def __init__(self, runtime: MarketRuntime, conditions: pb.CourierFilter) -> None:
        self._runtime = runtime
        self._conditions = conditions
        check_zone(queries.zones(runtime.market), conditions.zone)

        default_states = ALL_STATES if conditions.text.strip() else ALL_STATES - {OFFLINE}
        self.states = frozenset(conditions.states) or default_states

    @property
    def includes_new_couriers(self) -> bool:
        """Return whether the filter matches couriers who have never been online, and so have no position."""
        return OFFLINE in self.states and not self._conditions.zone

    def select(self, numbers: Ints) -> Ints:
        """Filter courier numbers by the requested zone, if any."""
        conditions = self._conditions
        market = self._runtime.market
        if conditions.zone and numbers.size:
            latitudes, longitudes = map(from_e7_array, self._runtime.positions.index.positions_e7(numbers))
            numbers = numbers[queries.zones(market).inside(conditions.zone, latitudes, longitudes)]
        return numbers


# --- Pages

# The number of couriers to check before yielding to the event loop. Each takes about 1 µs.
CHECK_BATCH_SIZE = 500
ONLINE = "online"
OTHERS = "others"
NEW = "new"
# Sort key length for each section of the list. A key is a time (or 0) followed by the courier number. New couriers are
# admitted or listed but have never been online, so they do not have a number and are sorted by an index instead.
SECTIONS = {ONLINE: 2, OTHERS: 2, NEW: 1}


async def list_couriers(
    runtime: MarketRuntime, sessions: Sessions, request: pb.ListCouriersRequest
) -> pb.ListCouriersResponse:
    """Return a page of couriers. Raises InvalidField for an unknown zone or page token."""
    courier_filter = CourierFilter(runtime, request.filter)
    size = request.page_size or DEFAULT_PAGE_SIZE
    section, after = decode_cursor(request.page_token, SECTIONS)

    text = request.filter.text.strip()
    matching_ids = list[str]()
    if text:
        matching_ids += await lookups.find_people_by_text(
            await runtime.wait_for_projections(), runtime.market_id, build_search_condition(text)
        )
        matching_ids += [profile.person_id for profile in search_profiles(runtime.market, text)]
    numbers_by_id = _filter_by_text(dict(queries.numbers_by_id(runtime.market)), text, matching_ids)

    response = pb.ListCouriersResponse()
    if section == ONLINE:
        numbers = _select_numbers(runtime, numbers_by_id, online=True)
        await _add_section(runtime, sessions, response, courier_filter, ONLINE, numbers, after=after, size=size)
        section = OTHERS
        after = ()

    if section == OTHERS and not response.next_page_token and OFFLINE in courier_filter.states:
        numbers = _select_numbers(runtime, numbers_by_id, online=False)
        await _add_section(runtime, sessions, response, courier_filter, OTHERS, numbers, after=after, size=size)
        after = ()

    if not response.next_page_token and courier_filter.includes_new_couriers:
        _add_new(response, _filter_by_text(queries.new_couriers(runtime.market), text, matching_ids), after, size)

    await runtime.read(lambda _market: None)  # wait until the listed state is durable
    return response


def _filter_by_text(numbers: dict[str, int], text: str, matching_ids: Collection[str]) -> dict[str, int]:
    """Keep the couriers whose ID contains ``text`` or is in ``matching_ids``, or all of them if ``text`` is empty."""
    if not text:
        return numbers

    ids = list(numbers)
    courier_ids = [*(ids[index] for index in search_ids(text, ids).tolist()), *matching_ids]
    return {courier_id: numbers[courier_id] for courier_id in courier_ids if courier_id in numbers}


def _select_numbers(runtime: MarketRuntime, numbers_by_id: Mapping[str, int], *, online: bool) -> Ints:
    """Return the numbers of the given couriers who are online, or of those who are offline if ``online`` is False."""
    online_ids = runtime.measures.records.online
    return np.array([number for name, number in numbers_by_id.items() if (name in online_ids) is online], np.int64)


async def _add_section(
    runtime: MarketRuntime,
    sessions: Sessions,
    response: pb.ListCouriersResponse,
    courier_filter: CourierFilter,
    section: str,
    numbers: Ints,
    after: tuple[int, ...],
    size: int,
) -> None:
    """Append a section's couriers after the sort key ``after``, and set the next page token if more remain."""
    numbers = courier_filter.select(numbers)
    # Courier numbers never change, so they make a stable sort key. Online couriers are sorted by newest shift first.
    key = np.zeros_like(numbers)
    if section == ONLINE:
        key = -queries.online_since_us(runtime.market, numbers)
    if after:
        is_later = (key > after[0]) | ((key == after[0]) & (numbers > after[1]))
        key = key[is_later]
        numbers = numbers[is_later]

    last = (0, -1)  # sorts before the first offline courier, in case the page is already full
    for count, row in enumerate(np.lexsort((numbers, key)).tolist(), start=1):
        number = int(numbers[row])
        courier = queries.couriers(runtime.market).get(queries.courier_id(runtime.market, number))
        if courier is not None and courier.state in courier_filter.states:
            if len(response.couriers) == size:
                response.next_page_token = encode_token(section, *last)
                return
            response.couriers.append(_to_listed_courier(runtime, sessions, courier.courier_id))
            last = int(key[row]), number

        if count % CHECK_BATCH_SIZE == 0:
            await asyncio.sleep(0)


def _add_new(response: pb.ListCouriersResponse, indices: Mapping[str, int], after: tuple[int, ...], size: int) -> None:
    """Append the new couriers after the index in ``after``, and set the next page token if more remain."""
    last = after[0] if after else -1
    for index, courier_id in sorted((index, name) for name, index in indices.items() if index > last):
        if len(response.couriers) == size:
            response.next_page_token = encode_token(NEW, last)
            return
        response.couriers.add(courier=pb.Courier(courier_id=courier_id, state=OFFLINE))
        last = index


def _to_listed_courier(runtime: MarketRuntime, sessions: Sessions, courier_id: str) -> pb.ListedCourier:
    return pb.ListedCourier(
        courier=runtime.positions.courier_view(courier_id),
        live_position=runtime.positions.get_live_position(courier_id),
        connected=sessions.is_connected(courier_id),
    )


async def list_profiles(runtime: MarketRuntime, request: pb.ListProfilesRequest) -> pb.ListProfilesResponse:
    """Return a page of the matching client and courier profiles, sorted by name."""
    start = decode_number(request.page_token, default=0)
    end = start + (request.page_size or DEFAULT_PAGE_SIZE)

    def view(market: Market) -> pb.ListProfilesResponse:
        profiles = search_profiles(market, request.text)
        if request.role:
            profiles = [profile for profile in profiles if request.role in profile.roles]
        profiles.sort(
            key=lambda profile: (normalise_text(profile.display_name or profile.person_id), profile.person_id)
        )

        next_page = encode_token(end) if end < len(profiles) else ""
        return pb.ListProfilesResponse(profiles=profiles[start:end], next_page_token=next_page)

    return await runtime.read(view)
