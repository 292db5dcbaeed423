"""An experiment on a Ray cluster gives the results of one machine, even if a node is killed."""

import json
import os
import secrets
import signal
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest
import ray
from ray.cluster_utils import Cluster
from typer.testing import CliRunner

from dispatcher import policy as policies
from gig import research
from load_tests.experiments import ray_node
from load_tests.experiments.design import Experiment, Variant, plan_runs
from load_tests.experiments.experiment import run_experiment
from load_tests.experiments.ray_cluster import ray_cluster
from load_tests.experiments.ray_workers import RayWorkers
from load_tests.experiments.runs import OUTCOME_FILE, is_done
from load_tests.simulation.behaviour import settings
from load_tests.traces.generated import generate_day
from services.cli.failures import FAILED, USAGE
from services.cli.main import app
from tests.sizes import Size
from tests.support.days import write_day
from tests.support.matchers import FARTHEST

CLI = CliRunner()


@pytest.fixture(scope="module", autouse=True)
def ray_environment() -> Iterator[None]:
    """Let clusters and their clients share a token, so that Ray writes none to the home directory."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("RAY_AUTH_TOKEN", secrets.token_hex(32))
        patch.setenv("RAY_USAGE_STATS_ENABLED", "0")
        yield


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    """A cluster whose head runs no replays."""
    started = Cluster(initialize_head=True, head_node_args={"num_cpus": 0, "include_dashboard": False})
    yield started
    started.shutdown()


@pytest.fixture(scope="module")
def day(tmp_path_factory: pytest.TempPathFactory, size: Size) -> Path:
    folder = tmp_path_factory.mktemp("traces") / "day"
    hours = 4 if size.is_slow else 2
    write_day(generate_day(20 * hours, 16, seed=5, hours=(16, 16 + hours)), folder)
    return folder


@pytest.fixture(scope="module")
def experiment(day: Path) -> Experiment:
    variants = tuple(Variant(name, policies.load(name)) for name in ("plain", "greedy"))
    return Experiment(trace=day, variants=variants, behaviour=settings.load("lively"), seeds=(1, 2))


@pytest.fixture(scope="module")
def on_one_machine(experiment: Experiment, tmp_path_factory: pytest.TempPathFactory) -> str:
    """The hash of the experiment's results without Ray."""
    return run_experiment(experiment, tmp_path_factory.mktemp("processes")).sha256


def gig(*arguments: object) -> dict[str, object]:
    ended = CLI.invoke(app(), [*map(str, arguments), "--json"])
    assert ended.exit_code == 0, ended.output
    return dict(json.loads(ended.stdout))


def test_a_replay_on_two_nodes_has_the_hash_of_one_machine(
    cluster: Cluster, day: Path, on_one_machine: str, tmp_path: Path
) -> None:
    for _ in range(2):
        cluster.add_node(num_cpus=1)
    compared = ("--policy", "plain", "--policy", "greedy", "--seeds", 2, "--behaviour", "lively")
    found = gig("replay", day, *compared, "--ray", cluster.address, "--out", tmp_path)
    assert found["sha256"] == on_one_machine


def test_a_matcher_whose_file_the_nodes_lack_runs_there_as_on_one_machine(
    cluster: Cluster, day: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    cluster.add_node(num_cpus=1)
    (tmp_path / "only_here.py").write_text(FARTHEST, "utf-8")
    monkeypatch.syspath_prepend(tmp_path)
    replay = ("replay", day, "--policy", "plain", "--policy", "plain+matcher=only_here:farthest")
    on_ray = gig(*replay, "--ray", cluster.address, "--out", tmp_path / "ray")
    assert on_ray == gig(*replay, "--processes", 2, "--out", tmp_path / "processes")
    assert on_ray["service"]["plain+farthest"]["wait_mean_s"] > on_ray["service"]["plain"]["wait_mean_s"]


def test_a_program_that_has_connected_to_ray_itself_keeps_its_connection(day: Path) -> None:
    with ray_cluster("local", 1):
        assert research.compare(day, ["plain"], seeds=1, ray="auto").sha256 == research.replay(day).sha256
        assert ray.is_initialized()


def test_a_search_on_ray_tries_the_settings_of_one_machine(day: Path, tmp_path: Path) -> None:
    search = ("sweep", day, "--vary", "matching.batch_window=2s..60s", "--trials", 6, "--seeds", 1)
    alone = gig(*search, "--processes", 1, "--out", tmp_path / "alone")
    assert gig(*search, "--ray", "local", "--processes", 2, "--out", tmp_path / "ray") == alone


def test_the_replays_of_a_killed_node_run_again_on_another_one(
    cluster: Cluster, experiment: Experiment, on_one_machine: str, tmp_path: Path
) -> None:
    killed = cluster.add_node(num_cpus=1)
    shares: list[float] = []

    def kill_node(share: float | None, text: str = "") -> None:  # noqa: ARG001
        shares.append(share or 0.0)
        # The node runs one replay after another, and the first one has begun or just ended.
        if shares[-1] > 0 and killed in cluster.worker_nodes:
            cluster.remove_node(killed, allow_graceful=False)
            cluster.add_node(num_cpus=1)

    with ray_cluster(cluster.address, processes=1):
        found = run_experiment(experiment, tmp_path, RayWorkers(), kill_node)
    assert killed not in cluster.worker_nodes
    assert found.sha256 == on_one_machine
    assert shares == sorted(shares)


@pytest.fixture
def interruptible() -> Iterator[None]:
    """Let SIGINT raise KeyboardInterrupt, also if the tests run as a background job, which ignores it."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


@pytest.mark.usefixtures("interruptible")
def test_an_interrupted_experiment_stops_ray_and_continues_later(
    experiment: Experiment, on_one_machine: str, tmp_path: Path
) -> None:
    runs = plan_runs(experiment, tmp_path)

    def interrupt(share: float | None, text: str = "") -> None:  # noqa: ARG001
        if text.startswith("1 "):
            os.kill(os.getpid(), signal.SIGINT)

    with pytest.raises(KeyboardInterrupt), ray_cluster("local", processes=1):
        RayWorkers().execute(runs, interrupt)
    assert not ray.is_initialized()
    done = [run for run in runs if is_done(run)]
    assert 1 <= len(done) < len(runs)
    written = {run.folder: (run.folder / OUTCOME_FILE).stat().st_mtime_ns for run in done}
    assert run_experiment(experiment, tmp_path).sha256 == on_one_machine
    assert {run.folder: (run.folder / OUTCOME_FILE).stat().st_mtime_ns for run in done} == written


def test_a_node_with_another_version_is_named(cluster: Cluster, day: Path, tmp_path: Path) -> None:
    older = tmp_path / "older" / "gig_dispatch-0.0.1.dist-info"
    older.mkdir(parents=True)
    (older / "METADATA").write_text("Metadata-Version: 2.4\nName: gig-dispatch\nVersion: 0.0.1\n", "utf-8")
    cluster.add_node(num_cpus=1, env_vars={"PYTHONPATH": str(older.parent)})
    ended = CLI.invoke(app(), ["replay", str(day), "--ray", cluster.address, "--out", str(tmp_path / "out")])
    assert ended.exit_code == FAILED
    assert "has gig-dispatch 0.0.1" in ended.stderr
    assert "install the same version on every node" in ended.stderr


def test_a_node_with_other_code_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("ray.util.get_node_ip_address", lambda: "10.0.0.7")
    refusal = ray_node.replay_on_node(ray_node.get_installed_versions(), "another hash", [])
    assert refusal.startswith("the Ray node 10.0.0.7 has different gig-dispatch source code")


def test_a_cluster_that_does_not_answer_is_reported(day: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{unused.getsockname()[1]}"
        monkeypatch.setenv("RAY_ADDRESS", address)
        for named in (f"ray://{address}", "auto"):
            ended = CLI.invoke(app(), ["replay", str(day), "--ray", named, "--out", str(tmp_path)])
            assert ended.exit_code == FAILED
            assert f"{address}: check the address" in ended.stderr


def test_an_address_without_a_host_is_reported(day: Path, tmp_path: Path) -> None:
    ended = CLI.invoke(app(), ["replay", str(day), "--ray", "ray://", "--out", str(tmp_path)])
    assert ended.exit_code == FAILED
    assert "'ray://' is missing a host" in ended.stderr


def test_a_cluster_decides_how_many_replays_run_at_a_time(day: Path, tmp_path: Path) -> None:
    arguments = ["replay", str(day), "--ray", "auto", "--processes", "2", "--out", str(tmp_path)]
    ended = CLI.invoke(app(), arguments)
    assert ended.exit_code == USAGE
    assert "--processes" in ended.stderr
