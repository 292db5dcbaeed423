"""Check that the jobs, couriers and offers of a market refer to one another."""

from dispatcher.core.times import SECOND
from dispatcher.market import Market, queries
from dispatcher.market.job_model.lifecycle import HELD, OFFERED, QUEUED
from dispatcher.market.state.market import MarketState
from dispatcher.market.travel import plans
from gig.v1 import pb


def check_records_agree(market: Market) -> None:
    """Check each reference from both of its ends, and that exactly the queued jobs wait."""
    jobs = queries.jobs(market)
    couriers = queries.couriers(market)
    offers = queries.offers(market)
    assert set(queries.waiting_jobs(market)) == {job_id for job_id, job in jobs.items() if job.state == QUEUED}
    for offer_id, offer in offers.items():
        assert couriers[offer.courier_id].offer_id == offer_id
        for offered in offer.jobs:
            assert jobs[offered.job_id].state == OFFERED
            assert jobs[offered.job_id].offer_id in (offer_id, *offer.wave_offer_ids)
    for job_id, job in jobs.items():
        if job.state == OFFERED:
            assert job.offer_id in offers
        if job.state in HELD:
            assert job_id in couriers[job.courier_id].job_ids
    for courier_id, courier in couriers.items():
        for job_id in courier.job_ids:
            assert jobs[job_id].courier_id == courier_id
            assert jobs[job_id].state in HELD


def check_columns_agree(state: MarketState) -> None:
    """Check the columns and caches that replace passes over the fleet against the couriers' records."""
    market = Market(state)
    columns = state.columns
    for courier_id, courier in state.couriers.items():
        number = state.courier_index[courier_id]
        is_online = courier.state != pb.COURIER_STATE_OFFLINE
        is_on_break = courier.HasField("break_start_time")
        assert (courier_id in queries.couriers_on_break(market)) == is_on_break
        assert (courier in queries.couriers_keeping_goods(market)) == bool(courier.job_ids and not is_online)
        assert (number in queries.couriers_in_shift(market)) == bool(
            is_on_break or (is_online and (courier.job_ids or not courier.closing))
        )

        if courier.plan:
            assert columns.next_us[number] == courier.plan[0].expected_time.seconds * SECOND
            # Filling the cache here makes the next check find any entry that a step has failed to drop.
            nominal_us = plans._compute_nominal_end_us(state, courier_id)
            assert columns.nominal_ends_us.setdefault(number, nominal_us) == nominal_us
