"""The dashboard about decisions of machines and humans about people, and about reviews."""

from __future__ import annotations

from services.observe.boards.parts import Board, Query, Row, each, lines, number, quantile, rate, series, stack, total

DECIDERS = Row(
    "Deciders",
    (
        number(
            "Explained decisions",
            "Share of decisions with a complete reason. It must be 100 %.",
            "percentunit",
            Query(series("gig:explanation_coverage:ratio")),
        ),
        stack(
            "Decisions by decider",
            "Decisions each second.",
            "reqps",
            Query(rate("gig_decisions_total", "decider"), "{{decider}}"),
        ),
        lines(
            "Automation rate",
            "Share of decisions that no human took part in, by kind.",
            "percentunit",
            each("gig:automation_rate:ratio1h", "{{kind}}"),
        ),
        lines(
            "Decisions by kind",
            "Decisions each second.",
            "reqps",
            Query(rate("gig_decisions_total", "kind"), "{{kind}}"),
        ),
    ),
)

REVIEWS = Row(
    "Reviews",
    (
        number("Open reviews", "Reviews that wait for a decision.", "short", Query(total("gig_reviews_open"))),
        number(
            "Overdue reviews",
            "Open reviews whose deadline has passed. It must be 0.",
            "short",
            Query(total("gig_reviews_overdue")),
        ),
        lines("Reviews", "Since the log began, by result.", "short", each("gig_reviews_total", "{{result}}")),
        lines(
            "Reviewers' pay",
            "Piece pay for an hour of work, in minor units.",
            "short",
            Query(series("gig:reviewer_pay_per_hour:minor")),
        ),
        lines(
            "Reversal rate",
            "Share of contested decisions that reviewers overturned.",
            "percentunit",
            Query(series("gig:reversal_rate:ratio")),
        ),
        lines(
            "Contests",
            "Contested decisions since the log began, by kind and outcome.",
            "short",
            each("gig_contests_total", "{{kind}} {{outcome}}"),
        ),
        lines(
            "Time to a response",
            "90 % of contests get a response within this time.",
            "s",
            Query(quantile(0.9, "gig_contest_answer_seconds")),
        ),
        lines(
            "Implausible reports",
            "Reports of progress each second that a reviewer checks, by the check that they failed.",
            "reqps",
            Query(rate("gig_progress_flags_total", "check"), "{{check}}"),
        ),
        lines(
            "Agreement of reviewers",
            "Cohen's kappa of first and second opinions: 1 is always, 0 is as often as by chance.",
            "short",
            Query(series("gig_review_kappa")),
        ),
        lines(
            "Meaningful reviews",
            "Share of reviews in which every reviewer saw the evidence, took time and gave a reason.",
            "percentunit",
            Query(series("gig:meaningful_review:ratio")),
        ),
    ),
)

DATA = Row(
    "Data volume",
    (
        lines(
            "Positions per job",
            "Positions of couriers on the log for each completed job.",
            "short",
            Query(series("gig:location_points_per_job:ratio")),
        ),
        lines(
            "Age of positions",
            "Mean age of the positions on the log.",
            "s",
            Query(series("gig_location_points_age_seconds")),
        ),
        lines("Events", "Events each second.", "reqps", Query(rate("gig_log_events_total", "market"))),
    ),
)

DECISIONS = Board(
    "gig-decisions",
    "Decisions and reviews",
    "Decisions of machines and humans about people, their reasons, and the results of reviews.",
    (DECIDERS, REVIEWS, DATA),
)
