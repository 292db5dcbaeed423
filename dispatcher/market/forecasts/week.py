"""Forecast the coming week's jobs for a market and its areas, and the couriers needed to meet a service level."""

from collections import defaultdict

from dispatcher.core.errors import NotFound
from dispatcher.core.formatting import shorten_for_error
from dispatcher.core.times import HOUR_US, SECOND, duration, duration_us, timestamp
from dispatcher.market.forecasts.model import count_needed_couriers, forecast
from dispatcher.market.state.demand import ELSEWHERE, WEEK_HOURS, Place
from dispatcher.market.state.market import MarketState
from geo.positions.cells import cell_centre
from geo.units import Floats
from gig.v1 import pb

# The service level to use if the request does not specify one.
DEFAULT_LEVEL_PERCENT = 90
DEFAULT_MAX_WAIT_US = 5 * 60 * SECOND
# The assumed time per job until the market has measured any. It counts as one observation in the mean.
FIRST_JOB_US = 20 * 60 * SECOND
MAX_AREAS = 50


def forecast_week(state: MarketState, request: pb.GetForecastRequest, now_us: int) -> pb.GetForecastResponse:
    """Return the forecast, or only its ``ready_time`` if there is less than a week of history.

    Raises:
        NotFound: The requested area is not a district and has had no jobs.
    """
    if state.learned.demand.first_us is None:
        return pb.GetForecastResponse()

    ready_us = state.learned.demand.first_us + WEEK_HOURS * HOUR_US
    if now_us < ready_us:
        return pb.GetForecastResponse(ready_time=timestamp(ready_us))

    prediction = forecast(state.learned.demand, now_us, state.time_zone)
    percent = request.service_level_percent or DEFAULT_LEVEL_PERCENT
    wait_us = duration_us(request.max_wait) if request.HasField("max_wait") else DEFAULT_MAX_WAIT_US
    job_us = (state.learned.demand.engaged_us + FIRST_JOB_US) // (state.learned.demand.timed_jobs + 1)

    def build_area(name: str, jobs: Floats) -> pb.AreaForecast:
        couriers = count_needed_couriers(jobs, job_us, percent / 100, wait_us)
        return pb.AreaForecast(area=name, jobs=jobs.round(3).tolist(), couriers=couriers.tolist())

    # Group the row indexes of ``by_place`` by area, busiest place first.
    rows: defaultdict[str, list[int]] = defaultdict(list)
    totals = prediction.by_place.sum(axis=1)
    for row in (-totals).argsort(kind="stable").tolist():
        rows[_get_area_name(prediction.places[row])].append(row)

    if request.area and request.area not in rows and request.area not in state.zones.district_names:
        text = (
            f"there is no area {shorten_for_error(request.area)!r}: ask for the whole market to get a list of its areas"
        )
        raise NotFound("area", request.area, text)

    if request.area:
        area_names = [request.area]
    else:
        area_names = sorted(rows, key=lambda name: -totals[rows[name]].sum())[:MAX_AREAS]

    response = pb.GetForecastResponse(
        start_times=[timestamp(start_us) for start_us in prediction.start_us.tolist()],
        market=build_area("", prediction.total),
        service_level_percent=percent,
        max_wait=duration(wait_us),
        job_duration=duration(job_us),
        history=duration(prediction.history_us),
        history_jobs=prediction.history_jobs,
    )

    for name in area_names:
        area = build_area(name, prediction.by_place[rows[name]].sum(axis=0))
        main_place = prediction.places[rows[name][0]] if rows[name] else ELSEWHERE
        if main_place != ELSEWHERE:
            area.centre.latitude, area.centre.longitude = cell_centre(main_place.cell)
        response.areas.append(area)
    return response


def _get_area_name(place: Place) -> str:
    if place == ELSEWHERE:
        return "elsewhere"

    latitude, longitude = cell_centre(place.cell)
    return place.zone or f"{latitude:.2f}, {longitude:.2f}"
