"""`gig counterfactual`: evaluate a policy change on a market's event log.

A change that only affects money is applied to the recorded work, which gives a result for each courier. Any other
change is simulated. A simulation assigns most jobs to different couriers, so it only yields totals and distributions.
"""

import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Annotated, Any

import numpy as np
import polars as pl
import typer
from google.protobuf.json_format import MessageToDict
from rich.table import Table
from scipy.stats import pearsonr

from dispatcher.core.errors import PolicyError
from dispatcher.core.messages import copy_message
from dispatcher.core.time_zones import to_local_day
from dispatcher.core.times import timestamp_us
from dispatcher.log.files import read_log
from dispatcher.measures import Measures, Window
from dispatcher.measures.records.window import WHOLE_LOG
from dispatcher.measures.units import Unit, format_value
from dispatcher.policy.defaults import SIMULATED_RATING_WINDOW_S, get_policy_time_zone
from dispatcher.policy.price_parameters import list_unevaluated
from geo.travel.roads.table import RoadTable
from gig.v1 import pb
from load_tests.experiments.calibration import (
    build_errors_table,
    extract_recorded_quantities,
    extract_replayed_quantities,
)
from load_tests.experiments.changes import describe_changes, list_policy_changes
from load_tests.experiments.comparison import Findings
from load_tests.experiments.design import Experiment, Variant
from load_tests.experiments.experiment import run_experiment
from load_tests.experiments.floor_rates import (
    describe_floor_rates,
    load_variant_policy,
    require_covered_jobs,
    use_nearest_rates,
)
from load_tests.experiments.options import Out, Processes, Ray, RoadsPath, WindowText, WithoutRoads, open_workers
from load_tests.experiments.parameters import parse_parameter, with_values
from load_tests.experiments.preparing import check_roads_option, choose_behaviour, copy_trace, print_warning, read_roads
from load_tests.experiments.report.experiment_report import build_report_page
from load_tests.experiments.report.headlines import describe_findings, format_headlines
from load_tests.experiments.report.measure_rows import format_number
from load_tests.experiments.repricing import METHOD, build_earnings_table, build_repricing_page, reprice_log
from load_tests.experiments.workers import Workers
from load_tests.simulation.behaviour.settings import Behaviour
from load_tests.simulation.replay.practices import load_plugins
from load_tests.simulation.replay.window import find_default_window, parse_window
from load_tests.traces.columns import to_utc_us
from load_tests.traces.errors import ExperimentError, TraceError, exit_on_trace_error
from load_tests.traces.reading import read_trace
from load_tests.traces.source import ReadOptions
from services.analysis.page import write_page
from services.cli import options
from services.cli.failures import USAGE, fail
from services.cli.output import print_table
from services.cli.policy_preview import print_preview
from services.runtime.progress import ProgressCallback, ignore_progress, progress_bar

AS_IT_WAS = "as-it-was"
CHANGED = "changed"
# Courier earnings statistics for a replay, as (label, expression) pairs.
EARNINGS = {
    "total_minor": ("total earnings", pl.sum("earned_minor")),
    "p10_minor": ("earnings per courier, 10th percentile", pl.quantile("earned_minor", 0.1, "linear")),
    "p50_minor": ("earnings per courier, median", pl.median("earned_minor")),
    "p90_minor": ("earnings per courier, 90th percentile", pl.quantile("earned_minor", 0.9, "linear")),
}


@dataclass(frozen=True, slots=True)
class CounterfactualResult:
    """The results of a simulated counterfactual.

    Attributes:
        earnings: Each policy's EARNINGS statistics, averaged across seeds.
        fidelity: How closely the baseline replay reproduces the log, which limits the reliability of the other results.
    """

    experiment: Experiment
    earnings: dict[str, dict[str, float | None]]
    fidelity: dict[str, Any]
    findings: Findings


@dataclass(frozen=True, slots=True, kw_only=True)
class Rules:
    """A log's initial policy and zones, and how many times each was changed later.

    Attributes:
        matchers: The names of the matcher plugins used in the log.
        pricing: The names of the pricing plugins used in the log.
        is_simulated: Whether the log was written by a replay or a demo.
        days: The local dates of the log's first and last event, in ISO 8601.
        kinds: The kinds of the log's jobs.
    """

    policy: pb.Policy
    last_policy: pb.Policy
    zones: str
    policy_changes: int
    zone_changes: int
    matchers: frozenset[str]
    pricing: frozenset[str]
    is_simulated: bool
    event_count: int
    days: tuple[str, str]
    kinds: frozenset[int]


def read_rules(log: Path) -> Rules:
    """Scan a log for its policies, zones and plugins. Raises TraceError if it does not contain a policy."""
    policies: list[pb.Policy] = []
    zones: list[str] = []
    matchers = set[str]()
    pricing = set[str]()
    kinds = set[int]()
    is_simulated = False
    first_us = None
    for event in read_log(log):
        first_us = first_us or timestamp_us(event.time)
        is_simulated |= event.market_opened.simulated
        if event.HasField("policy_set"):
            policies.append(event.policy_set.policy)
        elif event.HasField("zones_set"):
            zones.append(event.zones_set.geojson)
        elif event.round_settled.matcher:
            matchers.add(event.round_settled.matcher)
        elif event.HasField("job_placed"):
            kinds.add(event.job_placed.job.kind)
            pricing.update(
                line.rule for line in event.job_placed.job.fare.lines if line.kind == pb.PRICE_LINE_KIND_PLUGIN
            )

    if not policies:
        raise TraceError(f"{log} has no policy; pass a complete log, as written by `gig log export`")

    zone = get_policy_time_zone(policies[-1])
    return Rules(
        days=(str(to_local_day(first_us or 0, zone)), str(to_local_day(timestamp_us(event.time), zone))),
        policy=policies[0],
        last_policy=policies[-1],
        zones=zones[0] if zones else "",
        policy_changes=len(policies) - 1,
        zone_changes=max(len(zones) - 1, 0),
        matchers=frozenset(matchers),
        pricing=frozenset(pricing),
        is_simulated=is_simulated,
        event_count=event.sequence,
        kinds=frozenset(kinds),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class Counterfactual:
    """An event log and a modified policy to compare against the log's original policy.

    Attributes:
        trace: The directory containing the log as a Parquet trace.
        rules: The log's policy and zones. The same zones are used with the ``changed`` policy.
        matchers: The matchers that a replay is allowed to import, as "module:function".
        window: The measurement window for the log and its replays. By default, from the first request to the last.
        roads: The road network on which both policies are simulated, if any.

    Raises:
        ExperimentError: One of the ``matchers`` is not used by either policy.
    """

    log: Path
    trace: Path
    rules: Rules
    changed: pb.Policy
    behaviour: Behaviour
    seeds: tuple[int, ...]
    matchers: tuple[str, ...] = ()
    window: Window | None = None
    roads: RoadTable | None = None

    def __post_init__(self) -> None:
        unused = set(self.matchers) - {self.rules.policy.matching.matcher, self.changed.matching.matcher}
        if unused:
            name = min(unused)
            raise ExperimentError(
                f"--matchers {name}: neither policy uses it. To try it, add --set matching.matcher={name}"
            )

    def find_missing_plugins(self) -> list[str]:
        """Return the plugins that were used in the log but are missing from the baseline replay."""
        matchers = self.rules.matchers - {self.rules.policy.matching.matcher}
        names = [f"matcher {name}" for name in matchers]
        names += [f"pricing {name}" for name in self.rules.pricing]
        return sorted(names)

    def build_variant(self, label: str, policy: pb.Policy) -> Variant:
        """Build a variant from a policy and its matcher. Raises PolicyError if the matcher is not in ``matchers``."""
        matcher = policy.matching.matcher
        if matcher and matcher not in self.matchers:
            raise PolicyError(f"matching.matcher: a replay imports {matcher} only if you add --matchers {matcher}")
        if self.roads and not policy.travel.HasField("roads"):  # a server uses its roads whatever the policy says
            policy = copy_message(policy)
            policy.travel.roads.SetInParent()
        return Variant(label, policy, load_plugins(matcher=matcher or None))


def run_counterfactual(
    plan: Counterfactual, out: Path, workers: Workers, report: ProgressCallback = ignore_progress
) -> CounterfactualResult:
    """Simulate both policies, and write the experiment's tables and report."""
    variants = plan.build_variant(AS_IT_WAS, plan.rules.policy), plan.build_variant(CHANGED, plan.changed)
    experiment = Experiment(
        trace=plan.trace,
        variants=variants,
        behaviour=plan.behaviour,
        seeds=plan.seeds,
        own_travel=True,
        zones=plan.rules.zones,
        window=plan.window,
        roads=plan.roads,
    )
    findings = run_experiment(experiment, out, workers, report)

    earnings = {label: _summarise_earnings(findings, label) for label in (AS_IT_WAS, CHANGED)}
    return CounterfactualResult(experiment, earnings, _measure_fidelity(plan, findings), findings)


def _summarise_earnings(findings: Findings, label: str) -> dict[str, float | None]:
    by_seed = pl.DataFrame(findings.couriers).filter(policy=label).group_by("seed", maintain_order=True)
    statistics = by_seed.agg(statistic.alias(name) for name, (_, statistic) in EARNINGS.items())
    return statistics.drop("seed").mean().row(0, named=True)


def _measure_fidelity(plan: Counterfactual, findings: Findings) -> dict[str, Any]:
    """Measure how closely the baseline replay reproduces the log.

    Returns the share of jobs assigned to the recorded courier, the correlation of courier earnings, the recorded total
    earnings, and the relative errors in mean wait, fare and pay.
    """
    trace = read_trace(plan.trace)
    window = plan.window or find_default_window(trace)
    in_window = [at_us in window for at_us in to_utc_us(trace.requests["request_time"]).tolist()]
    trace = replace(trace, requests=trace.requests.filter(in_window))

    jobs = pl.DataFrame(findings.jobs).filter(policy=AS_IT_WAS)
    errors = build_errors_table(
        extract_recorded_quantities(trace), extract_replayed_quantities(jobs.to_arrow(), findings.currency)
    )
    both = jobs.join(pl.DataFrame(trace.requests), left_on="job_id", right_on="request_id")

    measures = Measures(window=window)  # counts by job, as the replay does
    for event in read_log(plan.log):
        measures.apply(event)
    recorded = measures.records.couriers
    couriers = pl.DataFrame(findings.couriers).filter(policy=AS_IT_WAS)
    replayed = couriers.group_by("courier_id", maintain_order=True).agg(pl.sum("earned_minor"))
    pairs = [(recorded[courier_id].earned, earned) for courier_id, earned in replayed.rows() if courier_id in recorded]

    return {
        "same_courier_share": (both["courier_id"] == both["recorded_courier_id"]).mean(),
        "earnings_correlation": _compute_correlation(pairs),
        "recorded_earnings_minor": sum(record.earned for record in recorded.values()),
        "errors": {row["quantity"]: row["error"] for row in errors.to_pylist()},
    }


def _compute_correlation(pairs: Sequence[tuple[float, float]]) -> float | None:
    values = np.array(pairs, np.float64).reshape(-1, 2)
    if len(values) < 3 or not np.all(values.std(axis=0) > 0):
        return None
    return float(pearsonr(values[:, 0], values[:, 1]).statistic)


# --- The command


def counterfactual(
    log: Annotated[Path, typer.Argument(help="A market's event log, written by `gig log export`.")],
    out: Out,
    change: Annotated[
        list[str] | None,
        typer.Option("--set", help="Policy field to change and its new value, such as matching.batch_window=30s."),
    ] = None,
    policy: Annotated[
        str | None, typer.Option(help="Compare against this policy (a preset or a TOML file) instead of using --set.")
    ] = None,
    seeds: Annotated[int, typer.Option(min=1, max=1_000, help="Replays per policy, using seeds 1 to N.")] = 5,
    behaviour: Annotated[
        str | None,
        typer.Option(
            help="Always simulate, with this behaviour preset or TOML file.", show_default="fitted to the log"
        ),
    ] = None,
    matchers: Annotated[
        list[str] | None,
        typer.Option(help="Custom matcher used by the log or by either policy, as module:function."),
    ] = None,
    window: WindowText = None,
    roads: RoadsPath = None,
    without_roads: WithoutRoads = False,
    processes: Processes = None,
    ray: Ray = None,
    as_json: options.Json = False,
) -> None:
    """Reprice or replay an event log under a modified policy.

    A change to fares, pay, wages or floors is applied to the recorded work, which shows who would have gained or lost.
    Any other change is simulated, which shows totals, distributions and how closely the baseline reproduces the log.
    """
    if bool(change) == (policy is not None):
        fail("specify a change: either --set FIELD=VALUE (repeatable) or --policy", USAGE)

    with exit_on_trace_error():
        with progress_bar(f"Reading {log.name}"):
            rules = read_rules(log)
        proposed = _build_changed_policy(rules, rules.last_policy, change, policy)
        require_covered_jobs(policy or "--set", rules.last_policy, proposed, rules.kinds)
        reasons = list_unevaluated(rules.last_policy, proposed) + (["--behaviour"] if behaviour else [])
        if not reasons:
            period = _parse_repricing_window(window, log, proposed)
            preview = reprice_log(log, rules.last_policy, proposed, period, rules.event_count)
            _report_repricing(preview, policy or ", ".join(change or []), proposed, rules, out, as_json)
            return

    if rules.last_policy.jobs.use_recorded_amounts:
        fail(
            f"{log}: its trips have recorded amounts, which this change would lose: use gig replay on the trace", USAGE
        )

    typer.echo(f"Simulating, because repricing cannot cover {', '.join(reasons)}.", err=True)
    with exit_on_trace_error(), open_workers(processes, ray) as workers:
        folder, trace = copy_trace(log, out, "log", ReadOptions())
        check_roads_option(trace, roads, without_roads=without_roads)
        rules = _with_matcher(rules, matchers or [])
        changed_policy = _build_changed_policy(rules, rules.policy, change, policy)
        behaviour_model = choose_behaviour(trace, behaviour)
        seed_numbers = tuple(range(1, seeds + 1))
        plan = Counterfactual(
            log=log,
            trace=folder,
            rules=rules,
            changed=changed_policy,
            behaviour=behaviour_model,
            seeds=seed_numbers,
            matchers=tuple(matchers or ()),
            window=parse_window(window, trace, rules.policy),
            roads=read_roads(roads),
        )

        if missing := plan.find_missing_plugins():
            print_warning(
                f"the log used plugins ({', '.join(missing)}), but the replay under its own policy runs without"
                " them. A matcher needs --matchers MODULE:FUNCTION; a pricing plugin needs `gig replay`"
            )

        with progress_bar("Replaying") as report:
            result = run_counterfactual(plan, out, workers, report)

    _report_simulation(plan, result, reasons, out, as_json)


def _with_matcher(rules: Rules, allowed: Sequence[str]) -> Rules:
    """Set ``matching.matcher`` in the log's policy to the matcher that ran its rounds, if it is in ``allowed``.

    Replays record the matcher's name on each round rather than in the policy. The name has no module prefix if the
    matcher was passed as an object.
    """
    used_matchers = [name for name in allowed if rules.matchers & {name, name.rpartition(":")[2]}]
    if not used_matchers or rules.policy_changes or rules.policy.matching.matcher:
        return rules

    policy = with_values(rules.policy, {"matching.matcher": used_matchers[0]})
    return replace(rules, policy=policy, matchers=frozenset(used_matchers[:1]))


def _build_changed_policy(rules: Rules, policy: pb.Policy, change: list[str] | None, other: str | None) -> pb.Policy:
    """Load the policy ``other`` if given, otherwise apply the ``--set`` overrides to ``policy``."""
    if other is not None:
        logged_floors = [*rules.policy.floors, *rules.last_policy.floors]
        changed = use_nearest_rates(load_variant_policy(other, policy), rules.days[1], logged_floors)
        changed.time_zone = changed.time_zone or policy.time_zone  # as when the policy is published
        if rules.is_simulated:
            _keep_replay_settings(changed, policy)
        return changed

    values = {}
    for text in change or []:
        parameter = parse_parameter(text)
        if len(parameter.values) != 1:
            fail(f"--set {text!r}: give exactly one value, as in --set matching.batch_window=30s", USAGE)
        values[parameter.path] = parameter.values[0]

    return with_values(policy, values)


def _keep_replay_settings(changed: pb.Policy, logged: pb.Policy) -> None:
    """Copy the settings that a replay overrides in every policy, so that they do not count as the user's changes."""
    if logged.HasField("client_limits"):
        changed.client_limits.CopyFrom(logged.client_limits)
    changed.jobs.accept_any_load = logged.jobs.accept_any_load
    changed.travel.trust_stated_speeds = logged.travel.trust_stated_speeds
    if not logged.travel.vehicle_speeds:
        changed.travel.ClearField("vehicle_speeds")
    if min(changed.ratings.window.seconds, logged.ratings.window.seconds) >= SIMULATED_RATING_WINDOW_S:
        changed.ratings.window.CopyFrom(logged.ratings.window)


def _parse_repricing_window(text: str | None, log: Path, policy: pb.Policy) -> Window:
    """Parse --window. An omitted bound extends to that end of the log, since pay is posted after the last request."""
    if text is None:
        return WHOLE_LOG

    window = parse_window(text, read_trace(log, ReadOptions(), "log"), policy) or WHOLE_LOG
    start, end = map(str.strip, text.split(".."))
    return Window(window.start_us if start else WHOLE_LOG.start_us, window.end_us if end else WHOLE_LOG.end_us)


def _report_repricing(
    preview: pb.PolicyPreview, change: str, proposed: pb.Policy, rules: Rules, out: Path, as_json: bool
) -> None:
    fields = MessageToDict(preview, always_print_fields_with_no_presence=True, preserving_proto_field_name=True)
    changes = list_policy_changes(rules.last_policy, proposed)
    assumptions = list(describe_floor_rates(CHANGED, proposed, *rules.days))
    notes = [describe_changes(CHANGED, AS_IT_WAS, changes), *assumptions]
    about = {"changes": {CHANGED: changes}, "assumptions": assumptions}
    data = {"method": "repricing", "simulated_log": rules.is_simulated, **about, **fields}
    out.mkdir(parents=True, exist_ok=True)
    (out / "counterfactual.json").write_text(json.dumps(data, indent=2) + "\n", "utf-8")
    build_earnings_table(preview).write_parquet(out / "earnings.parquet")
    page = build_repricing_page(preview, change, rules.is_simulated)
    write_page(replace(page, caveats=[*page.caveats, *notes]), out / "report.html")

    if as_json:
        print(json.dumps(data))
        return

    typer.echo(METHOD)
    print_preview(preview, "The report lists every courier.")
    typer.echo("\n".join(notes))
    typer.echo(f"Report: {out / 'report.html'}")
    typer.echo(f"Earnings of each courier: {out / 'earnings.parquet'}")


def _report_simulation(
    plan: Counterfactual, result: CounterfactualResult, reasons: list[str], out: Path, as_json: bool
) -> None:
    findings = result.findings
    data = {
        "method": "simulation",
        "simulated_because": reasons,
        "policy_changes_in_log": plan.rules.policy_changes,
        "missing_plugins": plan.find_missing_plugins(),
        "changes": findings.changes,
        "window": findings.window,
        "service": findings.summarise_service(),
        "earnings": result.earnings,
        "fidelity": result.fidelity,
    }
    (out / "counterfactual.json").write_text(json.dumps(data, indent=2) + "\n", "utf-8")

    method = (
        f"Simulated because of {', '.join(reasons)}. A simulation cannot tell which couriers would gain or lose, so"
        " only totals and distributions are shown."
    )
    facts = list(_describe_result(result, plan.rules))
    page = build_report_page(result.experiment, findings)
    write_page(
        replace(page, lead=" ".join([*describe_findings(findings), method]), facts=[*page.facts, *facts]),
        out / "report.html",
    )

    if as_json:
        print(json.dumps(data | {"assumptions": findings.assumptions, "sha256": findings.sha256}))
        return

    typer.echo(method)
    print_table(Table(box=None, show_header=False), facts)
    typer.echo(f"\n{format_headlines(result.experiment, findings)}")
    typer.echo(f"SHA-256 of the results: {findings.sha256}")
    typer.echo(f"Report: {out / 'report.html'}")


def _describe_result(result: CounterfactualResult, rules: Rules) -> Iterator[tuple[str, str]]:
    """Yield the baseline's fidelity and the earnings under both policies as (label, text) rows."""
    for name, count in (("policy", rules.policy_changes), ("zone", rules.zone_changes)):
        if count:
            yield f"{name} changes in the log", f"{count}; the replay keeps the first version"

    fidelity = result.fidelity
    currency = result.findings.currency
    yield "baseline vs log: same courier", format_value(fidelity["same_courier_share"], Unit.SHARE, currency)
    yield "baseline vs log: earnings correlation", format_number(fidelity["earnings_correlation"])
    for name, error in fidelity["errors"].items():
        yield f"baseline vs log: mean {name}", "–" if error is None else f"{error:+z.1%}"

    yield "total earnings in the log", format_value(fidelity["recorded_earnings_minor"], Unit.MONEY, currency)
    for name, (label, _) in EARNINGS.items():
        before, after = (format_value(values[name], Unit.MONEY, currency) for values in result.earnings.values())
        yield label, f"{before} as it was, {after} changed"
