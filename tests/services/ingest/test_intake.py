"""Invalid positions of a location batch are refused by index, and all others are used."""

from collections import Counter

import numpy as np
import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from geo.positions.live_index import MAX_CLOCK_SKEW_MS, MAX_UPDATE_AGE_MS, LiveIndex
from geo.units import to_e7
from gig.v1 import pb
from services.ingest.device_clocks import DeviceClocks
from services.ingest.intake import LocationIntake, PendingBatch
from services.ingest.validation import (
    MAX_TIME_S,
    MIN_TIME_S,
    NOTICE_AFTER,
    NOTICE_EVERY_MS,
    BatchRefusal,
    RefusalNotices,
)

NOW_MS = 1_750_000_000_000
NOW_S = NOW_MS // 1000
DAY_MS = 86_400_000
EXTREME_SECONDS = [-(2**63), -(2**62), -1, 253_402_300_800, 9_300_000_000_000, 2**62, 2**63 - 1]
SECONDS = st.one_of(
    st.sampled_from(EXTREME_SECONDS), st.integers(NOW_S - 3600, NOW_S), st.integers(-(2**63), 2**63 - 1)
)
NANOS = st.one_of(st.just(0), st.integers(-(2**31), 2**31 - 1))
DEGREES = st.one_of(st.floats(40.70, 40.71), st.floats(allow_nan=True, allow_infinity=True))
FAULT = pb.PositionFault


@st.composite
def batches(draw: st.DrawFn) -> pb.LocationBatch:
    count = draw(st.integers(0, 6))
    wide = draw(st.integers(count, count + 1))
    batch = pb.LocationBatch(
        latitudes=draw(st.lists(DEGREES, min_size=count, max_size=count)),
        longitudes=draw(st.lists(st.floats(-74.0, -73.99), min_size=count, max_size=wide)),
    )
    if draw(st.booleans()):
        batch.start_time.seconds = draw(SECONDS)
        batch.start_time.nanos = draw(NANOS)
    if draw(st.booleans()):
        offset = st.one_of(st.integers(0, 2000), st.integers(0, 2**32 - 1))
        batch.offsets_ms.extend(draw(st.lists(offset, min_size=count, max_size=count)))
    return batch


def good_positions(batch: pb.LocationBatch) -> dict[int, tuple[int, float]] | None:
    """Return (time, latitude) of the valid positions by index, or None if the columns do not match.

    This follows the contract, in whole numbers of any size.
    """
    count = len(batch.latitudes)
    offsets = list(batch.offsets_ms)
    if not count or len(batch.longitudes) != count or len(offsets) not in (0, count):
        return None
    start = batch.start_time
    given_ = batch.HasField("start_time")
    if given_ and not (MIN_TIME_S <= start.seconds < MAX_TIME_S and 0 <= start.nanos < 10**9):
        return None
    start_ms = start.seconds * 1000 + start.nanos // 1_000_000 if given_ else NOW_MS
    found = {}
    for index in range(count):
        offset = offsets[index] if offsets else 0
        at = abs(batch.latitudes[index]) <= 90 and abs(batch.longitudes[index]) <= 180
        if at and offset <= DAY_MS and NOW_MS - MAX_UPDATE_AGE_MS <= start_ms + offset <= NOW_MS + MAX_CLOCK_SKEW_MS:
            found[index] = (start_ms + offset, batch.latitudes[index])
    return found


def intake_of(index: LiveIndex) -> LocationIntake:
    """Return an intake for devices with correct clocks."""
    return LocationIntake(index, DeviceClocks(lambda _number: 0))


@given(st.lists(batches(), max_size=12))
@example([pb.LocationBatch(latitudes=[0, 40.7, 91], longitudes=[-74] * 3)])
def test_invalid_positions_are_refused_by_index_and_all_others_used(given_: list) -> None:
    index = LiveIndex()
    intake = intake_of(index)
    refused: dict[int, BatchRefusal] = {}
    for number, batch in enumerate(given_, start=1):
        intake.add(
            PendingBatch(
                courier_number=number,
                batch=batch,
                received_ms=NOW_MS,
                refuse=lambda found, number=number: refused.setdefault(number, found),
            )
        )

    intake.drain()

    accepted = 0
    for number, batch in enumerate(given_, start=1):
        good = good_positions(batch)
        if good is None:
            assert refused[number].fields
            assert (refused[number].accepted, refused[number].indices) == (0, {})
            continue

        bad = sorted(set(range(len(batch.latitudes))) - set(good))
        assert (number in refused) == bool(bad)
        if bad:
            assert sorted(at for found in refused[number].indices.values() for at in found) == bad
            assert refused[number].accepted == len(good)
            assert refused[number].fields

        good = {at: fix for at, fix in good.items() if batch.latitudes[at] != 0}  # no fix, which is not an error
        if good:
            newest = max(good, key=lambda at: (good[at][0], at))
            assert int(index.positions_e7(np.array([number]))[0][0]) == to_e7(good[newest][1])
            assert index.last_ms(number) == min(good[newest][0], NOW_MS)
        accepted += len(good)

    assert intake.accepted == accepted
    assert intake.refused == len(refused)


@given(st.permutations(range(8)))
def test_the_order_of_positions_does_not_matter(order: list[int]) -> None:
    index = LiveIndex()
    refused = []
    intake = intake_of(index)
    batch = pb.LocationBatch(
        latitudes=[40.70 + 0.001 * at for at in order], longitudes=[-74.0] * 8, offsets_ms=[100 * at for at in order]
    )
    batch.start_time.FromMilliseconds(NOW_MS - 1000)
    intake.add(PendingBatch(courier_number=1, batch=batch, received_ms=NOW_MS, refuse=refused.append))
    intake.drain()
    assert not refused
    assert int(index.positions_e7(np.array([1]))[0][0]) == to_e7(40.707)


@pytest.mark.parametrize("seconds", EXTREME_SECONDS)
def test_an_impossible_start_time_is_refused_by_its_field(seconds: int) -> None:
    intake = intake_of(LiveIndex())
    refused = []
    batch = pb.LocationBatch(latitudes=[40.7], longitudes=[-74.0])
    batch.start_time.seconds = seconds
    intake.add(PendingBatch(courier_number=1, batch=batch, received_ms=NOW_MS, refuse=refused.append))
    intake.drain()
    assert [field for found in refused for field, _ in found.fields] == ["locations.start_time"]


@pytest.mark.parametrize(("offset", "fault"), [(86_400_000, "FUTURE"), (86_400_001, "OFFSET"), (2**32 - 1, "OFFSET")])
def test_only_the_position_with_a_future_time_is_refused(offset: int, fault: str) -> None:
    intake = intake_of(LiveIndex())
    refused = []
    batch = pb.LocationBatch(latitudes=[40.7, 40.7], longitudes=[-74.0, -74.0], offsets_ms=[0, offset])
    batch.start_time.seconds = NOW_S
    intake.add(PendingBatch(courier_number=1, batch=batch, received_ms=NOW_MS, refuse=refused.append))
    intake.drain()
    assert [field for field, _ in refused[0].fields] == ["locations.offsets_ms[1]"]
    assert refused[0].positions() == [pb.RefusedPositions(fault=f"POSITION_FAULT_{fault}", indices=[1])]
    assert refused[0].accepted == intake.accepted == 1


def test_unused_positions_are_counted_by_reason() -> None:
    intake = intake_of(LiveIndex())
    tried = {
        "shape": [
            pb.LocationBatch(latitudes=[1.0, 2.0], longitudes=[1.0]),
            pb.LocationBatch(latitudes=[1.0], longitudes=[1.0], accuracies_metres=[5, 5]),
        ],
        "impossible": [pb.LocationBatch(latitudes=[91.0, 1.0], longitudes=[1.0, 1.0])],
        "offset": [pb.LocationBatch(latitudes=[1.0], longitudes=[1.0], offsets_ms=[DAY_MS + 1])],
        "stale": [located(1.0, 1.0, NOW_MS), located(1.0, 1.0, NOW_MS - 5)],
        "too_old": [located(1.0, 1.0, NOW_MS - MAX_UPDATE_AGE_MS - 1)],
        "future": [located(1.0, 1.0, NOW_MS + MAX_CLOCK_SKEW_MS + 1)],
        "jump": [located(1.0, 1.0, NOW_MS), located(9.0, 9.0, NOW_MS)],
        "inaccurate": [pb.LocationBatch(latitudes=[1.0], longitudes=[1.0], accuracies_metres=[501])],
        "invalid": [pb.LocationBatch(latitudes=[1.0], longitudes=[1.0], accuracies_metres=[-1])],
        "zero": [located(0.0, 0.0, NOW_MS)],
    }
    before: Counter[str] = Counter(dict.fromkeys(intake.reasons, 0))
    assert set(tried) | {"failed"} == set(before)
    for number, (reason, sent) in enumerate(tried.items(), start=1):
        for batch in sent:
            intake.add(PendingBatch(courier_number=number, batch=batch, received_ms=NOW_MS, refuse=lambda _found: None))
            intake.drain()
        grown = {name: count - before[name] for name, count in intake.reasons.items() if count > before[name]}
        assert set(grown) == {reason}
        before = Counter(intake.reasons)


def test_a_planar_market_accepts_its_origin() -> None:
    index = LiveIndex()
    intake = LocationIntake(index, DeviceClocks(lambda _number: 0), is_planar=lambda: True)
    intake.add(PendingBatch(courier_number=1, batch=located(0, 0, NOW_MS), received_ms=NOW_MS, refuse=lambda _: None))
    intake.drain()
    assert index.last_ms(1) == NOW_MS


def located(latitude: float, longitude: float, time_ms: int) -> pb.LocationBatch:
    batch = pb.LocationBatch(latitudes=[latitude], longitudes=[longitude])
    batch.start_time.FromMilliseconds(time_ms)
    return batch


def test_a_courier_is_notified_after_several_unusable_batches_in_a_row() -> None:
    sent: list[pb.Notice] = []
    notices = RefusalNotices(lambda _number, notice: sent.append(notice), lambda _number: -600_000)
    intake = LocationIntake(LiveIndex(), DeviceClocks(lambda _number: 0), outcomes=notices)

    def deliver(latitude: float, received_ms: int) -> None:
        intake.add(
            PendingBatch(
                courier_number=1,
                batch=located(latitude, 1.0, received_ms),
                received_ms=received_ms,
                refuse=lambda _found: None,
            )
        )
        intake.drain()

    for turn in range(NOTICE_AFTER - 1):
        deliver(95.0, NOW_MS + turn)
    deliver(1.0, NOW_MS + 10)
    deliver(95.0, NOW_MS + 11)
    assert not sent
    for turn in range(NOTICE_AFTER * 3):
        deliver(95.0, NOW_MS + 20 + turn)
    assert len(sent) == 1
    assert sent[0].device.trouble == pb.DEVICE_TROUBLE_POSITIONS_REFUSED
    assert [one.reason for one in sent[0].device.unused] == ["impossible"]
    assert sent[0].device.clock_offset.seconds == -600
    assert "out of range" in sent[0].text
    deliver(95.0, NOW_MS + 21 + NOTICE_EVERY_MS)
    assert len(sent) == 2


@pytest.mark.parametrize("skips_ack", [False, True])
def test_repeated_batches_that_had_no_acknowledgement_do_not_blame_the_device(skips_ack: bool) -> None:
    sent: list[pb.Notice] = []
    notices = RefusalNotices(lambda _number, notice: sent.append(notice), lambda _number: None)
    index = LiveIndex()
    index.set_position(1, 10**7, 10**7, NOW_MS)
    intake = LocationIntake(index, DeviceClocks(lambda _number: None), outcomes=notices)

    for age_s in range(25, 0, -5):
        batch = located(1.0, 1.0, NOW_MS - age_s * 1000)
        batch.client_time.FromMilliseconds(NOW_MS)
        intake.add(
            PendingBatch(
                courier_number=1, batch=batch, received_ms=NOW_MS, refuse=lambda _refusal: None, skips_ack=skips_ack
            )
        )
    intake.drain()

    assert len(sent) == (0 if skips_ack else 1)
