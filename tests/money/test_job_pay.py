"""Pay for jobs does not depend on the order of shared work, and an outage costs an honest courier nothing."""

from itertools import permutations

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from dispatcher.market import queries
from tests.floor_accuracy import compute_owed, drive
from tests.sizes import costly
from tests.support.kit import HERE, north
from tests.support.money.day import Day, Step
from tests.support.money.tables import read_results

# 60 cents a minute and 50 cents a km.
FLOOR = """[[floors]]
counts = "COUNTED_WORK_ENGAGED"
settled = "SETTLED_BY_JOB"
rates = [{ per_hour = 3600, per_km_thousandths = 50000 }]
"""
DAILY_FLOOR = 'pay_period.length = "86400s"\n' + FLOOR.replace("BY_JOB", "BY_PAY_PERIOD")


def end_day(minute: int) -> list[Step]:
    """Return the steps that end the shift and skip to the end of the pay period."""
    rows = [(0, "bo", "goes offline"), (1, "server", "stops"), (1440, "server", "starts"), (1441, "bo", "waits")]
    return [Step(minute + after, who, None, text) for after, who, text in rows]


def sum_pay(day: Day) -> int:
    day.check()
    bo = read_results(day)["bo"]
    return bo.get("pay", 0) + bo.get("top-up", 0)


@costly()
@given(legs_minutes=st.lists(st.integers(2, 15), min_size=2, max_size=3))
def test_a_bundle_pays_the_same_whichever_order_is_the_oldest(legs_minutes) -> None:
    jobs = dict(zip("ABC", range(1, len(legs_minutes) + 1), strict=False))
    totals = set()
    for order in permutations(jobs):
        steps = [Step(0, "bo", HERE, "goes online")]
        steps += [Step(0, "bo", None, f"takes parcel {job} from km 0 to km {jobs[job]}") for job in order]
        steps += [Step(0, "bo", None, f"picks up {job}") for job in order]
        steps += [Step(sum(legs_minutes[:km]), "bo", north(km * 1000), f"drops off {job}") for job, km in jobs.items()]
        totals.add(sum_pay(Day(FLOOR, steps)))

    legs = zip(jobs.values(), legs_minutes, strict=True)
    assert totals == {sum(max(200 + km * 100, minutes * 60 + 50) for km, minutes in legs)}


@costly()
@given(
    how=st.sampled_from(["stops", "crashes"]),
    down=st.integers(1, 30),
    length=st.integers(1, 60),
    keeps_fixes=st.booleans(),
    untimed=st.sampled_from(["", ", without a time"]),
    floor=st.sampled_from([FLOOR, DAILY_FLOOR]),
)
@example(how="stops", down=8, length=12, keeps_fixes=True, untimed=", without a time", floor=FLOOR)
def test_an_outage_opens_no_review_and_lowers_no_pay(how, down, length, keeps_fixes, untimed, floor) -> None:
    end = max(31, down + length)
    steps = [
        Step(0, "bo", HERE, "goes online"),
        Step(0, "bo", None, "waits" if keeps_fixes else "keeps no fixes"),
        Step(0, "bo", None, "takes ride A from km 2 to km 10"),
        Step(4, "bo", north(2000), f"arrives for A{untimed}"),
        Step(14, "bo", None, f"picks up A{untimed}"),
        Step(31, "bo", north(10_000), f"drops off A{untimed}"),
        Step(down, "server", None, how),
        Step(down + length, "server", None, "starts"),
        *end_day(end),
    ]
    day = Day(floor, sorted(steps, key=lambda step: step.minute))

    assert not queries.reviews(day.market)
    assert sum_pay(day) == (end if untimed else 31) * 60 + 10 * 50


@pytest.mark.parametrize("untimed", ["", ", without a time"])
@pytest.mark.parametrize(("down", "up"), [(2, 9), (2, 30), (12, 30)])
def test_a_bundle_whose_fixes_an_outage_lost_is_paid_for_each_metre_once(down, up, untimed) -> None:
    rows = [
        ("0:00", "bo", "0", "goes online"),
        ("0:00", "bo", "", "keeps no fixes"),
        ("0:00", "bo", "", "takes parcel A from km 1 to km 4"),
        ("0:00", "bo", "", "takes parcel B from km 1 to km 0"),
        *(("0:04", "bo", "1", f"picks up {job}{untimed}") for job in "AB"),
        ("0:15", "bo", "4", f"drops off A{untimed}"),
        ("0:25", "bo", "0", f"drops off B{untimed}"),
    ]
    steps = [
        *(Step.parse(*row) for row in rows),
        Step(down, "server", None, "crashes"),
        Step(up, "server", None, "starts"),
    ]
    day = Day(DAILY_FLOOR, sorted([*steps, *end_day(30)], key=lambda step: step.minute))

    assert not queries.reviews(day.market)
    assert sum_pay(day) == (max(25, up) if untimed else 25) * 60 + 8 * 50


@pytest.mark.parametrize("accepted", ["AB", "BA"])
@pytest.mark.parametrize(
    ("taken_back", "expected"),
    # The job that the desk ends first counts the shared time: all 18 min, and its own distance.
    [("AB", {"A": 18 * 60 + 200, "B": 400}), ("BA", {"A": 600, "B": 18 * 60 + 100})],
)
def test_late_reports_for_a_bundle_count_each_minute_once_in_any_order(taken_back, expected, accepted) -> None:
    rows = [
        ("0:00", "bo", "0", "goes online"),
        ("0:00", "bo", "", "takes parcel A from km 0 to km 4"),
        ("0:00", "bo", "", "takes parcel B from km 0 to km 2"),
        ("0:00", "bo", "", "loses the signal"),
        ("0:00", "bo", "", "picks up A"),
        ("0:00", "bo", "", "picks up B"),
        ("0:05", "bo", "2", "drops off B"),
        ("0:18", "bo", "4", "drops off A"),
        *(("0:20", "desk", "", f"takes {job} back") for job in taken_back),
        ("0:25", "bo", "", "regains the signal"),
        *(("0:26", "desk", "", f"accepts the report for {job}") for job in accepted),
    ]
    day = Day(FLOOR, [Step.parse(*row) for row in rows])
    day.check()

    results = read_results(day)
    assert {job: sum(results[job].values()) - results[job]["fare"] for job in "AB"} == expected


def test_the_accuracy_benchmark_pays_a_way_round_a_block_in_full_only_with_gps() -> None:
    corners = [(0, 0), (1000, 0), (1000, 1000), (1000, 2000), (0, 2000)]
    fixes = [[120 * index, *north(*corner)] for index, corner in enumerate(corners)]

    # 4 km at $1.314 a mile, and 8 min at $0.564.
    assert compute_owed(fixes) == pytest.approx(327 + 451, abs=1)
    assert drive(fixes) == (pytest.approx(778, abs=1), 0)
    assert drive(fixes, is_locked=True)[0] < 778 * 0.95
