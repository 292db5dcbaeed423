"""Operators can read the queue of a zone by any valid name of the zone."""

from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.validation import find_message_violations
from geo.zones.documents import ZoneError
from geo.zones.geojson import MAX_NAME_LENGTH, zones_from_geojson
from gig.v1 import pb
from tests.support.zones import collection, square

STRANGE = st.sampled_from("\x00\t\n\x7f\u200b\u200d\u202e\u2028\ufeff\ufffe\ud800\U0001f6eb\U000e0041é ")
NAMES = st.one_of(
    st.text(min_size=1, max_size=12),
    st.lists(st.characters() | STRANGE, min_size=1, max_size=6).map("".join),
    st.integers(1, MAX_NAME_LENGTH + 150).map(lambda length: "Ä" * length),
    st.integers(-(10**6), 10**6),
)


@given(NAMES)
def test_a_queue_can_be_read_by_any_valid_name(name: str | int) -> None:
    try:
        zones = zones_from_geojson(collection(square(1, 1, 1, name=name, rule="queue")))
    except ZoneError:
        return
    (zone,) = zones.zones
    assert find_message_violations(pb.GetForecastRequest(area=zone.name)) == []
