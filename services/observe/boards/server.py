"""The dashboard about calls, the log and the server process."""

from __future__ import annotations

from services.observe.boards.parts import Board, Query, Row, each, lines, rate, series

CALLS = Row(
    "Calls",
    (
        lines("Calls", "Calls each second, by method.", "reqps", Query("gig:grpc_calls:rate5m", "{{method}}")),
        lines(
            "Errors",
            "Share of calls that failed because of the server, by method.",
            "percentunit",
            Query("gig:grpc_errors:ratio5m", "{{method}}"),
        ),
        lines(
            "Duration",
            "99 % of calls end within this time, by method.",
            "s",
            Query("gig:grpc_call_seconds:p99_5m", "{{method}}"),
        ),
        lines(
            "Rejected by a limit",
            "Calls and streams each second, by limit.",
            "reqps",
            Query("sum by (limit) (rate(gig_refused_total[$__rate_interval]))", "{{limit}}"),
        ),
        lines(
            "Open streams",
            "Streams of couriers, and watches of jobs.",
            "short",
            each("gig_courier_streams", "courier streams"),
            each("gig_job_watches", "watches of jobs"),
        ),
    ),
)

LOG = Row(
    "Log and tables",
    (
        lines(
            "Duration of appends",
            "99 % of appends to the log end within this time.",
            "s",
            Query(series("gig:log_append_seconds:p99_5m")),
        ),
        lines(
            "Events per append",
            "Mean number of events that are written together.",
            "short",
            Query(f"{rate('gig_log_append_events_sum', 'market')} / {rate('gig_log_append_events_count', 'market')}"),
        ),
        lines(
            "Events behind",
            "Events that are not yet on the log, in the tables or in a snapshot.",
            "short",
            each("gig_log_pending_events", "not yet on the log"),
            each("gig_projection_lag_events", "not yet in the tables"),
            each("gig_snapshot_lag_events", "since the last snapshot"),
        ),
        lines(
            "Database connections",
            "Connections to PostgreSQL, by state.",
            "short",
            Query("gig_database_connections", "{{state}}"),
        ),
    ),
)

ROUTER = Row(
    "Router",
    (
        lines("Router up", "1 while the router responds, by profile.", "short", each("gig_router_up", "{{profile}}")),
        lines(
            "Duration of routes",
            "99 % of requests to a router end within this time.",
            "s",
            Query("histogram_quantile(0.99, sum by (le) (rate(gig_router_request_seconds_bucket[$__rate_interval])))"),
        ),
        lines(
            "Prices by source",
            "Quotes and placed jobs each second, by what measured their trip.",
            "reqps",
            Query(rate("gig_road_prices_total", "source"), "{{source}}"),
        ),
    ),
)

PROCESS = Row(
    "Process",
    (
        lines(
            "Event loop lag",
            "99 % of timers run at most this much too late.",
            "s",
            Query("gig:event_loop_lag_seconds:p99_5m"),
        ),
        lines(
            "Position updates",
            "Position updates each second, by result.",
            "reqps",
            Query(rate("gig_locations_total", "result"), "{{result}}"),
        ),
        lines(
            "Age of positions",
            "Quantiles of the time since the last position update of couriers online.",
            "s",
            each("gig_ping_age_seconds", "{{share}}"),
        ),
        lines(
            "Accepting calls",
            "1 while the market accepts calls, else 0.",
            "short",
            Query(series("gig_market_accepting")),
        ),
        lines("Clock", "Market seconds in each real second.", "short", Query(series("gig_clock_speed"))),
    ),
)

SERVER = Board(
    "gig-service",
    "Server",
    "Calls, the log, and the server process.",
    (CALLS, LOG, ROUTER, PROCESS),
)
