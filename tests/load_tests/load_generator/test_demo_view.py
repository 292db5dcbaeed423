"""The live view of `gig demo` fits a terminal of 80 columns by 24 lines."""

import io

import pytest
from rich.console import Console

from gig.v1 import pb
from load_tests.load_generator.demo import screen


def frame(market: pb.MarketView, share: float = 0.5) -> str:
    console = Console(width=80, height=24, file=io.StringIO(), record=True)
    console.print(screen.render(market, "Manhattan, demand of a Friday evening", share))
    return console.export_text()


@pytest.mark.parametrize("count", [0, 123_456])
def test_nothing_is_cut_off(count: int) -> None:
    def states(names: dict[str, str]) -> list[pb.StateCount]:
        return [pb.StateCount(state=name, count=count) for name in names]

    market = pb.MarketView(
        jobs_placed=count,
        jobs=states(screen.JOB_STATES),
        couriers=states(screen.COURIER_STATES),
        offers=states(screen.OFFER_STATES),
        clock_speed=90,
    )
    shown = frame(market)
    assert f"Jobs ({count:,} placed)" in shown
    assert "…" not in shown
    assert len(shown.splitlines()) <= 24
    assert max(map(len, shown.splitlines())) <= 80


def test_a_wait_that_nobody_has_had_yet_is_a_dash() -> None:
    lines = [line.split("  ", 1) for line in frame(pb.MarketView()).splitlines() if line.startswith("All jobs:")]
    assert [text.strip() for _, text in lines] == ["–", "–"]


def test_long_waits_fit_beside_their_names() -> None:
    waits = pb.Distribution(count=1)
    waits.mean.FromSeconds(3599)
    waits.p90.FromSeconds(3599)
    shown = frame(pb.MarketView(wait_for_accept=waits, wait_for_pickup=waits))
    assert shown.count("59 min 59 s on average, 90% within 59 min 59 s") == 2


def test_only_a_running_demo_offers_to_end_it() -> None:
    assert "Press Ctrl-C" in frame(pb.MarketView(), 0.99)
    assert "Press Ctrl-C" not in frame(pb.MarketView(), 1.0)
