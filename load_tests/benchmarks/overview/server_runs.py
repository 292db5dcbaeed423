"""The short runs of the benchmarks that start a server or a cluster."""

from __future__ import annotations

from operator import itemgetter

from load_tests.benchmarks.overview.requirements import for_cluster, for_flood, for_server
from load_tests.benchmarks.overview.short_run import Peer, ShortRun, Table

_PLACE = {
    "PlaceJob calls a second: gRPC, HTTP": "{calls_per_s:,.0f}, {connect_calls_per_s:,.0f}",
    "median, 99th percentile": "{p50_ms:.0f} ms, {p99_ms:.0f} ms",
    "bare echo calls a second": "{echo_calls_per_s:,.0f}",
    "share of the echo": "{share_of_echo:.2f}",
}
_INGEST = {
    "positions in a batch": "{size}",
    "positions a second": "{pings_per_s:,.0f}",
    "bare handler": "{bare_pings_per_s:,.0f}",
    "share": "{share_of_bare:.2f}",
}
# The watches of a short run end before they get a position.
_WATCH = {"percent of a core: without watches, with them": "{cpu_percent_without:.1f}, {cpu_percent_with:.1f}"}
_CONSOLE = {f"`{key}`": f"{{{key}:,.0f}}" for key in ("first_useful_ms", "map_ms", "search_p99_ms", "action_p99_ms")}
_RESTART = {
    "from `gig serve` to serving, on a new data directory": "{fresh_s:.1f} s",
    "from `kill -9` to serving, with {events:,} events": "{restart_s:.1f} s",
    "event loop late without snapshots: p99, longest": "{lag_ms[without][p99]:.1f} ms, {lag_ms[without][max]:.1f} ms",
    "with snapshots": "{lag_ms[with][p99]:.1f} ms, {lag_ms[with][max]:.1f} ms",
}
_MARKETS = {
    "CPU time of an idle market": "{idle_cpu_percent_per_market:.2f} % of a core",
    "memory of an idle market": "{idle_mib_per_market:.1f} MiB",
    "CPU time of a call: one market, {markets} markets": "{call_us_one:.0f} µs, {call_us_many:.0f} µs",
}
_CLUSTER = {
    "CPU time of PlaceJob: at an edge, at the worker": (
        "{edge_cpu_us_per_call:.0f} µs, {worker_cpu_us_per_place:.0f} µs"
    ),
    "in a single process": "{single_process_cpu_us_per_place:.0f} µs",
    "in a bare echo server": "{echo_cpu_us_per_call:.0f} µs",
    "latency of the bus: median, 99th percentile": "{bus_p50_ms:.1f} ms, {bus_p99_ms:.1f} ms",
}
_STREAMS = {
    "bytes of a stream: at an edge, at the plain server": "{bytes_per_stream:,.0f}, {bare_bytes_per_stream:,.0f}",
    "until all couriers of the killed edge were back": "{storm_recovery_s:.1f} s",
    "offers lost": "{offers_lost}",
}
_CRASH = {"jobs acknowledged, lost, doubled": "{jobs:,}, {lost}, {doubled}", "longest restart": "{recovery_s:.1f} s"}
_FAILOVER = {
    "longest wait after `kill -9` of the worker": "{by_kind[worker][max]:.2f} s",
    "longest call while a market moves": "{handover_ms[max]:.0f} ms",
    "jobs lost": "{lost}",
}
_OVERLOAD = {
    "calls offered": "{offered_times:.1f} times the capacity",
    "median: before, during": "{calm[p50_ms]:.1f} ms, {flooded[p50_ms]:.1f} ms",
    "99th percentile: before, during": "{calm[p99_ms]:.1f} ms, {flooded[p99_ms]:.1f} ms",
}
_POISON = {
    "messages: sent, accepted": "{attempts:,}, {accepted:,}",
    "restarts": "{restarts}",
    "markets stopped, unclear answers": "{markets_stopped}, {unclear_answers}",
}
_HOSTILE = {
    "attack": "`{name}`",
    "p99 before, ms": "{p99_ms_calm:.1f}",
    "p99 during, ms": "{p99_ms_attacked:.1f}",
    "memory before, MiB": "{calm_mib:.0f}",
    "peak, MiB": "{peak_mib:.0f}",
}

_ECHO = Peer("grpcio, echo", "calls a second", itemgetter("calls_per_s", "echo_calls_per_s"))
_COUNTER = Peer(
    "grpcio, counting",
    "single positions a second",
    lambda result: (result["batches"][0]["pings_per_s"], result["batches"][0]["bare_pings_per_s"]),
)

SERVER_RUNS = {
    "place": ShortRun("--seconds 3", (Table(_PLACE),), (_ECHO,), for_server),
    "ingest": ShortRun("--seconds 1", (Table(_INGEST, itemgetter("batches")),), (_COUNTER,), for_server),
    "restart": ShortRun("--events 10000 --live 1000 --tail 2000 --snapshots 1", (Table(_RESTART),), lacks=for_server),
    "crash": ShortRun("--kills 1", (Table(_CRASH),), lacks=for_server),
    "failover": ShortRun("--kills 1 --kind worker", (Table(_FAILOVER),), lacks=for_cluster),
    "overload": ShortRun("--seconds 3", (Table(_OVERLOAD),), lacks=for_flood),
}
