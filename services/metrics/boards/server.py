"""The server and cluster dashboards."""

from __future__ import annotations

from services.metrics.boards.parts import (
    NO_PROCESS,
    PERIOD,
    Board,
    Limit,
    Row,
    Span,
    Unit,
    build_alerts_panel,
    current,
    lines,
    number,
    per_second,
    quantile,
    select_series,
    select_top_series,
    stack,
    total,
)

PRICES = "gig_road_prices_total"
NO_ROUTER = "No router, or no jobs in this period"

AVAILABILITY = Row(
    "Is the server available?",
    (
        lines(
            "Server and database availability",
            "Whether the server responds, and whether the market can write to its database.",
            Unit.SHARE,
            {"server": 'avg(up{job="gig-dispatch"})', "database": current("gig_market_accepting")},
        ),
        lines(
            "Failing webhooks",
            "Webhooks that are paused, or whose last attempt failed.",
            Unit.COUNT,
            current("gig_webhooks_failing"),
        ),
        lines(
            "CPU",
            "CPU usage of the busiest process in each role, as a share of one core. Excludes solver processes.",
            Unit.SHARE,
            {"{{role}}": 'max by (role) (rate(process_cpu_seconds_total{job="gig-dispatch"}[$window]))'},
            empty=NO_PROCESS,
        ),
        lines(
            "Memory",
            "Memory usage of the largest process in each role. Excludes solver processes.",
            Unit.BYTES,
            {"{{role}}": 'max by (role) (process_resident_memory_bytes{job="gig-dispatch"})'},
            empty=NO_PROCESS,
        ),
        lines(
            "Running versions",
            "Processes by software version.",
            Unit.COUNT,
            {"{{version}}": "sum by (version) (gig_build_info)"},
            empty=NO_PROCESS,
        ),
    ),
)

CALLS = Row(
    "Are requests succeeding? (all markets)",
    (
        lines(
            "Request rate",
            "Finished requests, and requests or streams rejected for exceeding a limit.",
            Unit.CALLS_PER_SECOND,
            {"ended": "sum(gig:grpc_calls:rate5m)", "rejected": "sum(rate(gig_refused_total[5m]))"},
            span=Span.FIVE_MINUTES,
            empty=NO_PROCESS,
        ),
        lines(
            "Highest error rates",
            "Share of requests that failed with a server error, by method.",
            Unit.SHARE,
            {"{{method}}": f"({select_top_series('gig:grpc_errors:ratio5m')}) > 0"},
            span=Span.FIVE_MINUTES,
            empty="No failed requests in this period",
            limit=Limit(0.05, "CallsFail"),
        ),
        lines(
            "Slowest methods",
            "Estimated p99 latency, by method.",
            Unit.SECONDS,
            {"{{method}}": select_top_series("gig:grpc_call_seconds:p99_5m")},
            span=Span.FIVE_MINUTES,
            empty="No requests in this period",
        ),
    ),
)

DELAYS = Row(
    "What slows the market down?",
    (
        number("Events in the log", "Events committed to the database.", Unit.COUNT, current("gig_log_sequence")),
        number(
            "Busy database connections",
            "Connections in use across all processes.",
            Unit.COUNT,
            'sum(gig_database_connections{state="busy"})',
            empty=NO_PROCESS,
        ),
        number(
            "Clock speed",
            "The market clock only runs faster than real time in a demo.",
            Unit.MULTIPLIER,
            current("gig_clock_speed"),
        ),
        lines(
            "Log append latency",
            "Estimated p99 latency of writes to the event log.",
            Unit.SECONDS,
            current("gig:log_append_seconds:p99_5m"),
            span=Span.FIVE_MINUTES,
            empty="No events in this period",
            limit=Limit(0.25, "LogAppendsSlow"),
        ),
        lines(
            "Event loop utilisation",
            "The share of time that the busiest process is working. From 85 %, requests queue and uploads slow.",
            Unit.SHARE,
            {"utilisation": "max(gig:event_loop_busy:ratio5m)", "backpressure": "max(gig_backpressure)"},
            span=Span.FIVE_MINUTES,
            empty=NO_PROCESS,
            limit=Limit(0.85, "EventLoopSaturated"),
        ),
        lines(
            "Queueing delay",
            "How long new requests and timers wait in the busiest process. Request latency does not include this.",
            Unit.SECONDS,
            {
                "new requests, p90": "max(gig:grpc_queue_seconds:p90_5m)",
                "event loop lag, p99": "max(gig:event_loop_lag_seconds:p99_5m)",
            },
            span=Span.FIVE_MINUTES,
            empty=NO_PROCESS,
            limit=Limit(0.25, "EventLoopSaturated"),
        ),
        lines(
            "Matching time by stage",
            "Estimated p90 duration of each stage in a matching round.",
            Unit.SECONDS,
            {"{{stage}}": quantile(0.9, "gig_round_stage_seconds", by="stage")},
            empty="No matching rounds in this period",
        ),
    ),
)

INPUTS = Row(
    "Are locations and routes up to date?",
    (
        number(
            "Connected couriers", "Couriers whose app has an open stream.", Unit.COUNT, current("gig_courier_streams")
        ),
        number(
            "Duplicate connections",
            "How often a courier who already had an open stream connected again.",
            Unit.PER_HOUR,
            f"3600 * sum(rate({select_series('gig_courier_takeovers_total')}[{PERIOD}]))",
        ),
        lines(
            "Location age",
            "90% of positions are newer than this. Large markets ask idle couriers for fewer updates.",
            Unit.SECONDS,
            current("gig_ping_age_seconds", 'share="0.9"'),
            empty="No couriers online in this period",
            limit=Limit(120, "PositionsStale"),
        ),
        lines(
            "Location age seen by clients",
            "90% of the positions that waiting clients see are newer than this.",
            Unit.SECONDS,
            current("gig_watched_position_age_seconds", 'share="0.9"'),
            empty="No client is watching a pickup",
        ),
        lines(
            "Location updates per second",
            "Updates that are impossible, stale or out of order are not used.",
            Unit.COUNT,
            {
                "accepted": per_second("gig_locations_total", 'result="accepted"'),
                "not used": per_second("gig_positions_unused_total"),
            },
        ),
        stack(
            "Prices by source",
            "Quotes and placed jobs, by how the trip was measured. Prices use estimates while the router is down.",
            Unit.SHARE,
            {"{{source}}": f"{per_second(PRICES, by='source')} / scalar({per_second(PRICES)})"},
            empty=NO_ROUTER,
        ),
        lines(
            "Routing latency",
            "Estimated p99 latency of router requests.",
            Unit.SECONDS,
            "histogram_quantile(0.99, sum by (le) (rate(gig_router_request_seconds_bucket[$window])))",
            empty=NO_ROUTER,
        ),
    ),
)

SERVER = Board(
    "gig-service",
    "Server",
    "Requests, the event log, location updates and routing.",
    (AVAILABILITY, CALLS, DELAYS, INPUTS),
)

SERVED = 'group by (market) (gig_market_replicas{state="serving"})'
STANDBY = 'group by (market) (gig_market_replicas{state="standby"})'
NO_CLUSTER = "No cluster"

PROCESSES = Row(
    "Is every market served? (all markets)",
    (
        number(
            "Markets served",
            "Markets currently served by a worker process.",
            Unit.COUNT,
            f"count({SERVED})",
            empty=f"{NO_CLUSTER}, or no worker serves a market",
        ),
        number(
            "Markets without a standby",
            "Markets with no other worker process to fail over to.",
            Unit.COUNT,
            f"count({SERVED} unless {STANDBY}) or 0 * count({SERVED})",
            empty=f"{NO_CLUSTER}, or no worker serves a market",
            limit=Limit(1),
        ),
        number(
            "Processes down",
            "Processes that are not responding. They drop out of the count after 10 min.",
            Unit.COUNT,
            'sum(1 - up{job="gig-dispatch"})',
            empty=NO_PROCESS,
            limit=Limit(1, "ProcessLost"),
        ),
        build_alerts_panel("Alerts across all markets", ".*"),
    ),
)

LAGS = Row(
    "Is the cluster keeping up with the selected market?",
    (
        number(
            "Requests to workers",
            "Requests and streams forwarded by edge processes.",
            Unit.CALLS_PER_SECOND,
            f"sum(rate({select_series('gig_edge_calls_total')}[{PERIOD}]))",
            empty=f"{NO_CLUSTER}, or no requests in this period",
        ),
        number(
            "Unpublished events",
            "Events that the change feed has not published.",
            Unit.COUNT,
            current("gig_feed_lag_events"),
            empty="No change feed is running",
        ),
        number(
            "Change feed errors",
            "Failed attempts to publish events, since the feed started.",
            Unit.COUNT,
            total("gig_feed_errors_total"),
            span=Span.LOG,
            empty="No failed attempts",
        ),
        lines(
            "Worker request latency",
            "Round-trip time between an edge process and the worker process.",
            Unit.SECONDS,
            {
                "p50": quantile(0.5, "gig_bus_request_seconds"),
                "p99": quantile(0.99, "gig_bus_request_seconds"),
            },
            empty=f"{NO_CLUSTER}, or no requests in this period",
        ),
        lines(
            "Standby lag",
            "How many events the slowest standby is behind.",
            Unit.COUNT,
            current("gig_standby_lag_events"),
            empty="The market has no standby",
            limit=Limit(10_000, "MarketWithoutStandby"),
        ),
        lines(
            "Change feed lag",
            "Age of the oldest event that the change feed has not published.",
            Unit.SECONDS,
            current("gig_feed_lag_seconds"),
            empty="No change feed is running",
            limit=Limit(60, "FeedBehind"),
        ),
    ),
)

CLUSTER = Board("gig-cluster", "Cluster", "Workers, standbys, the bus and the change feed.", (PROCESSES, LAGS))
