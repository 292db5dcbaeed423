"""Check the accruals of any log against its ledger and its market."""

from collections import Counter
from collections.abc import Sequence

from dispatcher.market.state.market import MarketState
from dispatcher.measures import METRICS, Measures, Reading
from gig.v1 import pb

BY_NAME = {metric.name: metric for metric in METRICS}


def read_metric(reading: Reading, name: str) -> dict[str, float]:
    """Return a metric's samples, keyed by their labels without the currency."""
    has_currency = "currency" in BY_NAME[name].labels
    samples = BY_NAME[name].read(reading)
    return {"/".join(labels[:-1] if has_currency else labels): value for labels, value in samples.items()}


def check_accruals(log: Sequence[pb.Event], state: MarketState) -> None:
    """Assert that current plus earlier money is the ledger plus what is still open, with scrapes and a restart."""
    unread = Measures()
    scraped = Measures()
    ledger = Counter()
    for index, event in enumerate(log):
        if index == len(log) // 2:
            scraped = Measures.from_json(scraped.to_json())
        scraped.apply(event)
        if index % 3 == 0:
            scraped.advance_to(scraped.records.now_us)
        unread.apply(event)
        for leg in getattr(getattr(event, event.WhichOneof("body")), "postings", pb.Postings()).legs:
            if leg.line not in (pb.PRICE_LINE_KIND_TIP, pb.PRICE_LINE_KIND_EXPENSE):
                ledger[leg.account] += leg.minor_units

    for measures in (unread, scraped):
        measures.advance_to(measures.records.now_us)
    records = scraped.records
    assert records.money == unread.records.money

    open_pay = 0
    open_fares = 0
    for courier_id, courier in records.couriers.items():
        jobs = [records.jobs[job_id].accrued for job_id in state.couriers[courier_id].job_ids]
        open_pay += courier.accrued_wages + sum(job.pay for job in jobs)
        open_pay += sum(guarantee.accrued for guarantee in courier.guarantees.values())
        open_fares += sum(job.net_fare for job in jobs)

        period = courier.guarantees.get(pb.SETTLED_BY_PAY_PERIOD)
        clock = state.clocks[courier_id]
        assert (period is None) == (state.period_end(courier_id) is None)
        assert period is None or (period.earned, period.metres) == (clock.earned, clock.engaged_metres)

    reading = Reading(scraped)
    earlier = read_metric(reading, "gig_earlier_work_minor")
    pay = sum(amount for line, amount in read_metric(reading, "gig_pay_minor").items() if line != "tip")
    fares = read_metric(reading, "gig_net_fares_minor")[""]
    assert pay + earlier["pay"] == ledger[pb.ACCOUNT_COURIER] + open_pay
    assert fares + earlier["fares"] == open_fares - ledger[pb.ACCOUNT_CLIENT] - ledger[pb.ACCOUNT_TAX]
