"""With a map, surge and the quoted wait count couriers on their own shore, and reveal no more than that."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.market import Market, PositionDelta, queries
from dispatcher.market.travel.grids import prepare_grid
from dispatcher.measures.report import compute_reading
from geo.positions.road_grid import RoadGrid
from geo.travel.roads.model import Roads
from geo.travel.roads.table import RoadTable
from gig.v1 import pb
from tests.sizes import costly
from tests.support.kit import MarketHarness, place_at
from tests.support.market.offers import rerun_rounds
from tests.support.measures.ledger import read_metric
from tests.support.street_maps import StreetMap
from tests.support.zones import collection, square

CITY = StreetMap().grid(13)
# No route crosses this column.
RIVER = 6.5
WEST, EAST = CITY.place(6, 4), CITY.place(6, 9)
RULES = 'extends = "rides"\nsurge.balance = 0.5'


@pytest.fixture(scope="module")
def divided(tmp_path_factory) -> RoadTable:
    return CITY.prepared(tmp_path_factory.mktemp("roads"), river=RIVER)


@pytest.fixture(scope="module")
def whole(tmp_path_factory) -> RoadTable:
    return CITY.prepared(tmp_path_factory.mktemp("roads"))


def open_city(table: RoadTable, cars: list, pickups: list = (), zones: str = "") -> MarketHarness:
    harness = MarketHarness(policy.parse(RULES, "shores"), zones, Roads(table))
    for number, place in enumerate(cars):
        harness.online(f"car-{number}", place)
    for number, place in enumerate(pickups):
        harness.place(f"job-{number}", f"rider-{number}", pickup=place, dropoff=(place[0] + 0.008, place[1]))
    for _ in range(4):
        harness.now += 60 * 10**6
        harness.take(harness.market.tick_surge(PositionDelta.none(), harness.now))
    return harness


def ask(harness: MarketHarness, place) -> tuple[int, float | None]:
    """Return the surge percentage and the quoted wait."""
    question = place_at(place).position, pb.JOB_KIND_RIDE
    wait_s = harness.market.estimate_availability(*question, PositionDelta.none(), harness.now).wait_s
    return harness.market.surge_percent(*question, harness.now), wait_s


@pytest.mark.parametrize(("riders", "cars"), [(WEST, EAST), (EAST, WEST)])
def test_cars_across_a_river_neither_prevent_surge_nor_shorten_the_wait(divided, whole, riders, cars) -> None:
    harness = open_city(divided, [cars] * 20, [riders] * 8)
    (short_percent, short_wait_s), (other_percent, other_wait_s) = ask(harness, riders), ask(harness, cars)
    assert (short_percent > 100, short_wait_s, other_percent) == (True, None, 100)
    assert other_wait_s < 120
    assert Market.replay(harness.log).snapshot() == harness.market.snapshot()

    percent, wait_s = ask(open_city(whole, [cars] * 20, [riders] * 8), riders)
    assert (percent, wait_s) == (100, pytest.approx(1000 / 7, abs=100))


@costly()
@given(north=st.floats(-0.0045, 0.0045), east=st.floats(-0.0045, 0.0045))
def test_nothing_changes_while_a_car_stays_in_its_square(whole, north, east) -> None:
    def observe(car) -> list:
        harness = open_city(whole, [car], [WEST] * 4)
        return [ask(harness, CITY.place(row, column)) for row in (1, 6, 11) for column in (1, 6, 11)]

    assert observe((40.01 + north, -73.99 + east)) == observe((40.01, -73.99))


def test_a_prepared_grid_leaves_nothing_for_the_first_tick_to_compute(tmp_path, monkeypatch) -> None:
    computed = []
    for name in ("_find_centre", "_split_square", "_build_kernel"):
        method = getattr(RoadGrid, name)
        monkeypatch.setattr(RoadGrid, name, lambda *values, of=method: computed.append(of) or of(*values))

    table = CITY.prepared(tmp_path, river=RIVER)
    prepare_grid(table, policy.parse(RULES, "shores"), table.centres)
    assert computed
    computed.clear()
    ask(open_city(table, [WEST, EAST, CITY.place(0, 12)], [WEST] * 4), EAST)
    assert computed == []


def test_a_round_on_another_map_is_not_rerun(divided, whole) -> None:
    harness = open_city(whole, [WEST, EAST], [WEST])
    harness.round()
    assert len(queries.offers(harness.market)) == 1

    (same,), (other,) = (rerun_rounds(harness, "car-1", "job-0", Roads(table)).rounds for table in (whole, divided))
    assert (same.verified, other.verified) == (True, False)
    assert "different road map" in other.sentence


def test_the_metrics_name_the_zone_in_which_it_surges_and_say_why(divided) -> None:
    zones = collection(
        square(-74.1, 39.9, 0.2, name="city"), square(-74.015, 39.995, 0.03, name='West "Bank"', rule="price")
    )
    few, many = (compute_reading(open_city(divided, [EAST] * 20, [WEST] * jobs, zones).log) for jobs in (2, 12))

    assert read_metric(few, "gig_area_surge_multiplier") == {}
    multiplier, jobs, couriers = (
        read_metric(many, f"gig_area_surge_{name}") for name in ("multiplier", "jobs", "couriers")
    )
    assert multiplier.keys() == {'West "Bank"/ride'}
    assert [*multiplier.values()] > [1]
    assert ([*jobs.values()], [*couriers.values()]) == ([pytest.approx(10, abs=2)], [0])
