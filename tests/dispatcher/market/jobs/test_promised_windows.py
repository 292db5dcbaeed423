"""A time window as long as the quoted duration is enough for the trip."""

from math import ceil

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import SECOND, duration, duration_us, timestamp, timestamp_us
from dispatcher.market import queries
from gig.v1 import pb
from tests.support.kit import LatLng, MarketHarness, spec

# Time until the requested pickup, within the policy's lead time.
SOON_S = 300
MODELS = ("straight_line", "planar")
DEGREES = st.tuples(st.floats(40.70, 40.80), st.floats(-74.02, -73.92))
METRES = st.tuples(st.floats(0, 9_000), st.floats(0, 9_000))


def keeping(model: str, presets: str, speeds: list[float], service_s: float = 0.0) -> pb.Policy:
    """Return a policy that promises exactly the direct trip, and keeps all promises."""
    chosen = policy.load(presets)
    chosen.ClearField("surge")
    chosen.matching.promise.Clear()
    chosen.matching.promise.keep = True
    if presets == "shared":
        chosen.matching.promise.ride_detour_share = 0.0
    if model == "planar":
        chosen.travel.planar.metres_per_minute = 60 * speeds[0]
        chosen.travel.planar.pickup_service.CopyFrom(duration(round(service_s * SECOND)))
        chosen.travel.planar.dropoff_service.CopyFrom(duration(round(service_s * SECOND / 3)))
    else:
        chosen.travel.straight_line.circuity = 1.3
        chosen.travel.straight_line.speeds_mps[:] = speeds
    return policy.validate_policy(chosen)


@given(
    model=st.sampled_from(MODELS),
    presets=st.sampled_from(["plain", "shared"]),
    speeds=st.lists(st.floats(2, 40), min_size=1, max_size=1) | st.lists(st.floats(2, 40), min_size=24, max_size=24),
    service_s=st.floats(0, 600),
    ends=st.tuples(DEGREES, DEGREES, METRES, METRES),
    offset_us=st.integers(0, 10 * SECOND),
    named=st.booleans(),
)
def test_the_courier_at_the_pickup_can_keep_a_window_of_the_quoted_duration(
    model, presets, speeds, service_s, ends, offset_us, named
) -> None:
    start, end = ends[2:] if model == "planar" else ends[:2]
    if named:
        service_s = 0.0
    harness = MarketHarness(keeping(model, presets, speeds, service_s))
    harness.now += offset_us
    harness.online("bo", start)
    wanted_us = harness.now + SOON_S * SECOND
    more = {"pickup_after": timestamp(wanted_us)}
    if named:
        harness.do(Command(pb.QuoteJobRequest(client_id="ann", spec=spec(start, end, **more)), item_id="quote"))
        quoted_us = duration_us(harness.job("quote").trip_duration)
        assume(quoted_us)  # a window of no length is refused
        more["dropoff_before"] = timestamp(wanted_us + quoted_us)
    harness.place(pickup=start, dropoff=end, **more)
    harness.round()
    assert harness.state() == "OFFERED"


@given(speed=st.floats(2, 40), ends=st.tuples(DEGREES, DEGREES))
def test_a_quoted_duration_is_the_trip_rounded_up_to_the_second(speed: float, ends: tuple[LatLng, LatLng]) -> None:
    harness = MarketHarness(keeping("straight_line", "plain", [speed]))
    _, exact = queries.travel(harness.market).leg(*ends[0], *ends[1], harness.now / SECOND)
    quoted = harness.place(pickup=ends[0], dropoff=ends[1]).trip_duration.seconds
    assert quoted == ceil(round(exact, 6))
    assert 0 <= quoted - exact + 1e-6 < 1 + 1e-6


def test_a_rounding_error_does_not_add_a_second() -> None:
    harness = MarketHarness(keeping("planar", "plain", [10.0]))
    for metres in range(10, 4_000, 70):
        job = harness.place(f"{metres} m", pickup=(0.0, 0.0), dropoff=(metres + 1e-9, 0.0))
        assert job.trip_duration.seconds == metres // 10


@pytest.mark.parametrize("hour", [3, 8])
def test_a_scheduled_trip_is_estimated_for_its_hour(hour: int) -> None:
    speeds = [10.0] * 24
    speeds[8] = 2.0
    harness = MarketHarness(keeping("straight_line", "plain", speeds))
    wanted_us = (harness.now // (86_400 * SECOND) + 1) * 86_400 * SECOND + hour * 3_600 * SECOND
    job = harness.place(pickup_after=timestamp(wanted_us))
    at_once = MarketHarness(keeping("straight_line", "plain", [speeds[hour]])).place()
    assert job.trip_duration == at_once.trip_duration
    assert timestamp_us(job.promise_time) == wanted_us + duration_us(job.trip_duration)
