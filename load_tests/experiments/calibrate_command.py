"""`gig calibrate`: fit tariffs and the fleet to part of a trace, then validate the fit on held-out days."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date
from math import ceil
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated, Any
from zoneinfo import ZoneInfo

import numpy as np
import pyarrow as pa
import typer
from rich.table import Table

from dispatcher import policy as policies
from dispatcher.core.formatting import pluralise
from dispatcher.measures.records.window import WHOLE_LOG
from geo.units import Floats
from load_tests.experiments.busiest_hours import keep_busiest_hours
from load_tests.experiments.calibration import (
    DAILY_FIGURES,
    FIGURES,
    MEAN,
    QUANTITIES,
    TRIP,
    WAIT,
    build_day_rows,
    build_errors_table,
    build_fleet_rows,
    choose_wait,
    extract_recorded_quantities,
    extract_replayed_quantities,
    mark_copied,
    parse_published_figures,
    predict_trip_times,
)
from load_tests.experiments.calibration_fitting import (
    adapt_behaviour,
    build_recorded_behaviour,
    choose_unseen_days,
    fit_fleet,
    fit_policy,
    format_toml_with_notes,
    measure_tariff_errors,
    refit_legs,
    update_couriers,
)
from load_tests.experiments.comparison import Findings
from load_tests.experiments.days import (
    count_requests_by_day,
    find_full_days,
    parse_time_zone,
    prepare_day_experiment,
    select_days,
)
from load_tests.experiments.design import Experiment, plan_runs
from load_tests.experiments.experiment import run_experiment
from load_tests.experiments.floor_rates import POLICY_OPTIONS, split_options
from load_tests.experiments.options import (
    BehaviourName,
    Out,
    Processes,
    RoadsPath,
    TracePath,
    WithoutRoads,
    open_workers,
)
from load_tests.experiments.preparing import (
    TRACE_FOLDER,
    check_experiment,
    check_roads_option,
    choose_behaviour,
    parse_variants,
    print_warning,
    read_roads,
    write_trace_copy,
)
from load_tests.experiments.report import figures
from load_tests.experiments.report.measure_rows import format_number
from load_tests.experiments.runs import read_run_tables, to_parquet
from load_tests.simulation.behaviour import settings as behaviours
from load_tests.simulation.behaviour.fitting import MIN_SAMPLES
from load_tests.simulation.replay.baseline_prices import FARE, PAY
from load_tests.simulation.replay.coverage import describe_coverage, measure_coverage
from load_tests.simulation.replay.day import require_requests
from load_tests.simulation.replay.travel import find_unfitted_hours
from load_tests.simulation.replay.travel_error import TravelError, measure_travel_error
from load_tests.simulation.replay.window import get_market_zone
from load_tests.traces.errors import exit_on_trace_error
from load_tests.traces.options import FormatName, Since, Until, Zones, build_read_options
from load_tests.traces.reading import Trace, read_trace
from services.analysis.page import CaptionedChart, Page, Row, Section, write_page
from services.cli import options
from services.cli.failures import FAILED, USAGE, fail
from services.cli.output import print_table
from services.runtime.progress import progress_bar

# The values of each quantity in QUANTITIES, keyed by name.
Quantities = dict[str, Floats]
Published = Annotated[
    list[str] | None,
    typer.Option(
        metavar="NAME=NUMBER",
        help=f"Published statistic for an average day to compare against: {', '.join(FIGURES)}. The fleet is fitted to "
        "couriers and hours.",
    ),
]
Fitted = Annotated[bool, typer.Option(help="Use --no-fit to replay the whole trace with the policy unchanged.")]
TestDays = Annotated[
    int, typer.Option(min=1, help="Number of evenly spaced days to hold out for testing, up to half of the trace.")
]
TimeZone = Annotated[
    str | None,
    typer.Option(
        help="Time zone used to split the trace into days.", show_default="from the policy or trace, otherwise UTC"
    ),
]
POLICY_FILE = "policy.toml"
BEHAVIOUR_FILE = "behaviour.toml"
# Stands in for the date in reports when the trace is replayed as a whole.
WHOLE_TRACE = "all"
SCORING_NOTE = (
    "A replay takes these inputs from the day that it is scored on: the requests, the recorded durations of trips and"
    " boarding, the travel speeds, and the shifts, which are inferred from the day's trips unless they are recorded."
    " Completed trips and waits are predictions, as are the trip times shown, and fares and pay unless the policy keeps"
    " the recorded ones. A replay predicts their distributions, not the wait of a single trip."
)
WINDOW_NOTE = (
    "Hours and hourly earnings cover whole shifts here. `gig replay` measures only from the first request to the last,"
    " which omits the idle time before and after and so gives higher hourly earnings. For the same figures, replay the"
    " same days with --window all."
)
# The approximate number of requests and the maximum number of iterations used to fit the leg factor.
LEG_REQUESTS = 1500
LEG_REPLAYS = 3


def calibrate(
    path: TracePath,
    out: Out,
    policy: Annotated[
        str, typer.Option(help="The policy that was in force at the time: a preset or a TOML file.")
    ] = policies.DEFAULT,
    seeds: Annotated[int, typer.Option(min=1, max=1_000, help="Replays per day, using seeds 1 to N.")] = 1,
    published: Published = None,
    fit: Fitted = True,
    test_days: TestDays = 5,
    time_zone: TimeZone = None,
    behaviour: BehaviourName = None,
    processes: Processes = None,
    format_name: FormatName = None,
    zones: Zones = None,
    since: Since = None,
    until: Until = None,
    roads: RoadsPath = None,
    without_roads: WithoutRoads = False,
    as_json: options.Json = False,
) -> None:
    """Fit tariffs, the fleet and pickup times to a trace, and report the error on held-out days.

    Writes policy.toml and behaviour.toml for `gig replay` and `gig load`. Completed trips, waits, fares, pay, hours and
    courier counts are compared day by day. The wait time, trip, fare and pay distributions are compared using the
    Kolmogorov-Smirnov statistic and the Wasserstein distance.
    """
    zone = parse_time_zone(time_zone)
    with exit_on_trace_error():
        published_values = parse_published_figures(published or [])
        network = read_roads(roads)
        folder = out / TRACE_FOLDER
        tally = write_trace_copy(path, folder, format_name, build_read_options(zones, 0, since, until), network)
        # Published figures describe whole days.
        hours_note = keep_busiest_hours(folder) if fit and not published_values else None
        trace = read_trace(folder) if hours_note else replace(read_trace(folder), tally=tally)

        check_roads_option(trace, roads, without_roads=without_roads)
        if not published_values and not any(values.size for values in extract_recorded_quantities(trace).values()):
            fail(f"{path} has no recorded waits, trips, fares or pay to compare with", FAILED)
        require_requests(trace)
        for note, count in tally.noted.items():
            if note.startswith((FARE, PAY)):
                print_warning(f"{note} ({count:,})")

        if split_options(policy)[1].keys() & POLICY_OPTIONS:
            fail("--policy: calibrate first, and add +statute or +rates_on to the fitted policy in `gig replay`", USAGE)
        variants = parse_variants([policy])
        zone = zone or get_market_zone(trace, variants[0].policy)
        dates = find_full_days(count_requests_by_day(trace, zone)) if fit else []
        held_out_days = choose_unseen_days(dates, test_days)
        training_days = [day for day in dates if day not in held_out_days]

        training_trace = select_days(trace, training_days, zone) if held_out_days else trace
        behaviour_model = choose_behaviour(training_trace, behaviour)
        has_waits = extract_recorded_quantities(training_trace)[WAIT].size >= MIN_SAMPLES
        if fit and behaviour is None and has_waits and behaviour_model.name in ("lively", "taxi"):
            behaviour_model = build_recorded_behaviour(training_trace)

        experiment = Experiment(
            trace=folder,
            variants=variants,
            behaviour=behaviour_model,
            seeds=tuple(range(1, seeds + 1)),
            roads=network,
            window=WHOLE_LOG,  # Recorded and published hours cover whole shifts.
        )
        check_experiment(experiment, trace)

        notes: list[str] = []
        training_traces = {day: select_days(trace, [day], zone) for day in training_days}
        if fit:
            training = _Training(training_trace, training_traces, zone, processes)
            experiment, notes = _fit_experiment(experiment, policy, training, published_values, out)

        days = _replay_days(experiment, held_out_days, zone, out, processes)
        test_trace = select_days(trace, held_out_days, zone) if held_out_days else trace
        warnings = find_unfitted_hours(training_trace, test_trace) if held_out_days else []
        findings = [day_findings for _, day_findings in days.values()]
        recorded = extract_recorded_quantities(test_trace)
        replayed = extract_replayed_quantities(
            pa.concat_tables(day_findings.jobs for day_findings in findings), findings[0].currency
        )
        replayed[TRIP] = predict_trip_times(test_trace, training_trace, network)
        errors = build_errors_table(recorded, replayed)
        travel_time_error = measure_travel_error(test_trace, network)
        (out / "calibration.parquet").write_bytes(to_parquet(errors, findings[0].window))

        other_days = list(training_traces.values()) if held_out_days else []
        day_rows = build_day_rows(days, seeds, published_values, choose_wait(recorded), other_days)
        fitted_policy = experiment.variants[0].policy
        result: dict[str, Any] = {
            "trace": trace.metadata.name,
            "policy": experiment.variants[0].label,
            "window": findings[0].window,
            "coverage": measure_coverage(trace),
            "errors": mark_copied(errors.to_pylist(), trace, fitted_policy, "quantity"),
            "tariff_errors": measure_tariff_errors(fitted_policy, test_trace, network),
            "fleet": mark_copied(build_fleet_rows(findings, seeds, published_values), trace, fitted_policy),
            "days": mark_copied(day_rows, trace, fitted_policy),
            "fitted_days": [day.isoformat() for day in training_days],
            "unseen_days": [day.isoformat() for day in held_out_days],
            "wait": choose_wait(recorded),
            "notes": [*filter(None, [hours_note]), *notes],
            "warnings": warnings,
            "travel_error": travel_time_error and travel_time_error.as_data(),
        }
        write_calibration(trace, experiment, (recorded, replayed), result, out / "calibration.html")

    for warning in warnings:
        print_warning(warning)
    if as_json:
        print(json.dumps(result))
        return

    _print_result(result)
    typer.echo(describe_coverage(trace))
    if travel_time_error is not None:
        typer.echo(str(travel_time_error))
    if fit:
        typer.echo(f"For gig replay and gig load: --policy {out / POLICY_FILE} --behaviour {out / BEHAVIOUR_FILE}")
    typer.echo(f"Report: {out / 'calibration.html'}")


@dataclass(frozen=True, slots=True)
class _Training:
    """The training days, both as a single trace and split by date, and the number of processes to replay them with."""

    trace: Trace
    days: Mapping[date, Trace]
    zone: ZoneInfo
    processes: int | None


def _fit_experiment(
    experiment: Experiment, policy: str, training: _Training, published: Mapping[str, float], out: Path
) -> tuple[Experiment, list[str]]:
    """Fit the policy and behaviour and write them to ``out``. Return an experiment using them, and notes on the fit."""
    days = list(training.days.values())
    recorded = extract_recorded_quantities(training.trace)
    wait = choose_wait(recorded)

    text, policy_notes = fit_policy(split_options(policy)[0], days, experiment.roads, recorded[wait])
    (out / POLICY_FILE).write_text(text, "utf-8")
    variant = replace(experiment.variants[0], policy=policies.load(str(out / POLICY_FILE)))

    behaviour, notes = adapt_behaviour(experiment.behaviour, variant.policy, training.trace)
    behaviour, fleet_notes = fit_fleet(behaviour, days, published)
    notes += fleet_notes
    experiment = replace(experiment, variants=(variant,), behaviour=behaviour)

    if recorded[wait].size < MIN_SAMPLES or not np.median(recorded[wait]):
        notes.append("pickup legs: not fitted, because too few waits are recorded or most are zero")
    else:
        behaviour = _fit_legs(experiment, training, wait)
        legs = behaviour.couriers.legs
        notes.append(
            f"pickup legs: {legs.median:g} times the modelled time, sigma {legs.sigma:g} (fitted to the {wait})"
        )

    settings = behaviour.model_dump(exclude_none=True, exclude_defaults=True)
    (out / BEHAVIOUR_FILE).write_text(format_toml_with_notes(settings, notes), "utf-8")
    return replace(experiment, behaviour=behaviours.load(str(out / BEHAVIOUR_FILE))), policy_notes + notes


def _fit_legs(experiment: Experiment, training: _Training, wait: str) -> behaviours.Behaviour:
    """Return the behaviour with its leg factor fitted to the recorded waits on a sample of the training days.

    The fit is iterative, because slower couriers are also busier, which lengthens waits further.
    """
    count = ceil(LEG_REQUESTS * len(training.days) / training.trace.requests.num_rows)
    dates = list(training.days)[:: max(len(training.days) // count, 1)][:count]
    recorded_s = extract_recorded_quantities(select_days(training.trace, dates, training.zone))[wait]
    behaviour = experiment.behaviour

    with (
        TemporaryDirectory() as folder,
        open_workers(training.processes) as workers,
        progress_bar("Fitting pickup legs") as report,
    ):
        days = [prepare_day_experiment(experiment, day, training.zone, Path(folder, str(day))) for day in dates]
        for _ in range(LEG_REPLAYS):
            trials = (replace(day, behaviour=behaviour, seeds=(0,)) for day in days)
            runs = [run for trial in trials for run in plan_runs(trial, trial.trace.parent)]
            workers.execute(runs, report)

            currency = experiment.variants[0].policy.currency_code or training.trace.metadata.currency
            replayed_s = extract_replayed_quantities(read_run_tables(runs, "jobs"), currency)[wait]
            if not (replayed_s.size and recorded_s.size):
                break

            legs = refit_legs(behaviour.couriers.legs, replayed_s, recorded_s)
            if legs == behaviour.couriers.legs:
                break
            behaviour = update_couriers(behaviour, legs=legs)

    return behaviour


def _replay_days(
    experiment: Experiment, days: Sequence[date], zone: ZoneInfo, out: Path, processes: int | None
) -> dict[str, tuple[Trace, Findings]]:
    """Replay each day into a directory named after its date, and return the traces and findings keyed by date.

    If ``days`` is empty, the whole trace is replayed and returned under the key WHOLE_TRACE.
    """
    experiments = {str(day): prepare_day_experiment(experiment, day, zone, out / str(day)) for day in days}
    if not experiments:
        experiments = {WHOLE_TRACE: experiment}

    with open_workers(processes) as workers, progress_bar("Replaying") as report:
        # Submit all days together to keep every worker busy. ``run_experiment`` then reuses the completed replays.
        workers.execute([run for daily in experiments.values() for run in plan_runs(daily, daily.trace.parent)], report)
        return {
            name: (read_trace(daily.trace), run_experiment(daily, daily.trace.parent, workers))
            for name, daily in experiments.items()
        }


# --- Tables and the report


def _describe_scope(result: Mapping[str, Any]) -> str:
    """Describe how many days were used for fitting and how many for testing."""
    fitted = len(result["fitted_days"])
    unseen = len(result["unseen_days"])
    if unseen:
        return f"Fitted to {pluralise(fitted, 'day')}. The errors are those of {pluralise(unseen, 'other day')}."
    if fitted:
        return "The trace has only one day, so the errors are those of the fitted day. Other days can have larger ones."
    return "Nothing was fitted."


def _build_sections(result: Mapping[str, Any]) -> list[Section]:
    """Build the day-by-day and whole-fleet tables."""
    value_columns = ("recorded", "published", "replayed")
    days = []
    for row in result["days"]:
        if row["recorded"] is not None or row["figure"] in FIGURES:
            values = [format_number(row[name]) for name in value_columns]
            errors = _format_error(row), _format_error({"error": row["constant_error"]})
            days.append(Row(cells=(DAILY_FIGURES[row["figure"]], row["day"], *values, *errors)))

    fleet = [
        Row(
            cells=(
                FIGURES[row["figure"]],
                format_number(row["published"]),
                format_number(row["replayed"]),
                _format_error(row),
            )
        )
        for row in result["fleet"]
    ]

    return [
        Section(
            "Day by day",
            f"Percentiles are of the {result['wait']}. Errors are relative to the recorded value, or else to the"
            f" published mean day. {_compare_with_constant(result['days'])}",
            ("figure", "day", *value_columns, "error", "constant"),
            days,
        ),
        Section(
            "The whole fleet",
            f"Means over days and seeds. {WINDOW_NOTE}",
            ("figure", *value_columns[1:], "error"),
            fleet,
        ),
    ]


def _compare_with_constant(rows: Sequence[Mapping[str, Any]]) -> str:
    """Explain the "constant" column, and compare its errors for single days' median waits with the replay's."""
    text = "The column 'constant' is the error of always predicting the mean of the fitted days."
    waits = [
        (row["error"], row["constant_error"]) for row in rows if row["figure"] == "wait_p50" and row["day"] != MEAN
    ]
    known = [pair for pair in waits if None not in pair]
    if not known:
        return text

    replay, constant = np.abs(known).mean(axis=0)
    return f"{text} A single day's median wait is off by {replay:.0%} in a replay, and by {constant:.0%} with it."


def _describe_tariff_errors(result: Mapping[str, Any]) -> list[str]:
    errors = " and ".join(f"{error:.0%} for the {name}" for name, error in result["tariff_errors"].items())
    return [f"On the median single trip, the policy's tariffs are off by {errors}."] if errors else []


def _format_error(row: Mapping[str, Any]) -> str:
    if row.get("copied"):
        return "not scored"
    return "–" if row["error"] is None else f"{row['error']:+z.1%}"


def _print_result(result: Mapping[str, Any]) -> None:
    typer.echo("\n".join([_describe_scope(result), *(f"  {note}" for note in result["notes"]), SCORING_NOTE]))
    typer.echo(f"Window: {result['window']['text']}. Percentiles are of the {result['wait']}.")

    rows = []
    for row in result["errors"]:
        means = format_number(row["recorded_mean"]), format_number(row["replayed_mean"])
        distances = f"{row['ks']:.3f}", format_number(row["wasserstein"])
        rows.append(Row(cells=(row["quantity"], row["unit"], *means, _format_error(row), *distances)))

    sections = _build_sections(result)
    if rows:
        columns = ("", "unit", "recorded mean", "predicted mean", "error of the mean", "KS", "Wasserstein")
        sections.append(Section(f"{result['trace']}: completed jobs", "", columns, rows))

    for section in sections:
        table = Table(box=None, title=section.title)
        for index, name in enumerate(section.columns):
            table.add_column(name, justify="right" if index else "left")
        for row in section.rows:
            table.add_row(*row.cells)
        print_table(table)
    typer.echo("\n".join([*_describe_tariff_errors(result), _compare_with_constant(result["days"]), WINDOW_NOTE]))


def write_calibration(
    trace: Trace,
    experiment: Experiment,
    quantities: tuple[Quantities, Quantities],
    result: Mapping[str, Any],
    path: Path,
) -> None:
    """Write the HTML report.

    Args:
        trace: The whole trace.
        experiment: The experiment that was replayed.
        quantities: The recorded and replayed values, in that order.
        result: The calibration result, as printed by --json.
        path: The file to write.
    """
    errors = result["errors"]
    names = [row["quantity"] for row in errors]
    recorded, replayed = quantities

    charts = [
        CaptionedChart(
            f"{name[0].upper()}{name[1:]}",
            "Share of completed jobs up to a value; the middle 98 %.",
            figures.draw_side_by_side(recorded[name], replayed[name], f"{name}, {unit}"),
        )
        for name, unit in QUANTITIES
        if name in names
    ]

    columns = [name for name in errors[0] if name not in ("quantity", "unit", "copied")] if errors else []
    rows = [
        Row(cells=(str(row["quantity"]), str(row["unit"]), *(format_number(row[name]) for name in columns)))
        for row in errors
    ]

    travel = "straight lines"
    if experiment.roads is not None:
        travel = f"the road network {experiment.roads.name}"
    if result["travel_error"]:
        travel += f". {TravelError(**result['travel_error'])}"

    page = Page(
        title=f"{trace.metadata.name}: replayed and recorded",
        lead=f"Differences between replays and the recorded values. {_describe_scope(result)} {SCORING_NOTE}",
        facts=[
            ("trace", f"{trace.metadata.name}: {trace.metadata.source}"),
            ("policy", experiment.variants[0].label),
            ("behaviour", f"{experiment.behaviour.name}: {experiment.behaviour.description}"),
            ("travel", travel),
            ("window", result["window"]["text"]),
            ("seeds", str(len(experiment.seeds))),
            ("coverage", describe_coverage(trace).removeprefix("Coverage: ")),
            *(note.split(": ", 1) for note in result["notes"]),
        ],
        caveats=[warning[0].upper() + warning[1:] for warning in result["warnings"]],
        charts=charts,
        sections=[
            *_build_sections(result),
            Section(
                "Errors",
                " ".join(["Of completed jobs.", *_describe_tariff_errors(result)]),
                ("quantity", "unit", *columns),
                rows,
            ),
        ],
    )
    write_page(page, path)
