"""`gig bench instances` compares a day with other solvers over equally many orders, and with the optimum."""

import json
from pathlib import Path

import numpy as np
import pytest
from typer.testing import CliRunner

from dispatcher import policy
from load_tests.benchmarks import instances
from load_tests.benchmarks.command import bench
from load_tests.simulation.instances.mdrp import apply_instance_rules
from load_tests.simulation.instances.mdrp_comparison import OPTIMA, Minutes, average_fastest, compute_gap_closed_pct
from load_tests.traces.mdrp import read_instance
from services.cli.failures import FAILED
from tests.load_tests.recorded_days import FILES

NAME = "0o50t100s1p100"
TIMES = [Minutes(50, 20), Minutes(20, 4), Minutes(30, 2), Minutes(30, 0)]
HEADER = "alg,inst,undeliv_pct,ctd_mean,rtp_mean,cost_per_order\n"


def write_day(folder: Path, *emptied: str) -> Path:
    folder.mkdir()
    for name, text in FILES.items():
        (folder / name).write_text(text.splitlines()[0] if name in emptied else text, "utf-8")
    return folder


def run(path: Path):
    return CliRunner().invoke(bench, ["instances", str(path), "--policy", "mdrp-batch", "--json"])


def test_the_slowest_orders_are_left_out_and_ties_do_not_favour_a_short_wait() -> None:
    assert average_fastest(TIMES, 2) == {"orders": 2, "click_to_door_min": 25, "ready_to_pickup_min": 3}


def test_all_orders_count_if_the_other_solver_delivered_more() -> None:
    assert average_fastest(TIMES, 9) == {"orders": 4, "click_to_door_min": 32.5, "ready_to_pickup_min": 6.5}


def test_a_day_without_deliveries_has_no_means() -> None:
    means = average_fastest([], 3)
    assert means == {"orders": 0, "click_to_door_min": None, "ready_to_pickup_min": None}
    assert set(compute_gap_closed_pct(OPTIMA[NAME], means).values()) == {None}


def test_the_published_table_has_the_means_that_the_paper_prints() -> None:
    means = np.mean([(*day.reyes, *day.optimum) for day in OPTIMA.values()], axis=0)
    assert means[[0, 2]] == pytest.approx([31.879, 30.674], abs=0.002)
    assert means[[1, 3]] == pytest.approx([1.40, 0.66], abs=0.006)


def test_the_distance_runs_from_reyes_to_the_optimum() -> None:
    published = OPTIMA[NAME]
    assert set(compute_gap_closed_pct(published, published.reyes._asdict()).values()) == {0}
    assert set(compute_gap_closed_pct(published, published.optimum._asdict()).values()) == {100}


def test_the_command_compares_only_where_results_are_published(tmp_path: Path) -> None:
    for day in (NAME, "unknown"):
        write_day(tmp_path / day)
    (tmp_path / "peers.csv").write_text(f"{HEADER}FM,{NAME},50.0,20,1,15\n", "utf-8")
    done = run(tmp_path)
    known, unknown = (row["policies"]["mdrp-batch"] for row in json.loads(done.stdout)["instances"])
    assert known["over_as_many_as"]["FM"]["orders"] == 2
    assert known["over_as_many_as"]["FM"]["click_to_door_min"] < known["click_to_door_min"]
    assert known["distance_closed_pct"] == compute_gap_closed_pct(OPTIMA[NAME], known)
    assert unknown["over_as_many_as"] == {}
    assert "distance_closed_pct" not in unknown


def test_one_day_is_compared_with_the_results_next_to_it_even_if_nothing_is_delivered(tmp_path: Path) -> None:
    (tmp_path / "peers.csv").write_text(f"{HEADER}FM,{NAME},50.0,20,1,15\n", "utf-8")
    means = json.loads(run(write_day(tmp_path / NAME, "couriers.txt")).stdout)["means"]
    assert (means["mdrp-batch"]["undelivered_pct"], means["mdrp-batch"]["click_to_door_min"]) == (100, None)
    assert means["FM"]["click_to_door_min"] == 20


def test_a_day_counts_as_worse_only_beyond_one_percent_and_the_table_says_so(tmp_path: Path) -> None:
    day = write_day(tmp_path / NAME)
    ours = json.loads(run(day).stdout)["means"]["mdrp-batch"]
    undelivered, door, pickup, pay, *_ = ours.values()
    rows = [
        f"{name},{NAME},{undelivered},{door},{pickup},{pay / by}\n" for name, by in (("near", 1.009), ("far", 1.02))
    ]
    (tmp_path / "peers.csv").write_text(HEADER + "".join(rows), "utf-8")
    result = json.loads(run(day).stdout)
    assert result["instances"][0]["policies"]["mdrp-batch"]["worse_than"] == {"near": [], "far": ["pay_per_order"]}
    assert result["days_worse_than"] == {"mdrp-batch": {"far": 1, "near": 0}}
    printed = " ".join(CliRunner().invoke(bench, ["instances", str(day), "--policy", "mdrp-batch"]).stdout.split())
    assert f"mean mdrp-batch {undelivered:.2f} {door:.2f} {pickup:.2f} {pay:.2f}" in printed
    assert "worse than far on 1 day." in printed


def test_a_sample_depends_only_on_the_seed_and_includes_every_smaller_one(tmp_path: Path) -> None:
    for name in "abcdef":
        write_day(tmp_path / name, "couriers.txt")

    def days(*options: str) -> set[str]:
        done = CliRunner().invoke(bench, ["instances", str(tmp_path), "--json", *options])
        return {row["instance"] for row in json.loads(done.stdout)["instances"]}

    two = days("--sample", "2")
    assert len(two) == 2
    assert two < days("--sample", "3", "--processes", "2")
    assert two != days("--sample", "2", "--seed", "2")


def test_a_day_without_orders_is_refused(tmp_path: Path) -> None:
    assert "orders.txt has no orders" in run(write_day(tmp_path / NAME, "orders.txt")).stderr


@pytest.mark.parametrize("column", ["undeliv_pct", "ctd_mean", "rtp_mean", "cost_per_order"])
@pytest.mark.parametrize("value", ["", "nan", "inf", "n/a"])
def test_a_wrong_published_result_is_named(tmp_path: Path, column: str, value: str) -> None:
    write_day(tmp_path / NAME)
    row = ",".join(value if name == column else "1" for name in HEADER.strip().split(","))
    (tmp_path / "peers.csv").write_text(HEADER + row, "utf-8")
    assert f"peers.csv, line 2: column '{column}'" in run(tmp_path).stderr


def test_the_table_shows_the_name_of_a_day_as_it_is(tmp_path: Path) -> None:
    done = CliRunner().invoke(bench, ["instances", str(write_day(tmp_path / "[red]")), "--policy", "mdrp-batch"])
    assert "[red]" in done.stdout.split()


def test_a_solution_that_breaks_a_rule_ends_the_command_with_that_rule(tmp_path: Path, monkeypatch) -> None:
    day = write_day(tmp_path / NAME, "orders.txt", "couriers.txt", "restaurants.txt")
    for name, lines in {
        "restaurants.txt": "r1\t0\t0\nr2\t10\t0",
        "couriers.txt": "c1\t0\t0\t0\t120",
        "orders.txt": "o1\t0\t3200\t10\tr1\t20\no2\t0\t3200\t10\tr2\t20",
    }.items():
        (day / name).write_text(f"{(day / name).read_text('utf-8')}\n{lines}\n", "utf-8")
    assert run(day).exit_code == 0
    across_restaurants = apply_instance_rules(policy.load("mdrp"), read_instance(day).parameters)
    across_restaurants.matching.sharing.one_pickup = False
    across_restaurants.matching.commitment.wait_while_safe = False
    monkeypatch.setattr(instances, "apply_instance_rules", lambda *_: across_restaurants)
    done = run(day)
    assert done.exit_code == FAILED
    assert "orders from different restaurants" in done.stderr
    assert not json.loads(done.stdout)["instances"][0]["policies"]["mdrp-batch"]["feasible"]


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        ("FM,day,500,1,1,1", "line 2: column 'undeliv_pct' must be from 0 to 100"),
        ("FM,day,0,-1,1,1", "line 2: column 'ctd_mean' must be from 0"),
        ("FM,day,0,1,1,1\nFM,day,0,2,2,2", "line 3: alg 'FM' appears twice"),
        ("mdrp-batch,day,0,1,1,1", "line 2: alg 'mdrp-batch' is also the name of a policy"),
    ],
)
def test_impossible_or_ambiguous_published_results_are_refused(tmp_path: Path, lines: str, message: str) -> None:
    write_day(tmp_path / "day")
    (tmp_path / "peers.csv").write_text(HEADER + lines, "utf-8")
    assert message in run(tmp_path).stderr


def test_a_wrong_policy_or_a_wrong_later_day_is_refused_before_the_first_day(tmp_path: Path) -> None:
    write_day(tmp_path / "a")
    misspelt = CliRunner().invoke(bench, ["instances", str(tmp_path), "--policy", "mdrp", "--policy", "mrdp"])
    assert misspelt.stderr.startswith("gig: cannot read policy 'mrdp'")
    write_day(tmp_path / "b", "orders.txt")
    assert run(tmp_path).stderr.startswith("gig: ")
