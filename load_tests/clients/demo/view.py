"""The live view of a market in the terminal: 80 columns by 24 lines."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from google.protobuf.duration_pb2 import Duration
from rich.console import Group, RenderableType
from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text

from dispatcher.formatting import duration_text, plural
from dispatcher.money import text as money_text
from gig.v1 import oversight_service_pb2 as pb
from gig.v1 import types_pb2 as types_pb
from load_tests.clients.live.audit import counts

WIDTH = 78
COLUMN_WIDTH = 37
BAR_WIDTH = 10
JOB_STATES = {
    "scheduled": "cyan",
    "queued": "yellow",
    "offered": "magenta",
    "assigned": "blue",
    "at_pickup": "blue",
    "picked_up": "green",
    "completed": "bold green",
    "cancelled": "red",
    "expired": "red",
    "failed": "red",
}
COURIER_STATES = {"free": "yellow", "to_pickup": "blue", "at_pickup": "blue", "with_job": "green"}
OFFER_STATES = {
    "open": "magenta",
    "accepted": "green",
    "declined": "yellow",
    "timed_out": "yellow",
    "withdrawn": "red",
    "taken": "blue",
}
# The glossary's terms for the states of couriers.
COURIER_LABELS = {
    "free": "waiting for jobs",
    "to_pickup": "en route to pickup",
    "at_pickup": "waiting at pickup",
    "with_job": "on job",
}


def render(market: pb.MarketView, title: str, share: float) -> RenderableType:
    """Return one frame. ``share``: how much of the demonstration is over."""
    clock = f"market time {market.time.ToDatetime():%H:%M:%S}, speed ×{market.clock_speed:g}"
    head = Table.grid(expand=False)
    head.add_column(width=WIDTH - len(clock) - 1, no_wrap=True)
    head.add_column(width=len(clock) + 1, justify="right")
    head.add_row(Text(title, style="bold", overflow="ellipsis"), clock)
    states = Table.grid(padding=(0, 2))
    states.add_row(
        _states(f"Jobs ({market.jobs_placed:,} placed)", market.jobs, JOB_STATES),
        Group(
            _states("Couriers", market.couriers, COURIER_STATES, COURIER_LABELS),
            "",
            _states("Offers", market.offers, OFFER_STATES),
        ),
    )
    bar = ProgressBar(total=1.0, completed=min(share, 1.0), width=WIDTH)
    note = "Press Ctrl-C to end the demo early." if share < 1 else "The demo has ended."
    return Group(head, bar, "", states, "", _totals(market), Text(note, style="dim"))


def line(market: pb.MarketView) -> str:
    """Return the state of the market in one line, for output that is not a terminal."""
    jobs = counts(market.jobs)
    in_progress = sum(jobs.get(state, 0) for state in ("offered", "assigned", "at_pickup", "picked_up"))
    return (
        f"{market.time.ToDatetime():%H:%M:%S}  placed {market.jobs_placed:,}, waiting {jobs.get('queued', 0):,},"
        f" in progress {in_progress:,}, completed {jobs.get('completed', 0):,}"
    )


def money(amount: types_pb.Money) -> str:
    """Return an amount with its currency sign; a dash before any money was paid."""
    return money_text(amount.minor_units, amount.currency_code) if amount.currency_code else "–"


def _states(
    title: str, states: Iterable[pb.StateCount], styles: dict[str, str], labels: Mapping[str, str] | None = None
) -> Group:
    count_of = counts(states)
    most = max([count_of.get(state, 0) for state in styles] + [1])
    labels = labels or {}
    table = Table.grid(padding=(0, 1))
    table.add_column(width=COLUMN_WIDTH - BAR_WIDTH - 9, no_wrap=True)
    table.add_column(width=7, justify="right")
    table.add_column(width=BAR_WIDTH)
    for state, style in styles.items():
        count = count_of.get(state, 0)
        bar = "█" * round(BAR_WIDTH * count / most)
        table.add_row(labels.get(state, state.replace("_", " ")), f"{count:,}", Text(bar, style=style))
    return Group(Text(title, style="bold"), table)


def _totals(market: pb.MarketView) -> Table:
    """Return waits, the last matching round and money, one line each."""
    table = Table.grid(padding=(0, 2))
    last = market.last_round
    rows = {
        "All jobs: request to accept": _wait(market.wait_for_accept),
        "All jobs: request to pickup": _wait(market.wait_for_pickup),
        "Last round": f"{plural(last.jobs, 'job')}, {plural(last.couriers, 'free courier')},"
        f" {plural(last.offers, 'offer')}",
        "Money": f"clients paid {money(market.fares)}, couriers earned {money(market.pay)}",
    }
    for name, text in rows.items():
        table.add_row(name, text)
    return table


def _wait(waits: pb.Distribution) -> str:
    return f"{_span(waits.mean)} on average, 90% within {_span(waits.p90)}" if waits.count else "–"


def _span(duration: Duration) -> str:
    return duration_text(duration.ToMicroseconds())
