"""`gig replay`: replay a trace under one or more policies, as a whole or day by day."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Annotated, Any
from zoneinfo import ZoneInfo

import typer

from dispatcher.core.times import DAY_US
from dispatcher.measures.units import format_value
from dispatcher.policy import VARIANT_OPTION
from dispatcher.pricing.floors import list_floors_settled_by
from gig.v1 import pb
from load_tests.experiments.assumptions import format_assumptions, list_assumptions
from load_tests.experiments.comparison import SERVICE_PARTS, Findings, average_days, build_differences_table
from load_tests.experiments.days import count_requests_by_day, find_full_days, parse_time_zone, prepare_day_experiment
from load_tests.experiments.design import Experiment, plan_runs
from load_tests.experiments.experiment import run_experiment, summarise_experiment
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
from load_tests.experiments.preparing import (
    Conditions,
    check_roads_option,
    copy_trace,
    get_default_policy,
    parse_variants,
    prepare_experiment,
    read_roads,
)
from load_tests.experiments.report.headlines import format_daily_headlines, format_headlines, format_table
from load_tests.experiments.workers import Workers
from load_tests.simulation.instances.instance_replay import INSTANCE_FORMATS, replay_instance, show_result
from load_tests.simulation.replay.practices import PRACTICES
from load_tests.simulation.replay.travel_error import measure_travel_error
from load_tests.simulation.replay.window import WHOLE_REPLAY, get_market_zone
from load_tests.traces.errors import exit_on_trace_error
from load_tests.traces.options import FormatName, Since, Until, Zones, build_read_options
from load_tests.traces.reading import Trace, find_format, read_trace
from services.analysis.page import Row, Section
from services.audit.report import label_audits
from services.cli import options
from services.cli.audit_output import print_audit
from services.cli.failures import USAGE, fail
from services.runtime.process import rare_collections
from services.runtime.progress import ProgressCallback, progress_bar

# --- Day by day

SUMMARY_FILE = "days.json"


def _reject_split_pay_periods(experiment: Experiment) -> None:
    """Exit with code 2 if a floor is settled over more than a day, because each daily replay would settle it alone."""
    for variant in experiment.variants:
        fits_in_day = 0 < variant.policy.pay_period.length.ToMicroseconds() <= DAY_US
        if list_floors_settled_by(pb.SETTLED_BY_PAY_PERIOD, variant.policy) and not fits_in_day:
            fail(
                f"--daily: {variant.label} settles a floor per pay period, in which good days offset bad ones, so"
                " separate days would overstate its top-ups. Leave out --daily, and replay whole pay periods with"
                " recorded shifts",
                USAGE,
            )


def _replay_days(
    experiment: Experiment, trace: Trace, zone: ZoneInfo, out: Path, workers: Workers, report: ProgressCallback
) -> tuple[dict[str, Any], Findings]:
    """Run the experiment for each day in a directory named after its date, and write the summary.

    Returns:
        The summary, and findings with one day in the place of each seed. They omit days with only stray requests.
    """
    requests = count_requests_by_day(trace, zone)
    experiments = {day: prepare_day_experiment(experiment, day, zone, out / str(day)) for day in requests}

    # Submit all days together to keep every worker busy. ``run_experiment`` below then reuses the completed replays.
    workers.execute([run for day, daily in experiments.items() for run in plan_runs(daily, out / str(day))], report)

    summaries = []
    results = {}
    for day, daily in experiments.items():
        findings = run_experiment(daily, out / str(day), workers)
        results[day] = findings.results
        error = measure_travel_error(read_trace(daily.trace), daily.roads)
        summaries.append(
            {"day": str(day), **summarise_experiment(daily, findings), "travel_error": error and error.as_data()}
        )

    full_days = find_full_days(requests)
    by_day = average_days([results[day] for day in full_days])
    differences = build_differences_table(by_day, experiment.variants[0].label)
    summary = {
        "days": summaries,
        "changes": findings.changes,
        "averaged_days": list(map(str, full_days)),
        "differences": differences.to_pylist(),
    }
    (out / SUMMARY_FILE).write_text(json.dumps(summary, indent=2) + "\n", "utf-8")
    return summary, replace(findings, results=by_day, differences=differences)


# --- The command

PRACTICE_OPTIONS = [f"{kind}={function.__name__}" for kind, functions in PRACTICES.items() for function in functions]
Policies = Annotated[
    list[str] | None,
    typer.Option(
        "--policy",
        help="A preset or a TOML file. Repeat to compare policies; the first is the baseline. Add a pay law as in"
        " fitted.toml+statute=nyc-tlc, and the date of its rates with +rates_on=2024-03-01. Add a matcher, pricing,"
        " pay, advice or behaviour plugin as in plain+matcher=module:function, or simulate a practice, with an optional"
        f" strength, as in plain+pay=personalised_pay:20. Practices: {', '.join(PRACTICE_OPTIONS)}.",
    ),
]
Seeds = Annotated[int | None, typer.Option(min=1, max=10_000, help="Replays per policy, using seeds 1 to N.")]
Vehicles = Annotated[
    int | None,
    typer.Option(
        min=1,
        help="Use only the first N vehicles (cargo), or set the fleet size (pdptw).",
        show_default="as in the file",
    ),
]
Logs = Annotated[bool, typer.Option(help="Keep the event log of each replay.")]
Audited = Annotated[
    bool,
    typer.Option("--audit", help="Run `gig audit` on each replay and add the results to the report. Implies --logs."),
]
Daily = Annotated[
    bool,
    typer.Option(
        help="Replay each calendar day separately, in its own directory, and report the mean effect over the days."
    ),
]
TimeZone = Annotated[
    str | None,
    typer.Option(
        help="Time zone that --daily uses to split the trace into days.",
        show_default="from the policy or trace, otherwise UTC",
    ),
]


def replay(
    path: TracePath,
    out: Out,
    policy: Policies = None,
    seeds: Seeds = None,
    behaviour: BehaviourName = None,
    processes: Processes = None,
    ray: Ray = None,
    format_name: FormatName = None,
    zones: Zones = None,
    since: Since = None,
    until: Until = None,
    window: WindowText = None,
    daily: Daily = False,
    time_zone: TimeZone = None,
    vehicles: Vehicles = None,
    roads: RoadsPath = None,
    without_roads: WithoutRoads = False,
    logs: Logs = False,
    audit: Audited = False,
    as_json: options.Json = False,
) -> None:
    """Replay a recorded day deterministically, using the production market code and a simulated clock.

    With several policies or --seeds, all measures are compared using common random numbers and paired differences with
    Student's t confidence intervals. The results are written as Parquet tables and an HTML report.

    Benchmark instances (cargo, eleme, rappi) are replayed under their own rules. With a single policy, the command also
    writes and validates solution files, and exits with code 1 if any rule is violated. MDRP days are replayed like any
    other trace; `gig bench instances` scores them under the benchmark's rules.
    """
    if time_zone is not None and not daily:
        fail("--time-zone needs --daily", USAGE)
    if window not in (None, WHOLE_REPLAY) and daily:
        fail(f"--daily measures each day separately: leave out --window, or use --window {WHOLE_REPLAY}", USAGE)

    policy_texts = policy or []
    zone = parse_time_zone(time_zone)
    with exit_on_trace_error(), rare_collections():
        instance_format = find_format(path, format_name).name
        if vehicles is not None and instance_format not in ("cargo", "pdptw"):
            fail("--vehicles needs an instance with a fleet (--format cargo or pdptw)", USAGE)
        is_instance = instance_format == "mdrp" or instance_format in INSTANCE_FORMATS
        if roads is not None and is_instance:
            fail("--roads cannot be used with a benchmark instance, which has its own travel times", USAGE)
        if daily and is_instance:
            fail("--daily: a benchmark instance has no calendar days; omit this option", USAGE)

        has_experiment_options = any(option is not None for option in (seeds, behaviour, since, until, window))
        has_plugins = any(VARIANT_OPTION.search(text) for text in policy_texts)
        is_experiment = len(policy_texts) > 1 or has_experiment_options or has_plugins or audit
        if instance_format in INSTANCE_FORMATS and not is_experiment:
            policy_name = policy_texts[0] if policy_texts else None
            result = replay_instance(instance_format, path, out, policy_name, vehicles)
            show_result(result, out, as_json)
            return
        if instance_format == "cargo":
            fail(
                "a cargo instance runs under its own rules: use one policy, without --seeds, --behaviour, plugins or a"
                " time range",
                USAGE,
            )

        read_options = replace(build_read_options(zones, 0, since, until), vehicles=vehicles)
        folder, trace = copy_trace(path, out, format_name, read_options, read_roads(roads))
        check_roads_option(trace, roads, without_roads=without_roads)
        conditions = Conditions(tuple(range(1, (seeds or 1) + 1)), behaviour, logs, roads, window, audit)
        policy_variants = parse_variants(policy_texts or [get_default_policy(trace)])
        experiment = prepare_experiment(folder, trace, policy_variants, conditions)
        if daily:
            _reject_split_pay_periods(experiment)

        error = measure_travel_error(trace, experiment.roads)
        if not as_json:
            typer.echo(
                f"{trace.metadata.name}: {trace.tally.kept_rows:,} requests in {trace.tally.rows:,} rows", err=True
            )
            for line in trace.tally.lines():
                typer.echo(line, err=True)
            if error is not None:
                typer.echo(str(error), err=True)

        if daily:
            zone = zone or get_market_zone(trace, policy_variants[0].policy)
            with open_workers(processes, ray) as workers, progress_bar("Replaying") as report:
                summary, findings = _replay_days(experiment, trace, zone, out, workers, report)
            if as_json:
                print(json.dumps(summary))
                return

            if findings.changes:
                typer.echo(format_daily_headlines(experiment, findings, len(summary["averaged_days"])) + "\n")
            _print_days(summary["days"], out, is_whole=window is not None)
            typer.echo(format_assumptions(list_assumptions(experiment, trace)))
            return

        with open_workers(processes, ray) as workers, progress_bar("Replaying") as report:
            findings = run_experiment(experiment, out, workers, report)

    if as_json:
        about_trace = {"travel_error": error and error.as_data(), "noted": trace.tally.noted}
        print(json.dumps(summarise_experiment(experiment, findings) | about_trace))
    else:
        typer.echo(format_headlines(experiment, findings))
        for label, run_audit in label_audits(findings.audits).items():
            print_audit(label, run_audit)
        typer.echo(f"SHA-256 of the results: {findings.sha256}")
        typer.echo(f"Report: {out / 'report.html'}")


def _print_days(days: list[dict[str, Any]], out: Path, *, is_whole: bool) -> None:
    headings = ("day", "policy", "requests", "did not order", "completed", "service rate", "mean wait", "travel error")
    rows = []
    for day in days:
        error = f"{day['travel_error']['median_share']:.0%}" if day["travel_error"] else "–"
        for label, service in day["service"].items():
            values = (
                format_value(service[name], SERVICE_PARTS[name].unit, "")
                for name in ("requests", "not_ordered_share", "completed", "service_rate", "wait_mean_s")
            )
            rows.append(Row((day["day"], label, *values, error)))

    typer.echo(format_table(Section("Day by day", "", headings, rows)))
    typer.echo(f"Window: each day from its first {'shift' if is_whole else 'request'} to its last.")
    typer.echo(f"Summary: {out / SUMMARY_FILE}. The folder of each day has a report.html.")
