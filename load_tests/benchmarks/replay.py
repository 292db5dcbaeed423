"""`gig bench replay`: measure replay speed and memory usage with the "fixed" behaviour preset.

- ``round_ms``: the mean duration of a matching round.
- ``memory_mib``: resident memory, including the trace, sampled after each tenth of the day and at the end.
"""

import resource
import time
from pathlib import Path
from statistics import fmean
from typing import Annotated

import psutil
import typer

from dispatcher import policy as policies
from dispatcher.policy import DEFAULT
from load_tests.benchmarks.harness import Benchmark, Result, print_progress
from load_tests.simulation.behaviour import settings
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import replay_day
from load_tests.traces.generated import generate_day
from load_tests.traces.reading import Trace, read_trace

# The default batch window.
WINDOW_S = 30


def run(
    requests: Annotated[int, typer.Option(min=100, max=5_000_000, help="Number of requests.")] = 400_000,
    couriers: Annotated[
        int, typer.Option(min=10, max=200_000, help="Number of couriers, each with one shift.")
    ] = 8_000,
    window: Annotated[int, typer.Option(min=1, max=600, help="Batch window in seconds.")] = WINDOW_S,
    policy: Annotated[str, typer.Option(help="A preset or a TOML file.")] = DEFAULT,
    trace: Annotated[
        Path | None, typer.Option(help="Replay this trace instead.", show_default="a generated day")
    ] = None,
    seed: Annotated[int, typer.Option(min=0, help="Random seed for the generated day.")] = 7,
    stops_share: Annotated[
        float, typer.Option(min=0.0, max=1.0, help="Share of requests with stops between pickup and drop-off.")
    ] = 0.0,
    all_day: Annotated[bool, typer.Option(help="Keep couriers online all day instead of using shifts.")] = False,
) -> Result:
    """Replay a generated day or a trace in a single process, and compute all measures."""
    if trace is None:
        print_progress("Generating the day")
        day = generate_day(requests, couriers, seed, all_day, stops_share=stops_share)
    else:
        print_progress(f"Reading {trace.name}")
        day = read_trace(trace)

    return _replay(day, policy, window, seed)


def _replay(trace: Trace, policy_name: str, window_s: int, seed: int) -> Result:
    policy = policies.load(policy_name)
    policy.matching.batch_window.seconds = window_s
    scenario = prepare_scenario(trace, policy, settings.load("fixed"), seed)
    day = scenario.day
    requests = len(day.requests)
    memory_samples: list[tuple[float, float]] = []

    def sample_memory(share: float | None, text: str = "") -> None:  # noqa: ARG001 - writes its own text
        share = share or 0.0
        if not memory_samples or share - memory_samples[-1][0] >= 0.1:
            memory_samples.append((share, _read_resident_mib()))
            print_progress(f"Replaying {requests:,} requests: {share:.0%} of the day")

    began = time.perf_counter()
    cpu_began = time.process_time()
    record, replay = replay_day(scenario, keeps_jobs=False, progress=sample_memory)
    wall_s = time.perf_counter() - began
    cpu_s = time.process_time() - cpu_began

    service = record.service()
    return {
        "trace": trace.metadata.name,
        "policy": policy.name,
        "requests": requests,
        "couriers": len(set(day.roster.courier_ids)),
        "batch_window_s": policy.matching.batch_window.seconds,
        "seconds": round(wall_s, 2),
        "cpu_seconds": round(cpu_s, 2),
        "requests_per_s": round(requests / wall_s, 1),
        "simulated_s_per_s": round((day.end_us - day.start_us) / 1e6 / wall_s, 1),
        "service_rate": round(service["service_rate"] or 0.0, 4),
        "mean_wait_s": round(service["wait_mean_s"] or 0.0, 1),
        "stops": 2 * requests + sum(len(day.requests.stops.get(job_id, ())) for job_id in day.requests.ids),
        "rounds": len(replay.round_s),
        "round_ms": round(1000 * fmean(replay.round_s), 3) if replay.round_s else None,
        "events": record.events,
        "events_per_s": round(record.events / wall_s),
        "memory_mib": [round(mib) for _, mib in memory_samples] + [round(_read_resident_mib())],
        "peak_mib": round(resource.getrusage(resource.RUSAGE_SELF).ru_maxrss / 1024),
        "log_sha256": record.sha256,
    }


def _read_resident_mib() -> float:
    return psutil.Process().memory_info().rss / 2**20


BENCHMARK = Benchmark(run=run, short="--requests 2000 --couriers 24 --all-day")
