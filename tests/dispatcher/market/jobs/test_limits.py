"""Times and trips beyond the policy's limits are refused with their field."""

from collections.abc import Callable
from datetime import UTC

import pytest
from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError, InvalidField, PolicyError
from dispatcher.core.formatting import format_moment
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, duration, timestamp
from dispatcher.market import queries
from gig.v1 import pb
from services.calls.errors import to_status
from tests.support.kit import HERE, START, MarketHarness, place_at, spec
from tests.support.policies import steady_policy

DAY_S = 86_400


def with_limits(**jobs: int) -> pb.Policy:
    chosen = steady_policy()
    for name, seconds in jobs.items():
        getattr(chosen.jobs, name).CopyFrom(duration(seconds * SECOND))
    return policy.validate_policy(chosen)


def refusal(call: Callable[..., object], *args: object, **more: object) -> InvalidField:
    with pytest.raises(InvalidField) as refused:
        call(*args, **more)
    return refused.value


@pytest.mark.parametrize("after_s", [None, 0, 5000])
def test_the_latest_arrival_is_within_seven_days(after_s) -> None:
    harness = MarketHarness()
    times = {"kind": pb.JOB_KIND_DELIVERY} if after_s is None else {"pickup_after": timestamp(START + after_s * SECOND)}
    latest = START + ((after_s or 0) + 7 * DAY_S) * SECOND
    fault = refusal(harness.place, dropoff_before=timestamp(latest + SECOND), **times)
    assert fault.field == "spec.dropoff_before"
    assert fault.description == f"must be at most {format_moment(latest, UTC)}"
    harness.place(dropoff_before=timestamp(latest), **times)


@pytest.mark.parametrize("seconds", [9_300_000_000_000, 253_402_300_799, 2**62])
def test_an_invalid_arrival_time_never_gets_on_the_log(seconds) -> None:
    harness = MarketHarness()
    before = len(harness.log)
    with pytest.raises((InvalidField, ValueError)):
        harness.place(dropoff_before=Timestamp(seconds=seconds))
    assert len(harness.log) == before


def test_a_trip_beyond_the_policys_limit_is_refused() -> None:
    far = (HERE[0] + 20.0, HERE[1])
    fault = refusal(MarketHarness(with_limits(longest_trip=DAY_S)).place, dropoff=far)
    assert (fault.field, fault.reason) == ("spec.dropoff.position", "TRIP_TOO_LONG")
    assert "2669 km and 134.8 h from the pickup" in fault.description
    assert "at most 24 h (jobs.longest_trip in its policy)" in fault.description
    MarketHarness(with_limits(longest_trip=7 * DAY_S)).place(dropoff=far)


PARIS = (48.857, 2.352)
FAR_IN_A_PLANE = (2e6, 0.0)


@pytest.mark.parametrize("name", policy.preset_names())
def test_every_preset_refuses_trips_beyond_its_limit(name) -> None:
    chosen = steady_policy(name)
    assert 3600 <= chosen.jobs.longest_trip.seconds <= DAY_S
    harness = MarketHarness(chosen)
    planar = chosen.travel.HasField("planar")
    wanted = spec((0.0, 0.0) if planar else HERE, FAR_IN_A_PLANE if planar else PARIS, kind=chosen.fares[0].kind)
    later = copy_message(wanted)
    later.pickup_after.CopyFrom(timestamp(START + 4 * 3600 * SECOND))
    for command in (
        Command(pb.QuoteJobRequest(client_id="ann", spec=wanted), item_id="a"),
        Command(pb.PlaceJobRequest(client_id="ann", spec=wanted), item_id="b"),
        Command(pb.PlaceJobRequest(client_id="ann", spec=later), item_id="c"),
    ):
        fault = refusal(harness.do, command)
        assert (fault.field, fault.reason) == ("spec.dropoff.position", "TRIP_TOO_LONG")
        assert "jobs.longest_trip" in fault.description
    assert not queries.jobs(harness.market)


def test_a_policy_without_a_longest_trip_gets_the_default() -> None:
    chosen = steady_policy()
    chosen.jobs.ClearField("longest_trip")
    harness = MarketHarness(chosen)
    assert queries.policy(harness.market).jobs.longest_trip.seconds == DAY_S
    assert refusal(harness.place, dropoff=PARIS).reason == "TRIP_TOO_LONG"


def test_a_shift_of_more_than_seven_days_is_refused() -> None:
    harness = MarketHarness()
    latest = START + 7 * DAY_S * SECOND

    def online(until: int) -> None:
        position = place_at(HERE).position
        profile = pb.CourierProfile(vehicle_type=1)
        going = pb.GoOnline(profile=profile, position=position, shift_end=timestamp(until))
        harness.do(Command(pb.GoOnlineRequest(courier_id="bo", online=going)))

    assert refusal(online, latest + SECOND).field == "online.shift_end"
    online(latest)


@pytest.mark.parametrize(("name", "days"), [("start_time", 367), ("end_time", 3661)])
def test_an_emergency_cap_is_near_the_present(name, days) -> None:
    harness = MarketHarness()
    chosen = steady_policy()
    command = Command(pb.SetPolicyRequest(policy=chosen, operator_id="olu"))
    cap = command.request.policy.surge.emergency_caps.add(cap_percent=100, reason="a storm")
    getattr(cap, name).CopyFrom(timestamp(START + days * DAY_S * SECOND))
    assert refusal(harness.do, command).field == f"policy.surge.emergency_caps[0].{name}"
    getattr(cap, name).CopyFrom(timestamp(START + (days - 1) * DAY_S * SECOND))
    harness.do(command)


def test_a_market_of_another_year_opens_with_the_caps_of_today() -> None:
    """Recorded days can be replayed under current policies."""
    chosen = steady_policy()
    cap = chosen.surge.emergency_caps.add(cap_percent=100, reason="a storm")
    cap.start_time.CopyFrom(timestamp(START + 4000 * DAY_S * SECOND))
    assert list(queries.policy(MarketHarness(chosen).market).surge.emergency_caps) == [cap]


def test_all_errors_of_a_policy_are_listed_together() -> None:
    chosen = steady_policy()
    chosen.ratings.half_life.seconds = 0
    chosen.matching.weights.overdue = float("nan")
    chosen.surge.tick.seconds = -1
    chosen.travel.straight_line.speeds_mps.append(1.0)
    chosen.name = "a\u202eb"
    with pytest.raises(PolicyError) as refused:
        policy.validate_policy(chosen)
    fields = {field for field, _ in refused.value.violations}
    assert fields == {
        "ratings.half_life",
        "matching.weights.overdue",
        "surge.tick",
        "travel.straight_line.speeds_mps",
        "name",
    }
    status = to_status(refused.value)
    assert all(f"policy.{field}: must" in status.message or field.endswith("speeds_mps") for field in fields)


def test_the_error_for_a_policy_with_many_faults_has_a_limited_size() -> None:
    chosen = steady_policy()
    for _ in range(100):
        chosen.surge.emergency_caps.add(cap_percent=1, zone="x" * 300)
        chosen.cancellations.add(fee_minor_units=-1)
    with pytest.raises(DispatchError) as refused:
        policy.validate_policy(chosen)
    status = to_status(refused.value)
    assert len(status.SerializeToString()) < 6000
    assert "more" in status.message
