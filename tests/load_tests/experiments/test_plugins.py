"""A variant runs its own matcher, and the cache never returns the results of other code."""

import json
import sys
import threading
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
from typer.testing import CliRunner

from dispatcher import policy as policies
from dispatcher.core.plugins import PluginError, Plugins
from dispatcher.market import Market
from gig import research
from load_tests.experiments.design import Experiment, Variant, plan_runs
from load_tests.experiments.provenance import has_user_code, pack_plugins, unpack_plugins
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.practices import load_plugins
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import TraceReplay
from load_tests.traces.generated import generate_day
from matching.solve.matchers import best_routes
from services.cli.main import app
from tests.sizes import Size, full_only
from tests.support.matchers import FARTHEST


@pytest.fixture
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The working directory of a researcher."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "path", list(sys.path))
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    yield tmp_path
    forget()


def forget() -> None:
    """Begin as a new process would."""
    for name in ("mine", "my_weights", "deep"):
        sys.modules.pop(name, None)
    sys.path_importer_cache.pop(str(Path.cwd()), None)


def log_of(policy: str, plugins: Plugins, size: Size) -> list:
    chosen = policies.load(policy)
    events = []
    chosen.matching.batch_window.FromSeconds(30)
    busy_hour = generate_day(size(10, 30), size(3, 6), seed=5, hours=(12, 13))
    scenario = replace(prepare_scenario(busy_hour, chosen, settings.load("lively"), 1), plugins=plugins)
    TraceReplay(Market.new(), scenario, events.extend).run()
    return events


@pytest.mark.parametrize("policy", ["shared", *full_only("plain", "greedy", "delivery", "rides")])
def test_a_matcher_that_calls_the_built_in_one_writes_the_same_log_but_for_its_name(policy: str, size: Size) -> None:
    events = log_of(policy, load_plugins(matcher=lambda problem: best_routes(problem)), size)
    reasons = [event.offer_made.offer.reason for event in events if event.HasField("offer_made")]
    assert {reason.matcher for reason in reasons} == {"<lambda>"}
    for named in (*reasons, *(event.round_settled for event in events if event.HasField("round_settled"))):
        named.ClearField("matcher")
    assert events == log_of(policy, Plugins(), size)


def replay(day: Path, variant: str):
    forget()
    return CliRunner().invoke(
        app(), ["replay", str(day), "--out", "out", "--processes", "1", "--json", "--policy", variant]
    )


@pytest.mark.full
def test_a_changed_file_gives_new_results_in_the_same_folder(here: Path, short_day_folder: Path) -> None:
    waits = []
    for source in (
        FARTHEST,
        FARTHEST.replace(", -1)", ", 1e9)")
        .replace("max(axis=1) >= 0", "min(axis=1) < 1e9")
        .replace("[job].argmax", "[job].argmin"),
    ):
        (here / "mine.py").write_text(source, "utf-8")
        ended = replay(short_day_folder, "plain+matcher=mine:farthest")
        waits.append(json.loads(ended.stdout)["service"]["plain+farthest"]["wait_mean_s"])
    assert waits[0] > waits[1]


def key(day: Path, matcher) -> str:
    variant = Variant("same", policies.load("plain"), load_plugins(matcher=matcher))
    return plan_runs(
        Experiment(trace=day, variants=(variant,), behaviour=settings.load("fixed"), seeds=(1,)), Path("out")
    )[0].digest


def test_the_key_of_the_cache_holds_all_code_and_values_that_a_matcher_uses(here: Path, short_day_folder: Path) -> None:
    def weighted(weight: float):
        return lambda problem: best_routes(problem, weight * problem.edge_cost_s)

    class Weighted:
        def __init__(self, weight: float) -> None:
            self.weight = weight

        def __call__(self, problem):
            return weighted(self.weight)(problem)

    matchers = [None, best_routes, lambda _: [], lambda _: ()]
    matchers += [
        make(n) for n in (1, 2) for make in (weighted, Weighted, lambda n: partial(best_routes, unmatched_s=n))
    ]
    keys = [key(short_day_folder, matcher) for matcher in matchers]
    assert keys == [key(short_day_folder, matcher) for matcher in matchers]
    (here / "mine.py").write_text("import my_weights\ndef match(problem):\n    return my_weights.pairs()\n", "utf-8")
    for pairs in ("[]", "[(0, 0)]"):
        (here / "my_weights.py").write_text(f"def pairs():\n    return {pairs}\n", "utf-8")
        forget()
        keys.append(key(short_day_folder, "mine:match"))
    assert len(set(keys)) == len(keys)


@pytest.mark.parametrize(
    ("mine", "helper"),
    [
        ("def f(p):\n  import my_weights\n  return my_weights.w", "w = {}"),
        ("def f(p):\n  from my_weights import g\n  return g()", "def g():\n  import deep\n  return deep.w"),
        ("from my_weights import f", "from functools import cache\n@cache\ndef f(p): return f(p - 1) if p else {}"),
        ("from my_weights import F\nf = F()", "class F:\n  def __call__(self, p): return {}"),
        ("from my_weights import E\nf = lambda p: E.A.value", "import enum\nclass E(enum.Enum):\n  A = {}"),
        (
            "from my_weights import F\nf = lambda p: F().w",
            "import functools\nclass F:\n  @functools.cached_property\n  def w(self): return {}",
        ),
    ],
)
def test_a_plugin_follows_a_changed_helper_and_is_not_cached(here: Path, mine: str, helper: str) -> None:
    for weight in (1, 2):
        for name, source in {"mine": mine, "my_weights": helper, "deep": "w = {}"}.items():
            (here / f"{name}.py").write_text(source.format(weight), "utf-8")
        forget()
        plugins = load_plugins(matcher="mine:f")
        assert unpack_plugins(pack_plugins(plugins)).list_active()[0].function(1) == weight
        assert has_user_code(plugins)


def test_a_class_of_a_notebook_follows_its_global_variables_and_keeps_no_state_between_replays() -> None:
    notebook: dict = {"__name__": "__main__"}
    exec("class F:\n  def __call__(self, p):\n    F.n = getattr(F, 'n', 0) + weight\n    return F.n", notebook)
    for weight in (1, 2):
        notebook["weight"] = weight
        content = pack_plugins(load_plugins(matcher=notebook["F"]()))
        assert [unpack_plugins(content).list_active()[0].function(None) for _ in range(2)] == [weight, weight]


def test_the_plug_ins_of_a_variant_share_their_state() -> None:
    seen: list[str] = []
    content = pack_plugins(load_plugins(matcher=lambda problem: seen.append(problem), pricing=lambda _: seen))
    matcher, pricing = unpack_plugins(content).list_active()
    matcher.function("a round")
    assert (pricing.function(None), seen) == (["a round"], [])


def test_a_matcher_that_cannot_be_copied_says_what_to_do(short_day_folder: Path) -> None:
    lock = threading.Lock()
    with pytest.raises(PluginError, match=r"the matcher <lambda> cannot be copied .* inside the function"):
        key(short_day_folder, lambda _: lock)


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("source", "variant", "message"),
    [
        ("def f(p):\n  1 / 0", "matcher=mine:f", "mine:f failed for the round at 20"),
        ("def f(p):\n  yield 1 / 0", "matcher=mine:f", "with ZeroDivisionError in mine.py, line 2: division by zero"),
        ("def f(p):\n  raise SystemExit", "matcher=mine:f", "with SystemExit in mine.py, line 2"),
        ("def f(p):\n  return [(0, 99)]", "matcher=mine:f", "mine:f returned an invalid result for the round at 20"),
        ("def f(p):\n  raise BaseException", "matcher=mine:f", "with BaseException in mine.py, line 2"),
        (
            "class f(list):\n  __init__ = lambda *_: None\n  __iter__ = lambda _: 1 / 0",
            "matcher=mine:f",
            "f failed for",
        ),
        ("def f(p:", "matcher=mine:f", "mine:f cannot be imported: SyntaxError"),
        ("import lacking", "matcher=mine:f", "ModuleNotFoundError in mine.py, line 1: No module named 'lacking'"),
        ("f = 3", "matcher=mine:f", "is not a function"),
        ("", "matcher=mine:f", "mine.py has no f"),
        ("", "matcher=yours:f", "module yours is not installed and was not found in"),
        ("", "matcher=mine.py:f", 'write "module:function"'),
        ("", "match=mine:f", "'match' is not a plugin kind or option; choose from matcher, pricing"),
    ],
)
def test_a_failing_plug_in_ends_the_command_with_a_message(here, short_day_folder, source, variant, message) -> None:
    (here / "mine.py").write_text(source, "utf-8")
    ended = replay(short_day_folder, f"plain+{variant}")
    assert (ended.exit_code, type(ended.exception)) == (1, SystemExit)
    assert message in ended.stderr


def test_a_policy_file_alone_imports_no_code(here: Path, short_day_folder: Path) -> None:
    (here / "mine.py").write_text(FARTHEST, "utf-8")
    (here / "served.toml").write_text('extends = "plain"\n[matching]\nmatcher = "mine:farthest"\n', "utf-8")
    assert "add +matcher=mine:farthest" in replay(short_day_folder, "served.toml").stderr
    assert "mine" not in sys.modules
    assert replay(short_day_folder, "served.toml+matcher=mine:farthest").exit_code == 0


def what_if(variant: research.Variant, *options: str):
    """Run `gig counterfactual` on the log of a replay, with a change that decides nothing."""
    day = generate_day(8, 6, seed=5, all_day=True, hours=(12, 13))
    research.compare(day, [variant], seeds=1, behaviour="fixed", out="first", logs=True)
    log = f"first/cells/{variant.label}/seed-1/events.log.gz"
    usual = ["--set", "name=other", "--seeds", "1", "--behaviour", "fixed", "--processes", "1", "--out", "out"]
    return CliRunner().invoke(app(), ["counterfactual", log, *usual, *options], catch_exceptions=False)


@pytest.mark.full
def test_a_counterfactual_refuses_a_matcher_that_nothing_uses(here: Path) -> None:
    (here / "mine.py").write_text(FARTHEST, "utf-8")
    ended = what_if(research.Variant("plain"), "--matchers", "mine:farthest")
    assert ended.exit_code == 2
    assert "add --set matching.matcher=mine:farthest" in ended.stderr
    tried = what_if(
        research.Variant("plain"), "--matchers", "mine:farthest", "--set", "matching.matcher=mine:farthest", "--json"
    )
    service = json.loads(tried.stdout)["service"]
    assert service["changed"]["wait_mean_s"] > service["as-it-was"]["wait_mean_s"]


@pytest.mark.full
def test_a_counterfactual_names_the_plug_ins_of_the_log_that_it_lacks(here: Path) -> None:
    (here / "mine.py").write_text(f"{FARTHEST}\ndef flat(trip): return 900, 700", "utf-8")
    variant = research.Variant("own", matcher="mine:farthest", pricing="mine:flat")
    without = what_if(variant, "--json")
    given = what_if(variant, "--json", "--matchers", "mine:farthest")
    assert "the log used plugins (matcher mine:farthest, pricing mine:flat)" in without.stderr
    assert json.loads(given.stdout)["missing_plugins"] == ["pricing mine:flat"]
    shares = [json.loads(ended.stdout)["fidelity"]["same_courier_share"] for ended in (without, given)]
    assert shares[0] < shares[1] == 1


def test_a_plugin_runs_again_when_its_data_may_have_changed(tmp_path: Path) -> None:
    data = tmp_path / "pay.txt"
    trace = research.generate_trace(requests=3, couriers=3, hours=(17, 18))
    variants = ["plain+pay=personalised_pay:20", research.Variant("flat", pay=lambda _: int(data.read_text()))]

    written = set()
    for pay in (700, 900):
        data.write_text(str(pay))
        with pytest.warns(UserWarning, match="prices or pay vary"):
            results = research.compare(trace, variants, seeds=1, behaviour="fixed", out=tmp_path)
        assert results.jobs.filter(policy="flat")["pay_minor"].min() == pay
        (built_in,) = tmp_path.glob("cells/plain*/seed-1/outcome.json")
        written.add(built_in.stat().st_mtime_ns)

    assert len(written) == 1
