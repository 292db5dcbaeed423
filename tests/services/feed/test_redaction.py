"""Events that leave a market hold no texts of people, no request and no exact position."""

import pytest

from dispatcher.log.feed_events import FeedRedaction
from dispatcher.market.job_model.orders import fill_order
from gig.v1 import pb

SECRET = bytes(range(32))


def place(label: str) -> pb.Place:
    return pb.Place(position=pb.Position(latitude=40.71234, longitude=-73.98765), label=label)


def placed() -> pb.Event:
    content = pb.JobContent(items=[pb.Item(title="Aspirin")])
    spec = pb.JobSpec(pickup=place("Ann's flat"), dropoff=place("12 Elm Street"), content=content)
    surge = pb.JobSurge(multiplier_percent=120, cell="8a2a1072b59ffff")
    job = fill_order(pb.Job(job_id="job", client_id="ann", surge=surge), spec)
    request = pb.Request(subject_id="ann", call_key=b"key")
    return pb.Event(sequence=9, request=request, job_placed=pb.JobPlaced(job=job))


def test_texts_of_people_requests_and_small_cells_are_removed() -> None:
    redacted = FeedRedaction(SECRET, 2).redact(placed())
    text = str(redacted)
    for private in ("Ann", "ann", "Elm", "Aspirin", "call_key", "8a2a"):
        assert private not in text
    assert redacted.job_placed.job.job_id == "job"


@pytest.mark.parametrize(("decimals", "latitude"), [(0, 41.0), (2, 40.71), (7, 40.71234)])
def test_positions_keep_as_many_decimals_as_the_policy_says(decimals: int, latitude: float) -> None:
    job = FeedRedaction(SECRET, decimals).redact(placed()).job_placed.job
    assert job.stops[0].place.position.latitude == pytest.approx(latitude)


def test_the_positions_of_couriers_are_rounded_or_removed() -> None:
    online = pb.CourierOnline(courier_id="bo", latitude_e7=407_123_456, longitude_e7=-739_876_543)
    round_ = pb.RoundSettled(moved_number_deltas=[1], moved_latitude_e7_deltas=[5], moved_longitude_e7_deltas=[5])
    feed = FeedRedaction(SECRET, 2)
    assert feed.redact(pb.Event(courier_online=online)).courier_online.latitude_e7 == 407_100_000
    assert not feed.redact(pb.Event(round_settled=round_)).round_settled.moved_latitude_e7_deltas


def test_no_leg_of_a_road_reveals_an_exact_position() -> None:
    legs = [pb.RoadLeg(checksum=1, metres=2, seconds=3)]
    assert "road_legs" not in str(FeedRedaction(SECRET, 2).redact(pb.Event(road_legs=legs, market_resumed={})))


def test_the_pseudonym_of_a_person_depends_on_the_market() -> None:
    one, same, other = (FeedRedaction(secret, 2).redact(placed()) for secret in (SECRET, SECRET, SECRET[::-1]))
    assert one.job_placed.job.client_id == same.job_placed.job.client_id != other.job_placed.job.client_id
