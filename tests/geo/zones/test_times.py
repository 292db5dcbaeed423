"""Zones have no schedule, so a new restriction that states one is rejected. Stored ones stay."""

import pytest

from dispatcher.core.errors import ZonesInvalid
from dispatcher.market import Market
from geo.zones.documents import ZoneError
from geo.zones.geojson import check_no_times, zones_from_geojson
from tests.support.kit import SECRET, START
from tests.support.policies import steady_policy
from tests.support.zones import collection, square

MARATHON = square(0, 0, 1, name="marathon", rule="no_entry", until="2027-04-04T15:00Z")


def check(*features: dict, earlier: tuple[dict, ...] = ()) -> None:
    check_no_times(zones_from_geojson(collection(*features)), zones_from_geojson(collection(*earlier)))


@pytest.mark.parametrize("name", ["from", "until", "start_time", "end_time", "Until"])
@pytest.mark.parametrize("rule", ["no_pickup", "no_dropoff", "no_entry", "surge_override"])
def test_a_new_restriction_with_a_time_is_rejected(name: str, rule: str) -> None:
    more = {"multiplier": 2} if rule == "surge_override" else {}
    with pytest.raises(ZoneError, match=rf"\(park\): the property '{name}' has no effect"):
        check(square(0, 0, 1, name="park", rule=rule, **{name: "09:00"}, **more))


def test_other_zones_and_empty_attributes_may_have_those_properties() -> None:
    check(square(0, 0, 1, until="2030"), square(0, 0, 1, rule="no_entry", until=None, name="from"))


def test_a_stored_zone_stays_until_its_time_is_edited() -> None:
    check(MARATHON, square(2, 2, 1, name="new"), earlier=(MARATHON,))
    with pytest.raises(ZoneError):
        check(square(0, 0, 1, name="marathon", rule="no_entry", until="2028"), earlier=(MARATHON,))


def test_only_a_replay_opens_with_such_a_zone() -> None:
    def open_market(*, is_simulated: bool) -> list:
        zones = collection(MARATHON)
        return Market.new().decide_opening("m", steady_policy(), START, zones, secret=SECRET, is_simulated=is_simulated)

    assert open_market(is_simulated=True)[-1].HasField("zones_set")
    with pytest.raises(ZonesInvalid):
        open_market(is_simulated=False)
