"""A round's event contains all that is needed to recompute it exactly."""

import numpy as np

from dispatcher.core.commands import Command
from dispatcher.core.times import timestamp_us
from dispatcher.market import Market, PositionDelta, queries
from geo.units import to_e7
from gig.v1 import pb
from matching.edges import search
from matching.solve.round import solve
from tests.support.kit import MarketHarness


def test_any_round_is_recomputed_exactly_from_the_log() -> None:
    rng = np.random.default_rng(3)
    harness = MarketHarness()
    for index in range(12):
        harness.online(f"c{index}", tuple(rng.normal((40.75, -73.98), 0.01)))

    for batch in range(4):
        for index in range(5):
            harness.place(f"j{batch}-{index}", pickup=tuple(rng.normal((40.75, -73.98), 0.01)))
        numbers = queries.free_couriers(harness.market)[::2]
        moved = PositionDelta(
            numbers,
            np.array([to_e7(v) for v in rng.normal(40.75, 0.01, numbers.size)], np.int64),
            np.array([to_e7(v) for v in rng.normal(-73.98, 0.01, numbers.size)], np.int64),
        )
        opened = harness.market.open_round(moved, harness.now)
        events = harness.market.settle(opened, solve(opened.problem), harness.now)
        harness.market.apply(events)
        harness.log.extend(events)
        for offer in list(queries.offers(harness.market).values())[::2]:
            harness.answer(offer.offer_id, offer.courier_id)
        harness.wait(21)

    rounds = [event for event in harness.log if event.HasField("round_settled")]
    assert len(rounds) == 4
    for event in rounds:
        logged = event.round_settled
        market = Market.replay(harness.log[: logged.state_sequence])
        again = market.open_round(queries.positions_of_round(market, logged), timestamp_us(logged.as_of))
        assignment = solve(again.problem)
        assert assignment.digest == logged.eligible_digest
        assert assignment.cost.tolist() == list(logged.costs)
        chosen = [int(again.numbers[c]) if c >= 0 else 0 for c in assignment.courier]
        assert chosen == list(logged.assigned_numbers)


def test_only_couriers_who_moved_are_logged() -> None:
    harness = MarketHarness()
    harness.online("bo")
    harness.online("cy")
    harness.place()
    event = harness.round()[0].round_settled
    assert list(event.moved_number_deltas) == []
    assert (event.jobs, event.couriers) == (1, 2)


def test_a_job_that_a_round_had_no_time_for_comes_first_in_the_next_round(monkeypatch) -> None:
    harness = MarketHarness()
    away = pb.Position(latitude=40.70, longitude=-74.01)
    # More couriers than are compared: all nearer ones have a destination elsewhere.
    for index in range(60):
        harness.online(f"c{index}", (40.7501, -73.98))
        harness.do(Command(pb.SetDestinationRequest(courier_id=f"c{index}", destination=away)))
    harness.online("bo", (40.752, -73.98))
    harness.place("job")

    with monkeypatch.context() as hurried:
        hurried.setattr(search, "SEARCH_SHARE", 1e-9)
        settled = harness.round()[0].round_settled
    assert list(settled.truncated_job_ids) == ["job"]
    assert {count.gate for count in settled.unmatched_gates} == {
        pb.ELIGIBILITY_FILTER_DESTINATION,
        pb.ELIGIBILITY_FILTER_TRUNCATED,
    }

    kept = Market.restore(harness.market.snapshot())
    for market in (harness.market, kept, Market.replay(harness.log)):
        assert list(market.snapshot().truncated_job_ids) == ["job"]

    harness.place("another")
    assert harness.market.open_round(PositionDelta.none(), harness.now).problem.truncated.tolist() == [0]
    events = harness.round()
    assert not events[0].round_settled.truncated_job_ids
    assert [event.offer_made.offer.courier_id for event in events[1:]] == ["bo"]
    assert not harness.market.snapshot().truncated_job_ids
