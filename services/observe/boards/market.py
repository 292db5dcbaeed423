"""The dashboard about demand, supply and waiting times."""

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

MARKET = Board(
    "gig-market",
    "Market health",
    "Demand, supply and waiting times.",
    (
        alerts(),
        Row(
            "Now",
            (
                number(
                    "Waiting jobs",
                    "Jobs that wait for a courier or for a courier's answer.",
                    "short",
                    Query(total("gig_jobs", 'state=~"queued|offered"')),
                ),
                number(
                    "Longest wait",
                    "Waiting time of the oldest waiting job. An alert fires after 15 minutes.",
                    "s",
                    Query(f"max({series('gig_oldest_waiting_job_seconds')})"),
                ),
                number("Couriers online", "Couriers in all states.", "short", Query(total("gig_couriers"))),
                number(
                    "Free couriers",
                    "Couriers online who wait for jobs.",
                    "short",
                    Query(total("gig_couriers", 'state="free"')),
                ),
                number("Policy", "Version of the policy in force.", "short", Query(series("gig_policy_version"))),
            ),
        ),
        Row(
            "Demand and supply",
            (
                stack(
                    "Live jobs",
                    "Jobs that have not ended, by state.",
                    "short",
                    Query(total("gig_jobs", by="state"), "{{state}}"),
                ),
                stack(
                    "Couriers",
                    "Couriers online, by state.",
                    "short",
                    Query(total("gig_couriers", by="state"), "{{state}}"),
                ),
                lines(
                    "Jobs placed",
                    "Jobs placed each second, by kind.",
                    "reqps",
                    Query(rate("gig_jobs_placed_total", "kind"), "{{kind}}"),
                ),
                lines(
                    "Jobs ended",
                    "Jobs ended each second, by final state.",
                    "reqps",
                    Query(rate("gig_jobs_ended_total", "state"), "{{state}}"),
                ),
            ),
        ),
        Row(
            "Waits",
            (
                lines(
                    "Wait for a courier",
                    "Time from placing a job to its acceptance.",
                    "s",
                    Query(quantile(0.5, "gig_wait_for_accept_seconds"), "50 % within"),
                    Query(quantile(0.9, "gig_wait_for_accept_seconds"), "90 % within"),
                ),
                lines(
                    "Wait for the pickup",
                    "Time from placing a job to its pickup.",
                    "s",
                    Query(quantile(0.5, "gig_wait_for_pickup_seconds"), "50 % within"),
                    Query(quantile(0.9, "gig_wait_for_pickup_seconds"), "90 % within"),
                ),
                lines(
                    "Error of expected times",
                    "Mean difference between actual times and those that clients expected when a courier accepted.",
                    "s",
                    Query(
                        f"{rate('gig_expected_time_error_seconds_sum', 'stop')}"
                        f" / {rate('gig_expected_time_error_seconds_count', 'stop')}",
                        "{{stop}}",
                    ),
                ),
                lines(
                    "Bias of expected times",
                    "Mean delay against the times that clients expected, since the log began. Below 0 is too early.",
                    "s",
                    each("gig_expected_time_bias_seconds", "{{stop}}"),
                ),
                lines(
                    "Differences between areas",
                    "The highest value of an area divided by the lowest. 1 means that all areas are equal.",
                    "short",
                    each("gig_area_disparity_ratio", "{{of}}"),
                ),
                lines(
                    "Wait by area",
                    "Mean time from placing a job to its pickup, by class of zone.",
                    "s",
                    each("gig_area_value", "{{area}}", 'of="wait"'),
                ),
            ),
        ),
    ),
)
