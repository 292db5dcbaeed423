"""The policy's travel model learns from the market's trips, or uses a loaded road network."""

from __future__ import annotations

from datetime import UTC
from math import ceil

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.errors import PolicyError
from dispatcher.market import Market, queries
from dispatcher.market.queries.logged_trips import trips_of_log
from dispatcher.market.state.travel_models import travel_model
from dispatcher.measures import Measures
from dispatcher.measures.catalogue.market import ProgressReports
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import policy_pb2 as policy_pb
from tests.support.kit import HERE, THERE, Bench


def learning() -> policy_pb.Policy:
    chosen = policy.load("plain")
    straight = policy_pb.StraightLineTravel(circuity=1.3, speeds_mps=[5.5])
    chosen.travel.learned.CopyFrom(policy_pb.LearnedTravel(straight_line=straight, resolution=8, prior_trips=2.0))
    return chosen


def measured(log: list[events_pb.Event]) -> Measures:
    measures = Measures()
    for event in log:
        measures.apply(event)
    return measures


def trip_s(bench: Bench) -> float:
    return queries.travel(bench.market).leg(*HERE, *THERE, bench.now / 1e6)[1]


def test_a_market_learns_how_long_its_trips_take() -> None:
    bench = Bench(learning())
    bench.online()
    before = trip_s(bench)
    for number in range(10):
        bench.serve(f"job-{number}", trip_s=3 * before)
    assert before < 2 * before < trip_s(bench) < 3 * before
    assert bench.place("next").trip_duration.seconds == ceil(trip_s(bench))


# Impossible trips: places, and seconds from pickup to drop-off.
FAR = (40.84, -73.93)
POISON = [
    *(pytest.param(HERE, HERE, seconds, 1, "TOO_SHORT", id=f"standing {seconds} s") for seconds in (0, 5, 86_000)),
    pytest.param(HERE, (40.7501, -73.98), 5_000, 1, "TOO_SHORT", id="11 m"),
    *(pytest.param(HERE, FAR, seconds, 10, "TOO_FAST", id=f"11 km {seconds} s") for seconds in (0, 1, 60)),
    *(pytest.param(HERE, FAR, seconds, 10, "TOO_SLOW", id=f"11 km {seconds} s") for seconds in (20_000, 10**6)),
]


@pytest.mark.parametrize(("start", "end", "seconds", "count", "use"), POISON)
def test_impossible_trips_do_not_change_quotes_and_are_marked_on_the_log(start, end, seconds, count, use) -> None:
    honest, poisoned = Bench(learning()), Bench(learning())
    for bench in (honest, poisoned):
        bench.online()
    for number in range(count):
        poisoned.serve(f"job-{number}", trip_s=seconds, pickup=start, dropoff=end)
    uses = [event.job_completed.trip_use for event in poisoned.log if event.HasField("job_completed")]
    assert uses == [events_pb.TripUse.Value(f"TRIP_USE_{use}")] * count
    assert measured(poisoned.log)[ProgressReports].trips == {use.lower(): count}
    for hour in range(24):
        at = poisoned.now / 1e6 + 3600 * hour
        for leg in ((*HERE, *THERE), (*HERE, *FAR), (*FAR, *THERE)):
            assert queries.travel(poisoned.market).leg(*leg, at) == queries.travel(honest.market).leg(*leg, at)
    assert poisoned.place("next", dropoff=FAR).fare == honest.place("next", dropoff=FAR).fare


@pytest.mark.parametrize("implausible", ["PICKED_UP", "COMPLETED"])
def test_a_trip_with_an_implausible_report_does_not_change_quotes(implausible) -> None:
    honest, flagged = Bench(learning()), Bench(learning())
    for bench in (honest, flagged):
        bench.online()
    flagged.place(dropoff=THERE)
    flagged.round()
    flagged.answer(flagged.job().offer_id)
    for step, stop in (("ARRIVED", HERE), ("PICKED_UP", HERE), ("COMPLETED", THERE)):
        flagged.wait(300)
        seen = commands.SeenAt(*(FAR if step == implausible else stop), flagged.now)
        progress = courier_pb.Progress(job_id="job", step=f"PROGRESS_STEP_{step}")
        flagged.do(commands.ReportProgress(courier_id="bo", progress=progress, seen=seen))
        assert Market.restore(flagged.market.snapshot()).snapshot() == flagged.market.snapshot()
        assert Market.replay(flagged.log).snapshot() == flagged.market.snapshot()
        # The next step is decided by a market that has just been restored.
        flagged.market = Market.restore(flagged.market.snapshot())
    assert measured(flagged.log)[ProgressReports].trips == {"flagged": 1}
    assert trip_s(flagged) == trip_s(honest)
    assert trips_of_log(flagged.log)[0].duration_s.size == 0


@settings(max_examples=40, deadline=None)
@given(
    trips=st.lists(
        st.tuples(
            st.sampled_from([HERE, THERE, FAR, (40.7501, -73.98)]), st.sampled_from([0, 1, 60, 600, 4000, 86_000])
        ),
        max_size=8,
    )
)
def test_quotes_stay_within_bounds_of_the_straight_line_for_all_reports(trips) -> None:
    bench = Bench(learning())
    bench.online()
    for number, (end, seconds) in enumerate(trips):
        bench.serve(f"job-{number}", trip_s=seconds, dropoff=end)
    learned = queries.policy(bench.market).travel.learned
    for name, end in (("near", THERE), ("far", FAR)):
        straight_s = queries.travel(bench.market).base.leg(*HERE, *end, bench.now / 1e6)[1]
        quoted_s = bench.place(name, dropoff=end).trip_duration.seconds
        assert learned.least_ratio * straight_s - 1 <= quoted_s <= learned.most_ratio * straight_s + 1
    assert Market.replay(bench.log).snapshot() == bench.market.snapshot()
    restored = Market.restore(bench.market.snapshot())
    assert restored.snapshot() == bench.market.snapshot()
    assert queries.travel(restored).leg(*HERE, *FAR, 0.0) == queries.travel(bench.market).leg(*HERE, *FAR, 0.0)


def test_a_new_straight_line_model_starts_without_trips() -> None:
    bench = Bench(learning())
    bench.online()
    bench.serve("job-0", trip_s=900)
    changed = learning()
    changed.travel.learned.straight_line.speeds_mps[0] = 11.0
    bench.do(commands.SetPolicy(policy=changed, operator_id="op"))
    assert trip_s(bench) == queries.travel(bench.market).base.leg(*HERE, *THERE, 0.0)[1]


def test_learned_trips_survive_a_restart_and_new_weights_but_not_new_cells() -> None:
    bench = Bench(learning())
    bench.online()
    for number in range(5):
        bench.serve(f"job-{number}")
    learned = trip_s(bench)
    assert queries.travel(Market.restore(bench.market.snapshot())).leg(*HERE, *THERE, bench.now / 1e6)[1] == learned
    changed = learning()
    changed.matching.weights.job_age = 3.0
    bench.do(commands.SetPolicy(policy=changed, operator_id="op"))
    assert trip_s(bench) == learned
    changed.travel.learned.resolution = 7
    bench.do(commands.SetPolicy(policy=changed, operator_id="op"))
    assert trip_s(bench) == queries.travel(Bench(learning()).market).leg(*HERE, *THERE, bench.now / 1e6)[1]


def test_only_direct_trips_are_extracted_from_a_log() -> None:
    bench = Bench(policy.load("shared"))
    bench.online()
    bench.serve("straight", trip_s=500)
    bench.place("first")
    bench.round()
    bench.answer(bench.job("first").offer_id)
    bench.progress("ARRIVED", "first")
    bench.progress("PICKED_UP", "first")
    bench.place("second", client_id="cy")
    bench.round()
    bench.answer(bench.job("second").offer_id)
    for step in ("ARRIVED", "PICKED_UP"):
        bench.progress(step, "second")
    bench.wait(300)
    bench.progress("COMPLETED", "first")
    bench.progress("COMPLETED", "second")
    trips, _ = trips_of_log(bench.log)
    assert trips.duration_s.tolist() == [500.0]


def test_a_road_network_that_is_not_loaded_is_refused_by_name() -> None:
    bench = Bench()
    chosen = policy.load("plain")
    chosen.travel.roads.network = "atlantis"
    with pytest.raises(PolicyError, match="no road network 'atlantis' is loaded here"):
        bench.do(commands.SetPolicy(policy=chosen, operator_id="op"))


def test_speed_factors_change_the_times_of_a_road_network() -> None:
    chosen = policy.load("plain")
    chosen.travel.roads.speed_factors.append(0.5)
    travel = travel_model(policy.checked(chosen), UTC)
    metres, seconds = travel.leg(40.0, -74.0, 40.01, -74.0, 0.0)
    assert metres / seconds == pytest.approx(5.5 / 2)
    chosen.travel.roads.speed_factors.append(0.5)
    with pytest.raises(PolicyError, match=r"travel\.roads\.speed_factors.* 1 factor, or 24"):
        policy.checked(chosen)
