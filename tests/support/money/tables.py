"""Read money cases from Markdown, and compare their amounts with what a market posts.

A case is a heading with an optional TOML block, which changes the policy in ``day.POLICY``, and two tables:

    | time | who | km | step |
    |---|---|---|---|
    | 0:00 | bo | 0 | goes online |
    | 0:00 | bo | | takes ride A from km 0 to km 4 |

    | | fare | pay | top-up |
    |---|--:|--:|--:|
    | A | 12.00 | 6.00 | |

``day.STEPS`` lists the steps. ``km`` is the distance to the north, or "north/east"; without it, the courier is where
they were. The second table has a row for every job and every courier, and any of the columns in COLUMNS. Amounts
without a column, and empty cells, must be 0, except for times.
"""

import re
from collections import Counter, defaultdict
from dataclasses import dataclass
from decimal import Decimal
from pathlib import Path

from dispatcher.core.events import WITH_POSTINGS, get_posting_subjects
from dispatcher.core.times import MINUTE_US
from dispatcher.market import queries
from gig.v1 import pb
from tests.support.money.day import Day, Step, parse_minutes

# "pay" leaves out top-ups, and "held" is not part of either. "online" and "out of contact" are times, such as 1:30.
AMOUNTS = ("fare", "pay", "top-up", "held")
TIMES = ("online", "out of contact")
COLUMNS = (*AMOUNTS, *TIMES)
_TABLE = re.compile(r"(?:^\|.*\n)+", re.MULTILINE)

Results = dict[str, dict[str, int]]


@dataclass(frozen=True)
class Case:
    """A day's steps, and the cents and minutes that each job and courier must end up with."""

    title: str
    rules: str
    steps: list[Step]
    columns: list[str]
    expected: Results


def read_cases(path: Path) -> list[Case]:
    """Return the case under each heading that has a table of steps."""
    cases = []
    for section in re.split(r"^#+ ", path.read_text("utf-8"), flags=re.MULTILINE):
        tables = [_parse_table(text) for text in _TABLE.findall(section)]
        if not tables or tables[0][0] != ["time", "who", "km", "step"]:
            continue

        (_, *steps), ((_, *columns), *rows) = tables
        assert set(columns) <= set(COLUMNS), columns
        expected = {
            name: _without_zeros(dict(zip(columns, map(_parse_cell, cells), strict=True))) for name, *cells in rows
        }
        rules = "".join(re.findall(r"```toml\n(.*?)```", section, re.DOTALL))
        cases.append(Case(section.partition("\n")[0], rules, [Step.parse(*row) for row in steps], columns, expected))
    return cases


def _parse_table(text: str) -> list[list[str]]:
    header, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in text.splitlines())
    return [header, *rows]


def _parse_cell(text: str) -> int:
    return parse_minutes(text) if ":" in text else int(Decimal(text or 0) * 100)


def _without_zeros(values: dict[str, int]) -> dict[str, int]:
    return {column: value for column, value in values.items() if value}


def read_results(day: Day, columns: tuple[str, ...] = AMOUNTS) -> Results:
    """Return the amounts that the ledger has for each job and courier, and the times that the measures have."""
    totals: dict[str, Counter[str]] = defaultdict(Counter, {name: Counter() for name in (*day.job_ids, *day.phones)})
    for event in day.log:
        if (kind := event.WhichOneof("body")) in WITH_POSTINGS:
            _add_postings(totals, getattr(event, kind))

    for review in queries.reviews(day.market).values():
        for name in filter(None, (review.job_id, review.subject_id)):
            totals[name]["held"] += sum(line.minor_units for line in review.held_pay)

    for courier_id, record in day.read_measures().records.couriers.items():
        totals[courier_id]["online"] = round((record.time.online_us + record.corrected_us) / MINUTE_US)
        totals[courier_id]["out of contact"] = round(record.time.out_of_contact_us / MINUTE_US)

    shown = {*AMOUNTS, *columns}
    return {name: _without_zeros({column: values[column] for column in shown}) for name, values in totals.items()}


def _add_postings(totals: dict[str, Counter[str]], body) -> None:
    job_id, _ = get_posting_subjects(body)
    for leg in body.postings.legs:
        if leg.account == pb.ACCOUNT_CLIENT:
            totals[job_id]["fare"] -= leg.minor_units
        elif leg.account == pb.ACCOUNT_COURIER:
            for name in filter(None, (job_id, leg.holder_id)):
                totals[name]["top-up" if leg.line == pb.PRICE_LINE_KIND_TOP_UP else "pay"] += leg.minor_units
