"""A replayed day of deliveries follows every rule of the problem, and the validator finds each broken one."""

import re
from collections import Counter
from fractions import Fraction
from pathlib import Path

import polars as pl
import pytest
from typer.testing import CliRunner

from dispatcher import policy
from dispatcher.core.times import timestamp_us
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.log.files import LogFileError, read_log
from dispatcher.market import Market, queries
from gig.v1 import pb
from load_tests.simulation.instances.mdrp import (
    ASSIGNMENTS,
    COURIERS,
    ORDERS,
    MdrpSimulation,
    apply_instance_rules,
    summarise,
    write_solution,
)
from load_tests.simulation.instances.mdrp_check import find_violations, read_solution
from load_tests.traces.errors import TraceError
from load_tests.traces.mdrp import Instance, minute_to_us, read_instance
from services.cli.main import app
from tests.load_tests.recorded_days import FILES, busiest_part
from tests.sizes import Size, full_only
from tests.support.data import require_data
from tests.support.logs import violations as log_violations

# Days with enough couriers, which are replayed in part. The system tests replay two days with too few as a whole.
DAYS = ["0o100t100s1p100", "0o50t100s1p100", "0r50t75s2p125", "1o100t100s2p100", "2o50t100s2p100", "5r50t75s1p125"]


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    made = tmp_path / "tiny"
    made.mkdir()
    for name, text in FILES.items():
        (made / name).write_text(text, "utf-8")
    return made


def play(folder: Path):
    instance = read_instance(folder)
    return instance, MdrpSimulation(instance, apply_instance_rules(policy.load("mdrp"), instance.parameters)).run()


def test_a_small_day_has_the_expected_times(folder: Path, tmp_path: Path) -> None:
    instance, day = play(folder)
    write_solution(day, tmp_path / "out")
    assert find_violations(instance, read_solution(tmp_path / "out")) == []
    first = next(delivery for delivery in day.deliveries if delivery.orders[0].name == "o1")
    # One minute to the restaurant, ready at minute 20, two minutes of service, five of driving, two at the door.
    assert (first.courier, first.pickup, first.departures, first.dropoffs) == ("c1", 20, (22,), (29,))
    summary = summarise(day)
    assert (summary["orders"], summary["delivered"]) == (4, 3)  # o4 is ready after the last shift has ended
    # c1 earns 2 x 10 against 2 h x 15, c2 10 against 15: both are topped up.
    assert summary["courier_pay"] == 30 + 15
    assert summary["share_on_guarantee"] == 1.0
    assert log_violations(day.events) == []


@pytest.mark.sampled
@pytest.mark.parametrize("ready", [(20, 23), (23, 20), (20, 20, 22), (11, 11)])
def test_offer_and_plan_of_a_bundle_have_the_times_that_the_courier_drives(folder: Path, ready) -> None:
    heading = FILES["orders.txt"].splitlines()[0]
    rows = [f"o{number}\t0\t{3200 + 320 * number}\t10\tr1\t{minute}" for number, minute in enumerate(ready)]
    (folder / "orders.txt").write_text("\n".join([heading, *rows, ""]), "utf-8")
    (folder / "couriers.txt").write_text("courier\tx\ty\ton_time\toff_time\nc1\t0\t320\t0\t120\n", "utf-8")
    _, day = play(folder)
    (delivery,) = day.deliveries
    driven = [minute_to_us(minute) for minute in (*[delivery.pickup] * len(ready), *delivery.dropoffs)]
    (offer,) = (event.offer_made.offer for event in day.events if event.HasField("offer_made"))
    assert [timestamp_us(stop.expected_time) for stop in offer.plan] == driven
    # The drop-offs lie in a row, so each earlier one delays an order only by its four minutes of service.
    detour_s = 240 * sum(range(len(ready)))
    assert {term.name: term.cost for term in offer.reason.terms}["detour"] == round(
        1000 * day.policy.matching.weights.detour * detour_s
    )
    accepted = next(place for place, event in enumerate(day.events) if event.HasField("offer_answered"))
    market = Market.replay(day.events[: accepted + 1])
    assert [timestamp_us(stop.expected_time) for stop in queries.courier(market, "c1").plan] == driven


def test_a_solution_with_fractions_of_minutes_is_written_exactly_enough_to_pass(folder: Path, tmp_path: Path) -> None:
    (folder / "orders.txt").write_text(FILES["orders.txt"].replace("r1\t40", "r1\t100.33333"), "utf-8")
    instance, day = play(folder)
    write_solution(day, tmp_path / "out")
    assert find_violations(instance, read_solution(tmp_path / "out")) == []


def test_the_same_day_gives_the_same_log(folder: Path) -> None:
    assert summarise(play(folder)[1])["log_sha256"] == summarise(play(folder)[1])["log_sha256"]


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("file", "pattern", "instead", "message"),
    [
        (ASSIGNMENTS, r"^(\S+) 20 c1", r"\1 19 c1", "before o1 is ready"),
        (ASSIGNMENTS, r"^(\S+) (\S+) c1 o3", r"1 \2 c1 o3", "before o3 was placed"),
        (ASSIGNMENTS, r"c1 o1", "c1 o9", "order o9 is not in the instance"),
        (ASSIGNMENTS, r"c1 o1", "c1 o1 o9", "the route has an order that is not in the instance"),
        (ORDERS, r"^(o1 .*) 29 c1", r"\1 28 c1", "dropped off before arrival and service"),
        (ORDERS, r"^o1 .*\n", "", "assigned, but not delivered"),
        (COURIERS, r"^c1 22 r1 o1", "c1 21 r1 o1", "departs to o1 at 21"),
        (COURIERS, r"^c1 22 r1 o1\n", "", "the moves do not match the assignments"),
        (COURIERS, r"^(c1 \S+) o1 r1", r"\1 0 r1", "departs from 0, but is at o1"),
    ],
)
def test_the_validator_finds_each_broken_rule(folder, tmp_path, file, pattern, instead, message) -> None:
    instance, day = play(folder)
    write_solution(day, tmp_path / "out")
    path = tmp_path / "out" / file
    honest = path.read_text("utf-8")
    cheated = re.sub(pattern, instead, honest, flags=re.MULTILINE)
    assert cheated != honest
    path.write_text(cheated, "utf-8")
    assert any(message in sentence for sentence in find_violations(instance, read_solution(tmp_path / "out")))


@pytest.mark.parametrize(
    ("file", "change", "message"),
    [
        ("orders.txt", ("1600\t10", "north\t10"), "orders.txt, line 2: column 'y' must be a number, not 'north'"),
        ("orders.txt", ("\tr2\t", "\tr9\t"), "restaurant 'r9' is not in restaurants.txt"),
        ("orders.txt", ("o2\t", "o1\t"), "'o1' appears twice"),
        ("couriers.txt", ("0\t60", "70\t60"), "off_time is before on_time"),
        ("instance_parameters.txt", ("\n320", "\n0"), "'meters_per_minute' must be from 1 to 100,000, not 0"),
        ("instance_parameters.txt", ("320\t4", "320\t-4"), "'pickup service minutes' must be from 0 to 1,440"),
        ("instance_parameters.txt", ("\t10\t", "\t-1\t"), "'pay per order' must be from 0 to"),
        ("orders.txt", ("1600\t10", "1600\t-1e9"), "line 2: column 'placement_time' must be from -1,440 to 8,640"),
        ("orders.txt", ("r1\t20", "r1\t1514764800"), "line 2: column 'ready_time' must be from"),
        ("couriers.txt", ("0\t60", "-1e9\t60"), "line 3: column 'on_time' must be from"),
        ("restaurants.txt", ("r2\t", "r1\t"), "restaurants.txt, line 3: restaurant 'r1' appears twice"),
        ("orders.txt", ("o2\t", "o 2\t"), "order 'o 2' must not contain spaces"),
        ("orders.txt", ("o2\t", "r1\t"), "order 'r1' has the same name as a restaurant"),
        ("restaurants.txt", ("restaurant\tx", "name\tx"), "column 'restaurant' is missing"),
    ],
)
def test_an_invalid_instance_is_refused_with_file_line_and_reason(folder, file, change, message) -> None:
    path = folder / file
    path.write_text(path.read_text("utf-8").replace(*change), "utf-8")
    with pytest.raises(TraceError, match=re.escape(message)):
        read_instance(folder)


def test_an_order_that_the_market_refuses_is_named(folder: Path) -> None:
    (folder / "orders.txt").write_text(FILES["orders.txt"].replace("o3\t640", "o3\t1e7"), "utf-8")
    with pytest.raises(TraceError, match=r"tiny/orders\.txt: the market rejected order 'o3': .* too far away"):
        play(folder)


@pytest.mark.parametrize("preset", ["delivery", "shared", "plain"])
def test_a_preset_for_live_service_follows_the_rules_of_the_instance(folder: Path, preset: str) -> None:
    instance = read_instance(folder)
    day = MdrpSimulation(instance, apply_instance_rules(policy.load(preset), instance.parameters)).run()
    write_solution(day, folder / "solution")
    assert day.deliveries
    assert find_violations(instance, read_solution(folder / "solution")) == []


@pytest.mark.parametrize("name", [DAYS[0], *full_only(*DAYS[1:])])
def test_every_recorded_day_is_solved_feasibly(name: str, tmp_path: Path, size: Size) -> None:
    solved_feasibly(busiest_part(require_data(f"mdrp/{name}"), tmp_path / name, size(15, 60)), tmp_path)


@pytest.mark.full
def test_the_replay_command_uses_one_simulator_whatever_its_options(folder: Path, tmp_path: Path) -> None:
    for name, options in {"default": [], "explicit": ["--behaviour", "fixed", "--seeds", "1"]}.items():
        done = CliRunner().invoke(app(), ["replay", str(folder), "--out", str(tmp_path / name), *options])
        assert done.exit_code == 0, done.output

    default, explicit = (pl.read_parquet(tmp_path / name / "jobs.parquet") for name in ("default", "explicit"))
    assert default.equals(explicit)


def solved_feasibly(folder: Path, out: Path) -> dict:
    """Replay a day under the benchmark's rules, check its solution, log and pay, and return its summary."""
    instance, day = play(folder)
    write_solution(day, out)
    assert find_violations(instance, read_solution(out)) == []

    summary = summarise(day)
    assert summary["delivered"] == summary["orders"]
    events = list(day.events)
    assert len(events) == summary["log_events"]
    assert log_violations(events) == []
    ledger, faults = check_ledger(events)
    assert faults == []
    assert sum(ledger.accounts.values()) == 0
    assert ledger.workers == expected_pay(instance, events)
    return summary


def expected_pay(instance: Instance, events: list[pb.Event]) -> dict[str, int]:
    """Return each courier's pay by definition: the larger of the pay for all orders and the guarantee for the shift."""
    delivered = Counter(event.job_completed.courier_id for event in events if event.HasField("job_completed"))
    parameters = instance.parameters
    found = {}
    for shift in instance.shifts:
        guaranteed = round(parameters.guaranteed_pay_per_hour * 100) * Fraction(
            round((shift.off - shift.on) * 60), 3600
        )
        paid = round(parameters.pay_per_order * 100) * delivered[shift.name]
        amount = max(paid, (guaranteed + Fraction(1, 2)).__floor__())
        if amount:
            found[shift.name] = amount
    return found


def test_a_damaged_log_file_is_refused_with_the_position(folder: Path, tmp_path: Path) -> None:
    from dispatcher.log.files import write_log

    path = tmp_path / "day.log"
    count = write_log(path, play(folder)[1].events)
    assert len(list(read_log(path))) == count
    path.write_bytes(path.read_bytes()[:-3])
    with pytest.raises(LogFileError, match=f"after event {count - 1}"):
        list(read_log(path))
