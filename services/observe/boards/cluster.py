"""The dashboard about the processes of a cluster: who serves each market, the bus, the change feed and the edges."""

from __future__ import annotations

from services.observe.boards.parts import (
    Board,
    Query,
    Row,
    alerts,
    each,
    lines,
    number,
    quantile,
    rate,
    series,
    stack,
    total,
)

PROCESS = "{{role}} {{process}}"

MARKETS = Row(
    "Markets and their workers",
    (
        number(
            "Markets served",
            "Markets that a worker serves now.",
            "short",
            Query(total("gig_market_replicas", 'state="serving"')),
        ),
        number(
            "Standbys",
            "Copies of markets on workers that can take over.",
            "short",
            Query(total("gig_market_replicas", 'state="standby"') + " or vector(0)"),
        ),
        number(
            "Takeovers",
            "How often a worker began to serve a market in the last hour.",
            "short",
            Query(f"sum(increase({series('gig_market_takeover_seconds_count')}[1h]))"),
        ),
        number(
            "Processes lost",
            "Processes that do not respond. The list forgets them after 10 min.",
            "short",
            Query('count(up{job="gig-dispatch"} == 0) or vector(0)'),
        ),
        stack(
            "Markets by worker",
            "Markets that each worker serves.",
            "short",
            Query(total("gig_market_replicas", 'state="serving"', by="process"), "{{process}}"),
        ),
        lines(
            "Events lost",
            "Acknowledged events that a failover or a restore of the database has lost, since the worker's start.",
            "short",
            Query(total("gig_log_lost_events_total", by="market"), "{{market}}"),
        ),
        lines(
            "Duration of takeovers",
            "90 % of takeovers last at most this long, from the free lock to the first call.",
            "s",
            Query(quantile(0.9, "gig_market_takeover_seconds", "market"), "{{market}}"),
        ),
        lines(
            "Duration of hand-overs",
            "90 % of markets are released within this time after the last response.",
            "s",
            Query(quantile(0.9, "gig_market_hand_over_seconds", "market"), "{{market}}"),
        ),
        lines(
            "Standbys behind",
            "Events that the copy of a standby lacks.",
            "short",
            each("gig_standby_lag_events", "{{process}}"),
        ),
    ),
)

BUS = Row(
    "Bus",
    (
        lines(
            "Duration of requests",
            "Time from an edge to the worker and back.",
            "s",
            Query(quantile(0.5, "gig_bus_request_seconds"), "50 % within"),
            Query(quantile(0.99, "gig_bus_request_seconds"), "99 % within"),
        ),
        lines(
            "Calls without a worker",
            "Calls that wait at the edges until a worker serves their market.",
            "short",
            Query(total("gig_edge_waiting_calls", by="market"), "{{market}}"),
        ),
        lines("Calls in progress", "Calls and streams over the bus.", "short", Query("gig_bus_open_calls", PROCESS)),
        lines("Frames that wait", "Frames that are not sent yet.", "short", Query("gig_bus_waiting_frames", PROCESS)),
        lines(
            "Frames per message",
            "Under load, frames share messages.",
            "short",
            Query(
                "rate(gig_bus_frames_total[$__rate_interval]) / (rate(gig_bus_messages_total[$__rate_interval]) > 0)",
                PROCESS,
            ),
        ),
        lines(
            "Interruptions",
            "Connections to NATS that were restored, and streams with a missing frame.",
            "short",
            Query("increase(gig_bus_reconnects_total[$__rate_interval])", f"{PROCESS}: reconnects"),
            Query("increase(gig_bus_gaps_total[$__rate_interval])", f"{PROCESS}: missing frames"),
        ),
    ),
)

EDGES = Row(
    "Edges",
    (
        lines(
            "Calls by market",
            "Calls and streams passed to workers each second.",
            "reqps",
            Query(rate("gig_edge_calls_total", "market"), "{{market}}"),
        ),
        stack(
            "Courier streams by edge",
            "Open streams of couriers.",
            "short",
            Query(total("gig_edge_courier_streams", by="process"), "{{process}}"),
        ),
        lines(
            "Retries",
            "Further attempts to reach a worker each second.",
            "reqps",
            Query(rate("gig_edge_retries_total", "market"), "{{market}}"),
        ),
        lines(
            "Resumed streams",
            "Courier streams each second that continued with another worker.",
            "reqps",
            Query(rate("gig_edge_resumed_streams_total", "market"), "{{market}}"),
        ),
    ),
)

FEED = Row(
    "Change feed",
    (
        lines("Events behind", "Events not published yet.", "short", each("gig_feed_lag_events", "{{process}}")),
        lines(
            "Delay of the feed",
            "Age of the oldest event that is not published yet.",
            "s",
            each("gig_feed_lag_seconds", "{{process}}"),
        ),
    ),
)

PROCESSES = Row(
    "Processes",
    (
        lines(
            "CPU",
            "Share of one processor. Solver processes are not included.",
            "percentunit",
            Query('rate(process_cpu_seconds_total{job="gig-dispatch"}[$__rate_interval])', PROCESS),
        ),
        lines(
            "Memory",
            "Memory in use, without solver processes.",
            "bytes",
            Query('process_resident_memory_bytes{job="gig-dispatch"}', PROCESS),
        ),
    ),
)

CLUSTER = Board(
    "gig-cluster",
    "Cluster",
    "The workers of each market, the bus, the edges, the change feed, and all processes.",
    (alerts(), MARKETS, BUS, EDGES, FEED, PROCESSES),
)
