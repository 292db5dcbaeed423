"""`gig sweep`: vary a policy's parameters, and compare the results for clients, couriers and the platform.

Values come from a grid or an optimiser. Each combination of values is called a point in the code and a setting in
reports.
"""

import json
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import date
from operator import le
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import polars as pl
import typer

from dispatcher.core.money import get_minor_units_per_unit
from dispatcher.core.plugins import NO_PLUGINS, Plugins
from dispatcher.measures import Window
from dispatcher.measures.units import Part, Unit, format_value
from geo.travel.roads.table import RoadTable
from gig.v1 import pb
from load_tests.experiments.assumptions import build_assumptions_section, format_assumptions, list_assumptions
from load_tests.experiments.comparison import mean_of_known
from load_tests.experiments.design import Experiment, Run, Variant, plan_runs
from load_tests.experiments.floor_rates import find_trace_days, use_nearest_rates
from load_tests.experiments.options import (
    BehaviourName,
    Out,
    Processes,
    Ray,
    RoadsPath,
    TracePath,
    WindowText,
    WithoutRoads,
    open_workers,
)
from load_tests.experiments.parameters import Parameter, build_grid, format_label, parse_parameter, with_values
from load_tests.experiments.preparing import (
    check_experiment,
    check_roads_option,
    choose_behaviour,
    copy_trace,
    get_default_policy,
    parse_variants,
    read_roads,
)
from load_tests.experiments.reactions import (
    PAY_FIELDS,
    PRICE_FIELDS,
    find_reaction_warnings,
    list_reactions,
)
from load_tests.experiments.report import figures
from load_tests.experiments.report.headlines import format_table
from load_tests.experiments.runs import read_outcome, read_run_tables, to_parquet
from load_tests.experiments.workers import Workers
from load_tests.simulation.behaviour.settings import Behaviour, combine, load
from load_tests.simulation.replay.baseline_prices import get_baseline_currency
from load_tests.simulation.replay.outcome import count_online_hours
from load_tests.simulation.replay.window import (
    WindowData,
    find_default_window,
    get_market_zone,
    parse_window,
    serialise_window,
)
from load_tests.traces.errors import exit_on_trace_error
from load_tests.traces.options import FormatName, Since, Until, Zones, build_read_options
from load_tests.traces.reading import Trace, read_trace
from services.analysis.page import CaptionedChart, Page, Row, Section, write_page
from services.cli import options
from services.runtime.progress import ProgressCallback, ignore_progress, progress_bar

if TYPE_CHECKING:
    import optuna

LEAD = (
    "For each setting: clients' mean wait for the pickup and what they pay for each completed job, couriers'"
    " earnings per hour online, and the platform's margin: all fares less tax, pay, wages and top-ups. A setting is"
    " efficient if no other one is better in one of the four and at least as good in the others."
)
WAIT = "wait_mean_s"
# The objectives for Pareto efficiency: 1 to minimise, -1 to maximise.
OBJECTIVES = {WAIT: 1, "hourly": -1, "fare_per_job": 1, "platform_margin": -1}
# The result columns for each setting, with their headings. Amounts are in major currency units, such as dollars.
RESULTS = {
    WAIT: Part("mean wait", Unit.SECONDS),
    "hourly": Part("earnings per hour", Unit.MONEY),
    "fare_per_job": Part("fare per job", Unit.MONEY),
    "platform_margin": Part("platform's margin", Unit.MONEY),
    "completed": Part("completed jobs", Unit.COUNT),
    "service_rate": Part("service rate", Unit.SHARE),
    "not_ordered_share": Part("did not order", Unit.SHARE),
    "online_hours": Part("hours online", Unit.COUNT),
}
HEADINGS = tuple(part.label for part in RESULTS.values())


@dataclass(frozen=True, slots=True, kw_only=True)
class Sweep:
    """A parameter sweep.

    Attributes:
        trials: The number of optimiser trials, or 0 for a full grid search.
        last_day: The trace's last date. A law that starts later is applied at its first rates.
    """

    trace: Path
    policy: pb.Policy
    parameters: tuple[Parameter, ...]
    behaviour: Behaviour
    seeds: tuple[int, ...]
    trials: int = 0
    plugins: Plugins = NO_PLUGINS
    window: Window | None = None
    roads: RoadTable | None = None
    last_day: str = str(date.max)

    @property
    def name(self) -> str:
        """The display name for reports, made up of the policy and its plugins."""
        return " + ".join(
            [self.policy.name, *(f"{plugin.kind} {plugin.name}" for plugin in self.plugins.list_active())]
        )

    @property
    def varied_fields(self) -> set[str]:
        """The top-level policy fields that the parameters change."""
        return {parameter.path.partition(".")[0] for parameter in self.parameters}

    @property
    def unchanged(self) -> Experiment:
        """An experiment with the unmodified policy."""
        return Experiment(
            trace=self.trace,
            variants=(Variant("unchanged", use_nearest_rates(self.policy, self.last_day), self.plugins),),
            behaviour=self.behaviour,
            seeds=self.seeds,
            window=self.window,
            roads=self.roads,
        )

    def build_experiment(self, points: Sequence[dict[str, Any]]) -> Experiment:
        """Build an experiment with one variant per point."""
        variants = tuple(
            Variant(
                format_label(point), use_nearest_rates(with_values(self.policy, point), self.last_day), self.plugins
            )
            for point in points
        )
        return replace(self.unchanged, variants=variants)

    def describe_window(self, trace: Trace) -> WindowData:
        """Return the measurement window shared by all points."""
        return serialise_window(self.window or find_default_window(trace), get_market_zone(trace, self.policy))


def run_sweep(sweep: Sweep, out: Path, workers: Workers, report: ProgressCallback = ignore_progress) -> pl.DataFrame:
    """Run a sweep, and return one row per point with its parameters, mean results and Pareto efficiency.

    Writes points.parquet and frontier.html. Points that already have results in ``out`` are not rerun.
    """
    if sweep.trials:
        rows = _optimise(sweep, out, workers, report)
    else:
        rows = _run_points(sweep, build_grid(sweep.parameters), out, workers, report)

    points = pl.DataFrame(rows).with_columns(pl.Series("efficient", mark_efficient(rows)))
    trace = read_trace(sweep.trace)
    window = sweep.describe_window(trace)
    (out / "points.parquet").write_bytes(to_parquet(points.to_arrow(), window))
    _write_frontier(sweep, trace, points, window, out / "frontier.html")
    return points


def _run_points(
    sweep: Sweep, points: Sequence[dict[str, Any]], out: Path, workers: Workers, report: ProgressCallback
) -> list[dict[str, Any]]:
    runs = plan_runs(sweep.build_experiment(points), out)
    workers.execute(runs, report)

    by_label: dict[str, list[Run]] = {}
    for run in runs:
        by_label.setdefault(run.label, []).append(run)
    return [_summarise_point(point, by_label[format_label(point)]) for point in points]


def _summarise_point(point: dict[str, Any], runs: Sequence[Run]) -> dict[str, Any]:
    outcomes = [read_outcome(run) for run in runs]
    service = (WAIT, "wait_p90_s", "completed", "service_rate", "not_ordered_share")
    means = {name: mean_of_known([outcome["service"][name] for outcome in outcomes]) for name in service}

    means["online_hours"] = mean_of_known([count_online_hours(outcome["measures"]) for outcome in outcomes])
    hourly_minor = mean_of_known([_compute_hourly_minor(run) for run in runs])

    unit = get_minor_units_per_unit(outcomes[0]["currency"])
    fares = [outcome["fares_minor"] / jobs / unit for outcome in outcomes if (jobs := outcome["service"]["completed"])]
    means["fare_per_job"] = mean_of_known(fares)
    means["platform_margin"] = mean_of_known([outcome["margin_minor"] / unit for outcome in outcomes])
    means["hourly"] = None if hourly_minor is None else hourly_minor / unit

    settings = {path: str(value) for path, value in point.items()}
    return {"label": format_label(point), **settings, **means}


def _compute_hourly_minor(run: Run) -> float | None:
    """Return total earnings divided by total hours online, in minor units, or None if nobody was online."""
    earned, hours = figures.select_earnings_and_hours(pl.DataFrame(read_run_tables([run], "couriers")), run.label)
    return float(earned.sum() / hours.sum()) if hours.size else None


def _optimise(sweep: Sweep, out: Path, workers: Workers, report: ProgressCallback) -> list[dict[str, Any]]:
    """Search the parameter space with NSGA-II (Deb et al. 2002), using a fixed seed.

    Runs a whole generation at a time, so that the search does not depend on how many replays run in parallel.
    """
    import optuna

    optuna.logging.set_verbosity(optuna.logging.WARNING)
    # Aim for at least three generations of 4 to 20 points each.
    generation_size = min(20, max(sweep.trials // 3, 4))
    sampler = optuna.samplers.NSGAIISampler(population_size=generation_size, seed=1)
    study = optuna.create_study(directions=["minimize"] * len(OBJECTIVES), sampler=sampler)

    rows: dict[str, dict[str, Any]] = {}
    tried = 0
    while tried < sweep.trials:
        trials = [study.ask() for _ in range(min(generation_size, sweep.trials - tried))]
        points = [{parameter.path: _suggest(trial, parameter) for parameter in sweep.parameters} for trial in trials]

        new_points = {format_label(point): point for point in points if format_label(point) not in rows}
        if new_points:
            report_part = _scale_progress(report, tried, len(trials), sweep.trials)
            rows |= {
                row["label"]: row for row in _run_points(sweep, list(new_points.values()), out, workers, report_part)
            }

        for trial, point in zip(trials, points, strict=True):
            costs = _get_costs(rows[format_label(point)])
            study.tell(trial, costs, None if costs else optuna.trial.TrialState.FAIL)

        tried += len(trials)
        report(tried / sweep.trials, f"{tried} of {sweep.trials} settings done")

    return list(rows.values())


def _scale_progress(report: ProgressCallback, finished: int, running: int, trials: int) -> ProgressCallback:
    """Return a callback that maps one generation's progress to the progress of the whole sweep."""

    def report_part(share: float | None, text: str = "") -> None:  # noqa: ARG001 - counts replays, not trials
        report((finished + (share or 0.0) * running) / trials, f"{finished} of {trials} settings done")

    return report_part


def _suggest(trial: optuna.Trial, parameter: Parameter) -> Any:
    if parameter.values:
        return trial.suggest_categorical(parameter.path, list(parameter.values))

    low = parameter.low or 0.0
    high = parameter.high or 0.0
    if parameter.whole:
        return parameter.to_policy_value(trial.suggest_int(parameter.path, int(low), int(high)))
    return parameter.to_policy_value(trial.suggest_float(parameter.path, low, high))


def _get_costs(row: dict[str, Any]) -> list[float] | None:
    """Return a point's objectives as costs to minimise, or None if any is unknown."""
    if any(row[name] is None for name in OBJECTIVES):
        return None
    return [sign * row[name] for name, sign in OBJECTIVES.items()]


def mark_efficient(rows: Sequence[dict[str, Any]]) -> list[bool]:
    """Flag the Pareto-efficient points: those that no other point beats on one objective without losing on another."""
    costs = [_get_costs(row) for row in rows]

    def is_dominated(own: list[float]) -> bool:
        return any(other != own and all(map(le, other, own)) for other in costs if other is not None)

    return [own is not None and not is_dominated(own) for own in costs]


def _format_results(point: dict[str, Any], currency: str) -> list[str]:
    cells = []
    for name, (_, unit) in RESULTS.items():
        value = point[name]
        if value is not None and unit is Unit.MONEY:
            value *= get_minor_units_per_unit(currency)
        cells.append(format_value(value, unit, currency))
    return cells


def _write_frontier(sweep: Sweep, trace: Trace, points: pl.DataFrame, window: WindowData, path: Path) -> None:
    """Write the HTML report, with frontier charts and a table of all points sorted by wait time."""
    metadata = trace.metadata
    names = [parameter.path for parameter in sweep.parameters]
    columns = (*names, *HEADINGS, "efficient")
    currency = sweep.policy.currency_code

    rows = []
    for point in points.sort("wait_mean_s").to_dicts():
        settings = [str(point[name]) for name in names]
        results = _format_results(point, currency)
        mark = "yes" if point["efficient"] else ""
        rows.append(Row(cells=(*settings, *results, mark), clear=point["efficient"]))

    seeds = sweep.seeds
    base_variants = sweep.unchanged.variants
    page = Page(
        title=f"{metadata.name}: settings of {sweep.name}",
        lead=LEAD,
        facts=[
            ("trace", f"{metadata.name}: {metadata.source}"),
            ("window", window["text"]),
            ("policy", sweep.name),
            ("varied", "; ".join(names)),
            ("behaviour", f"{sweep.behaviour.name}: {sweep.behaviour.description}"),
            *(
                ("warning", text)
                for text in find_reaction_warnings(sweep.behaviour, base_variants, sweep.varied_fields)
            ),
            ("seeds", f"{len(seeds)} ({seeds[0]} to {seeds[-1]})"),
        ],
        charts=[
            CaptionedChart(
                f"Frontier: {RESULTS[name].label}",
                "Each dot is a setting, as a mean over seeds.",
                figures.draw_frontier(
                    points, name, f"{RESULTS[name].label}, {'seconds' if name == WAIT else currency}"
                ),
            )
            for name in OBJECTIVES
            if name != "hourly"
        ],
        sections=[Section("Settings", "Ordered by wait.", columns, rows)],
        headlines=[build_assumptions_section(list_assumptions(sweep.unchanged, trace, varied=sweep.varied_fields))],
    )
    write_page(page, path)


# --- The command


def sweep(
    path: TracePath,
    out: Out,
    vary: Annotated[
        list[str],
        typer.Option(
            help="Policy field to vary, with a list of values (matching.batch_window=2s,10s,30s) or a range (2s..60s)."
        ),
    ],
    policy: Annotated[
        str | None,
        typer.Option(help="The policy to vary, as for `gig replay`.", show_default="plain or mdrp"),
    ] = None,
    trials: Annotated[
        int,
        typer.Option(min=0, max=100_000, help="Number of optimiser trials, or 0 for a full grid search."),
    ] = 0,
    seeds: Annotated[
        int, typer.Option(min=1, max=1_000, help="Replays per parameter combination, using seeds 1 to N.")
    ] = 3,
    behaviour: BehaviourName = None,
    processes: Processes = None,
    ray: Ray = None,
    format_name: FormatName = None,
    zones: Zones = None,
    since: Since = None,
    until: Until = None,
    window: WindowText = None,
    roads: RoadsPath = None,
    without_roads: WithoutRoads = False,
    as_json: options.Json = False,
) -> None:
    """Sweep policy parameters on a recorded day, using a grid search or an optimiser (NSGA-II).

    The report compares client wait times, fares, courier earnings per hour and the platform's margin. Results already
    in the output directory are reused. If you vary prices or pay without specifying a behaviour model, simulated people
    respond to those changes.
    """
    with exit_on_trace_error(), open_workers(processes, ray) as workers:
        parameters = tuple(parse_parameter(text) for text in vary)
        network = read_roads(roads)
        folder, trace = copy_trace(path, out, format_name, build_read_options(zones, 0, since, until), network)
        check_roads_option(trace, roads, without_roads=without_roads)
        (variant,) = parse_variants([policy or get_default_policy(trace)])
        behaviour_model = choose_behaviour(trace, behaviour)
        seed_numbers = tuple(range(1, seeds + 1))
        plan = Sweep(
            trace=folder,
            policy=variant.policy,
            parameters=parameters,
            behaviour=behaviour_model,
            seeds=seed_numbers,
            trials=trials,
            plugins=variant.plugins,
            window=parse_window(window, trace, variant.policy),
            roads=network,
            last_day=find_trace_days(trace, variant.policy)[1],
        )
        if not behaviour:
            plan = _with_reactions(plan, trace)

        experiment = plan.unchanged if trials else plan.build_experiment(build_grid(parameters))
        check_experiment(experiment, trace, varied=plan.varied_fields)

        with progress_bar("Replaying") as report:
            points = run_sweep(plan, out, workers, report)

    measured = plan.describe_window(trace)
    assumptions = list_assumptions(plan.unchanged, trace, varied=plan.varied_fields)
    if as_json:
        reactions = list_reactions(plan.behaviour, [variant])
        about = {"window": measured, "reactions": reactions, "assumptions": assumptions}
        print(json.dumps({"points": points.to_dicts(), **about}))
        return

    _print_efficient(f"{plan.name} on {trace.metadata.name}: efficient settings", plan, points)
    typer.echo(f"Window: {measured['text']}.")
    typer.echo(format_assumptions(assumptions))
    typer.echo(f"{points.height} settings tried. Report: {out / 'frontier.html'}")


def _with_reactions(plan: Sweep, trace: Trace) -> Sweep:
    """Add the "reactions" preset if prices or pay are varied and the usual fares are in the policy's currency."""
    if trace.metadata.instance_set:
        return plan

    is_known = get_baseline_currency(trace, plan.behaviour.usual) == plan.policy.currency_code
    if is_known and plan.varied_fields & (PRICE_FIELDS | PAY_FIELDS):
        return replace(plan, behaviour=combine(plan.behaviour, load("reactions")))
    return plan


def _print_efficient(title: str, plan: Sweep, points: pl.DataFrame) -> None:
    names = [parameter.path for parameter in plan.parameters]
    rows = [
        Row((*(str(point[name]) for name in names), *_format_results(point, plan.policy.currency_code)))
        for point in points.filter(points["efficient"]).sort(WAIT).to_dicts()
    ]
    typer.echo(format_table(Section(title, "", (*names, *HEADINGS), rows)))
