"""The queue of a zone gives the same ranks as a list that stores every change."""

import sys

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.market.state.zone_queue import ZoneQueue, ZoneQueues
from gig.v1 import pb

COURIERS = 12


class WrittenDown:
    """A queue that stores every rank of every courier at each change."""

    def __init__(self) -> None:
        self.line: list[tuple[int, str]] = []
        self.ranks: dict[str, list[tuple[int, int]]] = {}

    def join(self, name: str, now_us: int, ticket: int) -> None:
        self.line = sorted([*self.line, (ticket, name)])
        self._write(now_us)

    def leave(self, name: str, now_us: int) -> None:
        self.line = [row for row in self.line if row[1] != name]
        self._write(now_us)

    def _write(self, now_us: int) -> None:
        self.ranks = {name: self.ranks.get(name, []) for _, name in self.line}
        for place, history in enumerate(self.ranks.values()):
            if not history or history[-1][1] != place:
                history.append((now_us, place))


def save(queues: ZoneQueues) -> pb.MarketSnapshot:
    saved = pb.MarketSnapshot()
    queues.save(saved)
    return saved


def restored(queue: ZoneQueue) -> ZoneQueue:
    saved = save(ZoneQueues(by_zone={"airport": queue}))
    queues = ZoneQueues.restore(saved)
    assert save(queues) == saved
    return queues.by_zone.get("airport", ZoneQueue())


@given(st.lists(st.tuples(st.integers(-1, COURIERS - 1), st.booleans()), max_size=300))
def test_ranks_equal_those_of_a_complete_list(moves: list[tuple[int, bool]]) -> None:
    """Steps: a courier leaves if present and otherwise joins the end or their last place; -1 saves and restores."""
    queue = ZoneQueue()
    expected = WrittenDown()
    tickets: dict[str, int] = {}
    for now_us, (number, is_return) in enumerate(moves, start=1):
        name = f"courier-{number}"
        if number < 0:
            queue = restored(queue)
        elif name in queue:
            assert queue.rank(name) == list(expected.ranks).index(name)
            queue.leave(name, now_us)
            expected.leave(name, now_us)
        else:
            tickets[name] = tickets.get(name, now_us) if is_return else now_us
            queue.join(name, now_us, tickets[name])
            expected.join(name, now_us, tickets[name])
    assert list(queue) == list(expected.ranks)
    assert {name: queue.ranks(name) for name in queue} == expected.ranks
    assert {name: queue.rank(name) for name in queue} == {name: place for place, name in enumerate(expected.ranks)}


def test_a_snapshot_without_tickets_is_rejected_so_that_the_log_is_replayed() -> None:
    """Version 0.3.0 wrote such snapshots."""
    saved = pb.MarketSnapshot(queue_members=[pb.QueueMember(zone="airport", courier_id="first")])
    with pytest.raises(ValueError, match="no ticket"):
        ZoneQueues.restore(saved)


def test_emptying_a_long_queue_takes_linear_time() -> None:
    def steps(couriers: int) -> int:
        queue = ZoneQueue()
        count = 0

        def counted(_frame: object, _event: str, _argument: object) -> None:
            nonlocal count
            count += 1

        for number in range(couriers):
            queue.join(str(number), number, number)
        sys.setprofile(counted)
        try:
            for number in range(couriers):
                assert queue.rank(str(number)) == 0
                queue.leave(str(number), number)
        finally:
            sys.setprofile(None)
        return count

    assert steps(4_000) < 3 * steps(2_000)


def test_a_queue_drops_departures_that_are_no_longer_needed() -> None:
    queue = ZoneQueue()
    queue.join("stays", 0, 1)
    for number in range(1_000):
        queue.join(f"behind-{number}", number, 2 * number + 2)
        queue.join(f"after-{number}", number, 2 * number + 3)
        queue.leave(f"behind-{number}", number)
        queue.leave(f"after-{number}", number)
    assert not save(ZoneQueues(by_zone={"airport": queue})).queue_departures
    assert len(queue._departures) < 200
