"""The dashboard about ratings and their consequences."""

from __future__ import annotations

from services.observe.boards.parts import Board, Query, Row, each, lines, rate, series, stack, total

SCORES = Row(
    "Ratings",
    (
        lines(
            "Jobs rated",
            "Share of completed jobs that clients and couriers rate.",
            "percentunit",
            each("gig:jobs_rated:ratio1h", "{{rater}}"),
        ),
        lines(
            "Rating inflation",
            "Mean stars of clients' ratings, and their entropy in bits. 2.32 bits means that all numbers of stars are"
            " equally common.",
            "short",
            each("gig_rating_inflation", "{{statistic}}", 'statistic=~"mean_stars|entropy_bits"'),
        ),
        lines(
            "Five stars",
            "Share of clients' ratings.",
            "percentunit",
            Query(series("gig_rating_inflation", 'statistic="five_star_share"')),
        ),
        lines(
            "Rater leniency",
            "How much the strictness of raters differs (standard deviation), and how much the correction for it changes"
            " scores. Both in stars.",
            "short",
            each("gig_rater_leniency_sd", "leniency"),
            each("gig_score_correction", "change of scores"),
        ),
        stack(
            "Excluded ratings",
            "Ratings each second that do not count, by cause.",
            "reqps",
            Query(rate("gig_ratings_excluded_total", "cause"), "{{cause}}"),
        ),
        lines(
            "Couriers near a threshold",
            "Share of couriers whose score is within 0.1 stars of a threshold of the rules on standing.",
            "percentunit",
            Query(series("gig_rating_pressure_ratio")),
        ),
        lines(
            "One-star ratings until review",
            "How many one-star ratings would bring a courier's score below the threshold for a review.",
            "short",
            each("gig_threshold_fragility_ratings", "{{statistic}}"),
        ),
        lines(
            "Ratings with a consequence",
            "Share of ratings after which a rule changed the standing, by the rated side.",
            "percentunit",
            each("gig:rating_consequence:ratio", "{{rated}}"),
        ),
    ),
)

STANDING = Row(
    "Standing",
    (
        stack(
            "Accounts not in good standing",
            "Accounts by standing.",
            "short",
            each("gig_accounts", "{{standing}}", 'standing!="good"'),
        ),
        lines(
            "Changes of standing",
            "Changes since the log began, by new standing and decider.",
            "short",
            Query(total("gig_standing_changes_total", by="standing, decider"), "{{standing}} by {{decider}}"),
        ),
        lines(
            "Time locked out",
            "Time for which active couriers could not go online, as a share of that and all online time.",
            "percentunit",
            Query(series("gig:lockout:ratio")),
        ),
        lines(
            "Lockouts with short notice",
            "Share of lockouts of which the courier knew for less than 72 hours.",
            "percentunit",
            Query(series("gig:lockout_short_notice:ratio")),
        ),
        lines(
            "Couriers who left",
            "Share of couriers not seen for 28 days after a decision about their standing, after a bad week, or after"
            " any other week.",
            "percentunit",
            each("gig:exits:ratio", "{{cohort}}"),
        ),
        lines(
            "Long shifts",
            "Shifts since the log began that lasted so many hours or more.",
            "short",
            each("gig_long_spells_total", "{{at_least}}"),
        ),
    ),
)

RATINGS = Board(
    "gig-rating",
    "Ratings and standing",
    "Ratings of people, and the standing of their accounts.",
    (SCORES, STANDING),
)
