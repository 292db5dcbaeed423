"""Floors, measures and statements agree on the time online, whenever phones fall silent and servers stop."""

from datetime import date, timedelta
from itertools import pairwise

import polars as pl
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.times import MINUTE_US, timestamp
from dispatcher.log.files import write_log
from dispatcher.log.projections import Rows
from dispatcher.market import Market, queries
from dispatcher.market.state.couriers import WAITING
from dispatcher.measures import Measures, Reading
from gig.v1 import pb
from office.reports.evidence import Collector
from office.reports.request import ReportKind, Request
from services.worker.host.applied_event import capture_event
from services.worker.methods.statements import TimeOnShift, divide_time
from tests.services.analysis.tables.conftest import written
from tests.sizes import costly
from tests.support.kit import HERE, north
from tests.support.measures.ledger import read_metric
from tests.support.money.day import Day, Step
from tests.support.money.tables import read_results

CENTS_PER_MINUTE = 100
FLOOR = 'floors = [{ counts = "COUNTED_WORK_ONLINE", settled = "SETTLED_BY_SHIFT", rates = [{ per_hour = 6000 }] }]'
RULES = f'{FLOOR}\ncouriers = {{ position_limit = "600s", silence_limit = "86400s" }}'
LIMIT_MINUTES = 10
# What happens next, and for how many minutes. While the phone is "silent", the server may stop or crash.
OUTAGE = st.tuples(st.sampled_from(["stops", "crashes"]), st.integers(1, 25))
PARTS = st.one_of(
    st.tuples(st.sampled_from(["waits", "rides"]), st.integers(4, 15)),
    OUTAGE,
    st.tuples(st.just("silent"), st.lists(st.tuples(st.just("waits"), st.integers(1, 25)) | OUTAGE, max_size=3)),
)


def plan(parts: list) -> tuple[list[Step], list[str]]:
    """Return a shift's steps, and what each of its minutes is: "online", "out of contact" or "down"."""
    steps = [Step(0, "bo", HERE, "goes online")]
    minutes = []

    def add(who: str, text: str, place=None) -> None:
        steps.append(Step(len(minutes), who, place, text))

    def pass_time(kind: str, length: int, silent_minutes: int | None = None) -> int:
        """Return for how long the server will have heard nothing. A restart forgives a silence that is not logged."""
        if kind == "waits":
            for minute in range(length):
                is_out = silent_minutes is not None and silent_minutes + minute >= LIMIT_MINUTES
                minutes.append("out of contact" if is_out else "online")
            return (silent_minutes or 0) + length

        add("server", kind)
        minutes.extend(["down"] * length)
        add("server", "starts")
        return silent_minutes if (silent_minutes or 0) > LIMIT_MINUTES else 0

    km = 0
    for kind, length in parts:
        if kind == "rides":
            job_id = "ABCDEFGH"[km]
            add("bo", f"takes ride {job_id} from km {km} to km {km + 1}")
            add("bo", f"picks up {job_id}")
            km += 1
            pass_time("waits", length)
            add("bo", f"drops off {job_id}", north(km * 1000))
        elif kind == "silent":
            add("bo", "locks the phone")
            silent_minutes = 0
            for part in length:
                silent_minutes = pass_time(*part, silent_minutes)
            add("bo", "unlocks the phone")
            pass_time("waits", 1)
        else:
            pass_time(kind, length)
    add("bo", "goes offline")
    return steps, minutes


def read_statement_time(log: list[pb.Event]) -> TimeOnShift:
    market = Market()
    rows = Rows()
    for event in log:
        market.apply([event])
        applied = capture_event(market, event)
        rows.add(event, applied.kind, applied.jobs, applied.phases, applied.uncounted)

    periods = {}
    for (*_, start_us, _, phase), (*_, end_us, _, _) in pairwise(rows.phases):
        periods.setdefault(phase - 1, []).append((start_us, end_us))
    gaps = [pb.ContactGap(start_time=timestamp(a), end_time=timestamp(b)) for *_, a, b, gap in rows.uncounted if gap]
    return divide_time(periods, gaps, [(start, end) for *_, start, end, gap in rows.uncounted if not gap])


@costly()
@given(parts=st.lists(PARTS, min_size=1, max_size=6))
def test_every_minute_counts_once_and_only_if_the_courier_could_get_work(parts) -> None:
    steps, minutes = plan(parts)
    day = Day(RULES, steps)
    online, out_of_contact, down = map(minutes.count, ("online", "out of contact", "down"))

    bo = read_results(day, ("online", "out of contact"))["bo"]
    assert bo.get("pay", 0) + bo.get("top-up", 0) == online * CENTS_PER_MINUTE
    assert (bo.get("online", 0), bo.get("out of contact", 0)) == (online, out_of_contact)
    assert not queries.reviews(day.market)
    day.check()

    time = read_statement_time(day.log)
    spent = sum(time.phases.values(), timedelta()), time.out_of_contact, time.idle_downtime
    assert [round(part / timedelta(minutes=1), 3) for part in spent] == [online, out_of_contact, down]
    assert time.phases[WAITING] >= timedelta()


def test_the_tables_leave_the_uncounted_time_out_of_waiting(tmp_path) -> None:
    day = Day(RULES, plan([("waits", 5), ("stops", 20), ("rides", 5), ("silent", [("waits", 25), ("crashes", 7)])])[0])
    write_log(tmp_path / "events.log.gz", day.log)
    tables = written(tmp_path / "tables", str(tmp_path / "events.log.gz"))

    shifts, phases = (pl.read_parquet(tables / f"{name}.parquet") for name in ("shifts", "phases"))
    assert shifts["waiting_for_jobs_s"].round(3).to_list() == [(5 + 10 + 1) * 60]
    assert phases["phase"].to_list().count("waiting_for_jobs") == 3


def test_no_exported_time_falls_when_a_gap_is_logged_late() -> None:
    day = Day(RULES, plan([("silent", [("waits", 25)]), ("waits", 5)])[0])
    measures = Measures()
    scrapes = []
    for event in day.log:
        if event.WhichOneof("body").startswith("idle_time"):
            event.time.seconds += 4  # the scheduler checks every 5 s
        for act in (lambda: measures.advance_to(event.time.ToMicroseconds()), lambda: measures.apply(event)):  # noqa: B023
            act()
            reading = Reading(measures)
            names = "gig_courier_time_seconds", "gig_unpaid_time_seconds", "gig_out_of_contact_seconds"
            scrapes.append([sum(read_metric(reading, name).values()) for name in names])

    for series in zip(*scrapes, strict=True):
        assert list(series) == sorted(series)
    assert measures.records.couriers["bo"].time.out_of_contact_us == 15 * MINUTE_US


def test_a_gap_outside_the_service_area_is_not_held_as_well() -> None:
    rows = [
        ("0:00", "bo", "0", "goes online"),
        ("0:00", "bo", "", "takes ride A from km 0 to km 1"),
        ("0:00", "bo", "", "picks up A"),
        ("0:05", "bo", "1", "drops off A"),
        ("0:19", "bo", "", "sets off"),
        ("0:20", "bo", "900", "closes the page"),
        ("1:20", "bo", "", "goes offline"),
    ]
    bo = read_results(Day(RULES, [Step.parse(*row) for row in rows]))["bo"]

    # 30 min count. The last 11 of them, from the minute of the jump, are far from any job.
    assert bo == {"pay": 300, "top-up": 1600, "held": 1100}


def test_the_rest_of_a_forgotten_shift_is_a_claim_that_the_desk_can_confirm() -> None:
    rows = [("0:00", "bo", "0", "goes online"), ("1:00", "server", "", "stops"), ("48:00", "server", "", "starts")]
    day = Day("employment.hourly_wage = 1500", [Step.parse(*row) for row in (*rows, ("48:01", "bo", "", "waits"))])

    shift = queries.courier(day.market, "bo").timekeeping.last_shift
    assert (shift.worked.seconds, shift.gross_minor_units, shift.needs_check) == (1800, 750, True)
    assert shift.claim.is_forgotten
    assert shift.claim.end_time.seconds - shift.claim.start_time.seconds == 86_400


def test_a_report_leaves_out_an_outage_that_spans_the_end_of_its_period() -> None:
    rows = [("23:00", "bo", "0", "goes online"), ("23:30", "server", "", "stops"), ("24:40", "server", "", "starts")]
    day = Day(RULES, [Step.parse(*row) for row in (*rows, ("25:00", "bo", "", "goes offline"))])

    minutes = []
    for only in (date(2023, 11, 15), date(2023, 11, 16)):
        reader = Collector(Request(kind=ReportKind.AUTHORITY, since=only, until=only))
        for event in day.log:
            reader.apply(event)
        minutes += [round(person.total("online_us") / MINUTE_US) for person in reader.finish().people]
    assert minutes == [30, 20]
