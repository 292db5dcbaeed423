"""Record the inputs of a live market (commands, positions, solver results, times), and replay them offline."""

from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from types import SimpleNamespace
from typing import Any

import numpy as np

from dispatcher.core import commands
from dispatcher.core.errors import DispatchError
from dispatcher.market import Market, Round
from dispatcher.market.engine.scheduler import Decision, Scheduler
from dispatcher.market.state.positions import Phones
from gig.v1 import pb
from matching.solve.assignment import Assignment
from services.worker.market_host import MarketHost

# Methods of a position source, whose results are kept.
POSITION_METHODS = ("get_delta", "positions_e7", "last_heard_us", "find_quiet", "stale_online")


@dataclass(frozen=True, slots=True)
class Given:
    """``kind``: command, step, count, round or assignment. ``now_us``: market time. ``value``: the input."""

    kind: str
    now_us: int
    value: Any = None


@dataclass(slots=True)
class Record:
    """``opening``: the log before the record begins. ``positions``: (method, arguments, result) of each call."""

    opening: list[pb.Event]
    start_us: int
    given: list[Given] = field(default_factory=list)
    positions: deque[tuple[str, tuple[Any, ...], Any]] = field(default_factory=deque)


def record(host: MarketHost, opening: list[pb.Event], start_us: int) -> Record:
    """Begin to record every input of the host's market and scheduler, without changing it."""
    kept = Record(opening, start_us)
    for name in POSITION_METHODS:
        setattr(host.memory.live_positions, name, _keeping(name, getattr(host.memory.live_positions, name), kept))
    phones = host.positions.phones
    for name in ("trail", "positions_e7", "seen", "track"):
        setattr(phones, name, _keeping(name, getattr(phones, name), kept))
    market = host.market
    scheduler = host.memory.scheduler
    decide = market.decide
    settle = market.settle
    count_time_away = market.count_time_away
    decisions = scheduler.iter_decisions
    end_step = scheduler.end_step
    open_round = scheduler.open_round
    deciding = [False]

    def kept_decide(command: commands.Command, now_us: int) -> list[pb.Event]:
        if not deciding[0]:
            kept.given.append(Given("command", now_us, command))
            live = {name: _keeping(name, getattr(command.live, name), kept) for name in ("seen", "clock_offset_us")}
            command = replace(command, live=SimpleNamespace(**live))
        return decide(command, now_us)

    def kept_settle(round_: Round, assignment: Assignment, now_us: int, *more: Any) -> list[pb.Event]:
        kept.given.append(Given("assignment", now_us, assignment))
        return settle(round_, assignment, now_us, *more)

    def kept_decisions(*arguments: Any) -> Iterator[Decision]:
        for decision in decisions(*arguments):
            yield lambda of=decision: by_scheduler(of)

    def by_scheduler(decision: Decision) -> list[pb.Event]:
        deciding[0] = True
        try:
            return decision()
        finally:
            deciding[0] = False

    def kept_end(now_us: int) -> None:
        kept.given.append(Given("step", now_us))
        end_step(now_us)

    def kept_count(now_us: int) -> None:
        kept.given.append(Given("count", now_us))
        count_time_away(now_us)

    def kept_open(positions: Any, now_us: int, *more: Any) -> Round | None:
        kept.given.append(Given("round", now_us))
        return open_round(positions, now_us, *more)

    for owner, name, replacement in (
        (market, "decide", kept_decide),
        (market, "settle", kept_settle),
        (market, "count_time_away", kept_count),
        (scheduler, "iter_decisions", kept_decisions),
        (scheduler, "end_step", kept_end),
        (scheduler, "open_round", kept_open),
    ):
        setattr(owner, name, replacement)
    return kept


def _keeping(name: str, ask: Callable[..., Any], kept: Record) -> Callable[..., Any]:
    def method(*arguments: Any) -> Any:
        given = ask(*arguments)
        kept.positions.append((name, arguments, given))
        return given

    return method


class RecordedPositions:
    """Returns the recorded results of the live market's position source. Any other call fails."""

    def __init__(self, kept: Record) -> None:
        self._kept = kept

    def __getattr__(self, name: str) -> Callable[..., Any]:
        def method(*arguments: Any) -> Any:
            asked, before, given = self._kept.positions.popleft()
            assert asked == name
            assert len(before) == len(arguments)
            assert all(np.array_equal(one, other) for one, other in zip(before, arguments, strict=True))
            return given

        return method


def events_offline(kept: Record) -> list[pb.Event]:
    """Return the events of a market whose scheduler gets only the recorded inputs."""
    market = Market.new()
    scheduler = Scheduler(market, kept.start_us)
    market.apply(kept.opening)
    positions: Any = RecordedPositions(kept)
    market.enable_gps_checks(Phones(positions.trail, positions.positions_e7, positions.seen, track=positions.track))
    made: list[pb.Event] = []
    opened: Round | None = None

    def apply(events: list[pb.Event]) -> None:
        market.apply(events)
        made.extend(events)

    for one in kept.given:
        match one.kind:
            case "command":
                try:
                    apply(market.decide(replace(one.value, live=positions), one.now_us))
                except DispatchError:
                    continue
            case "step":
                for events in scheduler.step(positions, one.now_us):
                    apply(events)
            case "count":
                market.count_time_away(one.now_us)
            case "round":
                opened = scheduler.open_round(positions, one.now_us)
            case "assignment":
                assert opened is not None
                apply(market.settle(opened, one.value, one.now_us))
    return made
