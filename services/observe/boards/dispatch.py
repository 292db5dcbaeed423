"""The dashboard about offers, matching rounds and nudges."""

from __future__ import annotations

from services.observe.boards.parts import Board, Query, Row, each, lines, number, quantile, rate, series, stack

OFFERS = Row(
    "Offers",
    (
        number(
            "Accepted offers",
            "Share of the offers that closed in the last hour.",
            "percentunit",
            Query(series("gig:acceptance:ratio1h")),
        ),
        number(
            "Complete offers",
            "Share of offers that show pay, distances, durations and destination. It must be 100 %.",
            "percentunit",
            Query(series("gig:information_at_offer:ratio")),
        ),
        stack(
            "Offers closed",
            "Offers closed each second, by outcome.",
            "reqps",
            Query(rate("gig_offers_total", "outcome"), "{{outcome}}"),
        ),
        lines(
            "Time to answer",
            "The time that couriers take to answer an offer, and the time that they have.",
            "s",
            Query(quantile(0.9, "gig_offer_answer_seconds"), "90 % answer within"),
            Query(quantile(0.5, "gig_offer_window_seconds"), "time given"),
        ),
        lines(
            "Offers per hour online",
            "Offers that a courier gets in an hour online.",
            "short",
            Query(series("gig:offers_per_online_hour:ratio1h")),
        ),
        lines(
            "Wait for the next offer",
            "90 % of couriers get their next offer within this time.",
            "s",
            Query(quantile(0.9, "gig_next_offer_seconds", "after"), "after {{after}}"),
        ),
        number(
            "Extra wait after declining",
            "How much longer the next offer takes after a decline than after a job, at similar places and hours. The"
            " cause may be another one.",
            "s",
            Query(series("gig_decline_penalty_seconds")),
        ),
        lines(
            "Best-scored tenth of couriers",
            "Their share of offers and their share of online time. The two are equal if scores make no difference.",
            "percentunit",
            each("gig_best_scored_share", "{{of}}"),
        ),
    ),
)

ROUNDS = Row(
    "Rounds",
    (
        lines(
            "Rounds",
            "Matching rounds and their results each second.",
            "reqps",
            Query(rate("gig_rounds_total", "result"), "{{result}}"),
        ),
        lines(
            "Stages of a round",
            "90 % of rounds finish a stage within this time.",
            "s",
            each("gig:round_stage_seconds:p90_5m", "{{stage}}"),
        ),
        lines(
            "Fallbacks",
            "Rounds each second that were decided without the solver.",
            "reqps",
            Query(rate("gig_solver_fallbacks_total", "market")),
        ),
        lines(
            "Needs attention",
            "Items that OversightService/ListAttention lists, by kind.",
            "short",
            each("gig_attention_items", "{{kind}}"),
        ),
        lines(
            "Set aside",
            "Items each second that could not be computed, by the task that found them.",
            "reqps",
            Query(rate("gig_set_aside_total", "loop"), "{{loop}}"),
        ),
        lines(
            "Deadhead share",
            "Share of kilometres that couriers drive without a job.",
            "percentunit",
            Query(series("gig:deadhead:ratio1h")),
        ),
        stack(
            "Trips and the travel model",
            "Completed trips each second: learned from, or left out as too short, too fast or too slow.",
            "reqps",
            Query(rate("gig_trips_total", "use"), "{{use}}"),
        ),
    ),
)

NUDGES = Row(
    "Nudges",
    (
        lines(
            "Nudges",
            "Nudges closed each second, by outcome.",
            "reqps",
            Query(rate("gig_nudges_total", "outcome"), "{{outcome}}"),
        ),
        lines(
            "Earnings after a nudge",
            "Earned within 30 minutes by couriers who followed a nudge and by those who did not, in minor units.",
            "short",
            each("gig:nudge_earnings:minor", "{{outcome}}"),
        ),
        number(
            "Followed nudges",
            "Share of the nudges that ended without a job.",
            "percentunit",
            Query(series("gig:nudges_followed:ratio")),
        ),
    ),
)

DISPATCH = Board(
    "gig-dispatch",
    "Dispatch quality",
    "Offers and their answers, matching rounds, and nudges.",
    (OFFERS, ROUNDS, NUDGES),
)
