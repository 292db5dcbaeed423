"""The study of pay floors on engaged time and on online time, with a fleet that responds to pay."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import numpy as np

from geo.units import Floats
from load_tests.research.studies.replays import BEHAVIOUR, MINUTE_S, Period, PeriodTotals, evening, replay, trace_of
from load_tests.research.studies.study import Chart, ResultTable, Row, Series, Study, Summary, estimate, values_of

REQUESTS_PER_HOUR = 300
FLEETS = (40, 55, 70, 85, 100, 125, 160, 200)
CHANGES = {"matching.batch_window": "30s"}
# Dollars for an hour online, before costs, at which couriers are just willing to work. The first is the main case.
RESERVATION_WAGES = (22, 18, 26)


@dataclass(frozen=True, slots=True)
class Floor:
    """A pay floor in dollars an hour. ``column``: the name of its total pay in the rows."""

    label: str
    column: str
    engaged: int = 0
    online: int = 0

    def pay(self, work: PeriodTotals) -> Floats:
        """Return the pay of each courier in dollars, with the top-up to this floor."""
        return np.maximum(work.dollars, np.maximum(self.engaged * work.engaged_hours, self.online * work.online_hours))


# Both floors guarantee the same to a courier who is engaged for 60 % of the time.
FLOORS = (
    Floor("no floor", "pay"),
    Floor("$50 an engaged hour", "pay_engaged_floor", engaged=50),
    Floor("$30 an online hour", "pay_online_floor", online=30),
)


def replays(seed: int, minutes: int) -> Iterator[Row]:
    """Replay the same evening with each fleet. A floor changes no decision, so one replay serves all floors."""
    period = Period.of(minutes)
    rides, homes = evening(seed, REQUESTS_PER_HOUR, period.replayed_minutes, max(FLEETS))
    for fleet in FLEETS:
        record = replay(trace_of(rides, homes[:fleet]), CHANGES, BEHAVIOUR, seed)
        work = period.work(record)
        yield {
            "seed": seed,
            "fleet": fleet,
            **period.service(record),
            "online_hours": work.online_hours.sum(),
            "engaged_hours": work.engaged_hours.sum(),
            "fares": work.fares.sum(),
            **{floor.column: floor.pay(work).sum() for floor in FLOORS},
        }


def fleet_size(fleets: Floats, hourly: Floats, margin: Floats, wage: float) -> float:
    """Return the equilibrium fleet size, from results at several sizes; NaN if it lies outside these sizes.

    Couriers join until hourly earnings fall to ``wage``. If earnings never do, the platform limits the fleet to the
    size with the highest margin.
    """
    below = np.flatnonzero(hourly < wage)
    if not below.size:
        best = int(margin.argmax())
        return float(fleets[best]) if 0 < best < fleets.size - 1 else np.nan
    first = int(below[0])
    return float(np.interp(wage, hourly[[first, first - 1]], fleets[[first, first - 1]])) if first else np.nan


def _curves(rows: Sequence[Row], floor: Floor, **settings: float) -> dict[str, Floats]:
    """Return the results under a floor, for each row with these settings."""
    online, engaged, pay, fares = (
        values_of(rows, name, **settings) for name in ("online_hours", "engaged_hours", floor.column, "fares")
    )
    return {
        **{name: values_of(rows, name, **settings) for name in ("fleet", "served_percent", "wait_s")},
        "hourly": pay / online,
        "waiting_hours": online - engaged,
        "waiting_minutes": MINUTE_S * (1 - engaged / online),
        "margin": fares - pay,
    }


# The heading and the decimals of each result.
COLUMNS = {
    "fleet": ("couriers", 0),
    "hourly": ("earnings ($/h online)", 2),
    "waiting_hours": ("waiting for jobs (h, all couriers)", 0),
    "waiting_minutes": ("waiting (min/h online)", 1),
    "served_percent": ("served (%)", 1),
    "wait_s": ("client's wait (s)", 0),
    "margin": ("fares less pay ($)", 0),
}


def _with_entry(rows: Sequence[Row], floor: Floor, wage: float) -> list[str]:
    """Return the cells of a table: the results at the fleet size that each seed gives."""
    results = []
    for seed in sorted({row["seed"] for row in rows}):
        curves = _curves(rows, floor, seed=seed)
        size = fleet_size(curves["fleet"], curves["hourly"], curves["margin"], wage)
        results.append({name: np.interp(size, curves["fleet"], values) for name, values in curves.items()})
    return [estimate(np.array([each[name] for each in results]), digits) for name, (_, digits) in COLUMNS.items()]


def summarise(rows: Sequence[Row]) -> Summary:
    """Return the results of each floor for each reservation wage, and the curves that they come from."""

    def chart(name: str, label: str) -> Chart:
        series = [
            Series(floor.label, FLEETS, [_curves(rows, floor, fleet=fleet)[name] for fleet in FLEETS])
            for floor in FLOORS
        ]
        return Chart("couriers online", label, series)

    headings = ["floor", *(heading for heading, _ in COLUMNS.values())]
    tables = [
        ResultTable(
            f"Reservation wage ${wage} an hour",
            headings,
            [[floor.label, *_with_entry(rows, floor, wage)] for floor in FLOORS],
        )
        for wage in RESERVATION_WAGES
    ]
    return Summary(tables, [chart("hourly", "Earnings ($ an hour online)"), chart("margin", "Fares less pay ($)")])


STUDY = Study("What does a pay floor on engaged time or on online time do to waiting?", replays, summarise)
