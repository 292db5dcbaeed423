"""Pay by hours worked is true for each band, and no two scrapes differ by the pay of fewer than ten couriers."""

from hypothesis import given
from hypothesis import strategies as st

from dispatcher.measures import Measures
from tests.sizes import costly
from tests.support.measures.watched import WatchedMarket

# The harness starts on a Tuesday evening.
UNTIL_MONDAY_S = 6 * 86_400


def start_second_week(part_time: int, full_time: int, new: int) -> tuple[WatchedMarket, dict[str, list[str]]]:
    """Return a market in which everyone has just come online, and the couriers in each band."""
    market = WatchedMarket()
    sizes = {"0-15": part_time, "30+": full_time, "new": new}
    bands = {band: [f"c{index}-{number}" for number in range(size)] for index, (band, size) in enumerate(sizes.items())}
    for band, hours in (("0-15", 5), ("30+", 40)):
        for courier_id in bands[band]:
            market.online(courier_id)
        market.wait(hours * 3600)
        for courier_id in bands[band]:
            market.offline(courier_id)

    market.wait(UNTIL_MONDAY_S - 45 * 3600)
    for courier_ids in bands.values():
        for courier_id in courier_ids:
            market.online(courier_id)
    return market, bands


def read_bands(market: WatchedMarket) -> dict[str, tuple[float, float]]:
    pay = market.metric("gig_band_pay_minor")
    seconds = market.metric("gig_band_time_seconds")
    return {band: (pay[band], seconds[band]) for band in pay if pay[band] or seconds[band]}


def test_bands_are_released_together_once_each_has_ten_paid_couriers() -> None:
    market, bands = start_second_week(10, 10, 10)
    short = market.ride(*bands["0-15"], metres=1000)
    long = market.ride(*bands["30+"], metres=5000)
    new = market.ride(*bands["new"][:9])
    assert read_bands(market) == {}

    market.measures = Measures.from_json(market.measures.to_json())
    new += market.ride(bands["new"][9])
    short_pay, long_pay, new_pay = (sum(job.pay.total.minor_units for job in jobs) for jobs in (short, long, new))
    # The first week, in which everyone was new and nobody was paid, is still pending.
    first_week_s = 10 * 45 * 3600
    assert read_bands(market) == {
        "0-15": (short_pay, 10 * 600),
        "30+": (long_pay, 10 * 1200),
        "new": (new_pay, first_week_s + 9 * 1800 + 2400),
    }


def test_a_band_with_fewer_than_ten_members_is_merged_with_its_neighbour() -> None:
    market, bands = start_second_week(10, 10, 2)
    market.ride(*bands["new"], *bands["0-15"][:5], *bands["30+"], *bands["0-15"][5:])
    assert read_bands(market).keys() == {"new and 0-15", "30+"}


def test_a_band_that_stays_too_small_is_merged_after_a_day() -> None:
    market, bands = start_second_week(10, 10, 0)
    market.ride(bands["0-15"][0], *bands["30+"])
    assert read_bands(market) == {}

    market.wait(86_400)
    market.ride(bands["30+"][0])
    assert read_bands(market).keys() == {"new and 0-15 and 15-30 and 30+"}


@costly()
@given(st.tuples(*[st.sampled_from([1, 9, 11])] * 3), st.randoms(use_true_random=True))
def test_every_series_changes_by_the_pay_of_at_least_ten_couriers(sizes, chance) -> None:
    market, bands = start_second_week(*sizes)
    everyone = [courier_id for courier_ids in bands.values() for courier_id in courier_ids]
    last = market.metric("gig_band_pay_minor")
    unreleased = []
    for courier_id in chance.sample(everyone * 2, 2 * len(everyone)):
        unreleased += market.ride(courier_id, seconds=chance.choice([300, 300, 9000]))
        now = market.metric("gig_band_pay_minor")
        if now == last:
            continue

        growth = {label: now[label] - last[label] for label in now if now[label] != last[label]}
        assert sum(growth.values()) == sum(job.pay.total.minor_units for job in unreleased)
        for label, amount in growth.items():
            members = [courier_id for band in label.split(" and ") for courier_id in bands.get(band, ())]
            jobs = [job for job in unreleased if job.courier_id in members]
            assert amount == sum(job.pay.total.minor_units for job in jobs)
            assert len({job.courier_id for job in jobs}) >= 10
        last = now
        unreleased = []
