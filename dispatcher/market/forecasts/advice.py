"""Suggest where an idle courier is likely to get a job soonest. The advice has no effect on any other decision."""

from collections import Counter

import numpy as np

from dispatcher.core import commands
from dispatcher.core.errors import WrongState
from dispatcher.core.times import HOUR_US, SECOND, duration, round_us, timestamp, timestamp_us
from dispatcher.market.forecasts.model import MIN_JOBS_PER_HOUR, forecast
from dispatcher.market.state.demand import ELSEWHERE, MOVE, STAY, hour_number
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.positions import PositionDelta
from dispatcher.market.state.rules import Context, decides
from dispatcher.market.surge.nudges import DEFAULT_ADVICE_VALID_US, WITHOUT_JOB, find_nudge_outcome
from dispatcher.market.travel.speeds import get_paces, get_travel_model
from geo.positions.cells import AREA_RESOLUTION, area_cell, cell_at, cell_centre, cell_name, cells_at
from geo.units import Ints, from_e7, from_e7_array
from gig.v1 import pb

# The longest trip that a courier will be advised to make.
MAX_TRAVEL_S = 20 * 60
# A move must save at least this much time, because the trip is unpaid.
MIN_GAIN_S = 2 * 60
# A cell needs at least this many past jobs, so that advice cannot reveal an individual client.
MIN_KNOWN_JOBS = 10
# Courier counts are rounded up to a multiple of this, so that advice cannot reveal an individual courier.
COURIER_STEP = 5


@decides(commands.RequestAdvice)
def advise(state: MarketState, request: commands.RequestAdvice, context: Context) -> str:
    """Draft advice on where to wait, unless the courier already has some or no cell within reach has enough jobs.

    Raises:
        NotFound: There is no such courier.
        WrongState: The courier is offline or has a job.
    """
    now_us = context.now_us
    courier_id = request.courier_id
    if state.courier(courier_id).state not in WITHOUT_JOB:
        raise WrongState("COURIER_NOT_FREE", "ask for advice when you are online without a job", courier_id=courier_id)
    if courier_id in state.nudges.advice:
        return courier_id

    job_rates = _forecast_job_rates(state, now_us)
    if not job_rates:
        return courier_id

    number = state.courier_index[courier_id]
    cells = list(job_rates)
    position_delta = PositionDelta(request.numbers, request.latitude_e7, request.longitude_e7)
    latitude, longitude = state.columns.positions_with(position_delta)
    here = from_e7(int(latitude[number])), from_e7(int(longitude[number]))
    courier_counts = _count_other_couriers(state, number, latitude, longitude)

    centres = np.array([cell_centre(cell) for cell in cells])
    origins = np.tile(here, (len(cells), 1))
    model = get_travel_model(state, state.columns.ids[number])
    _, travel_s = model.legs(origins[:, 0], origins[:, 1], centres[:, 0], centres[:, 1], now_us / SECOND)
    stays = np.array(cells) == cell_at(*here, AREA_RESOLUTION)
    travel_s = np.where(stays, 0, travel_s * get_paces(state, np.array([number]), now_us))

    # In each cell, the courier waits for one job per courier who is already there, and then for their own.
    queue_s = np.array([(courier_counts[cell] + 1) / job_rates[cell] for cell in cells]) * (HOUR_US / SECOND)
    stay_bonus_s = np.where(stays, MIN_GAIN_S, 0)
    wait_s = np.where(travel_s <= MAX_TRAVEL_S, travel_s + queue_s - stay_bonus_s, np.inf)
    best = int(wait_s.argmin())
    if not np.isfinite(wait_s[best]):
        return courier_id

    cell = cells[best]
    travel_us = round_us(float(travel_s[best]) * SECOND)
    nudge = pb.Nudge(
        courier_id=courier_id,
        kind=STAY if stays[best] else MOVE,
        cell=cell_name(cell),
        centre=pb.Position(latitude=centres[best, 0], longitude=centres[best, 1]),
        travel_duration=duration(travel_us),
        expire_time=timestamp(now_us + travel_us + DEFAULT_ADVICE_VALID_US),
        policy_version=state.policy.version,
        jobs_per_hour=round(job_rates[cell], 1),
        fewer_couriers_than=(courier_counts[cell] // COURIER_STEP + 1) * COURIER_STEP,
    )
    event = context.add(nudge_sent=pb.NudgeSent(nudge=nudge))
    event.nudge_sent.nudge.nudge_id = context.new_id("nudge", event)
    return courier_id


def _forecast_job_rates(state: MarketState, now_us: int) -> dict[int, float]:
    """Return each cell's expected jobs for the hour in which the advice would expire, omitting cells with few jobs."""
    prediction = forecast(state.learned.demand, now_us, state.time_zone, hours=2)
    hour = 1 if now_us + DEFAULT_ADVICE_VALID_US >= prediction.start_us[1] else 0
    future = prediction.by_place[:, hour]
    history = state.learned.demand.counts_until(hour_number(now_us, state.time_zone)).sum(axis=1)

    past_counts: Counter[int] = Counter()
    job_rates: dict[int, float] = {}
    for place, past_jobs, coming_jobs in zip(prediction.places, history.tolist(), future.tolist(), strict=True):
        if place != ELSEWHERE:
            past_counts[place.cell] += past_jobs
            job_rates[place.cell] = job_rates.get(place.cell, 0) + coming_jobs

    return {
        cell: rate
        for cell, rate in job_rates.items()
        if past_counts[cell] >= MIN_KNOWN_JOBS and rate >= MIN_JOBS_PER_HOUR
    }


def _count_other_couriers(state: MarketState, number: int, latitude_e7: Ints, longitude_e7: Ints) -> Counter[int]:
    """Count other free couriers per cell. Advised couriers count towards their target cell, to spread couriers out."""
    advised_centres = {
        state.courier_index[courier_id]: nudge.centre for courier_id, nudge in state.nudges.advice.items()
    }
    free_numbers = state.columns.available_numbers()
    free_numbers = free_numbers[~np.isin(free_numbers, [number, *advised_centres])]

    latitudes = from_e7_array(latitude_e7[free_numbers])
    longitudes = from_e7_array(longitude_e7[free_numbers])
    counts = Counter(cells_at(latitudes, longitudes, AREA_RESOLUTION).tolist())
    counts.update(cell_at(centre.latitude, centre.longitude, AREA_RESOLUTION) for centre in advised_centres.values())
    return counts


def close(state: MarketState, position_delta: PositionDelta, now_us: int, drafts: Drafts) -> None:
    """Close advice that has expired, or whose courier has taken a job or gone offline.

    Arriving does not close the advice, since a courier could then add new advice to the log every few seconds.
    """
    latitude, longitude = state.columns.positions_with(position_delta)
    for courier_id, nudge in state.nudges.advice.items():
        number = state.courier_index[courier_id]
        cell = ""
        if now_us >= timestamp_us(nudge.expire_time):
            cell = area_cell(from_e7(int(latitude[number])), from_e7(int(longitude[number])))

        outcome = find_nudge_outcome(state, nudge, cell, now_us)
        if outcome is not None:
            closed = pb.NudgeClosed(nudge_id=nudge.nudge_id, courier_id=courier_id, outcome=outcome)
            drafts.add(nudge_closed=closed)
