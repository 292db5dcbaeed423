"""The dashboard about couriers' pay and working time, and the platform's share."""

from __future__ import annotations

from dispatcher.measures.records.couriers import PHASE_TEXTS
from services.observe.boards.parts import Board, Query, Row, each, lines, number, quantile, rate, series, stack

TIME = Row(
    "Time",
    (
        stack(
            "Couriers' time",
            "Number of couriers in each phase, on average.",
            "short",
            *(
                Query(rate("gig_courier_time_seconds_total", "phase", f'phase="{phase}"'), text)
                for phase, text in PHASE_TEXTS.items()
            ),
        ),
        lines(
            "Utilisation",
            "Share of online time that couriers spend on jobs.",
            "percentunit",
            Query(series("gig:utilisation:ratio1h")),
        ),
        lines(
            "Unpaid share of time",
            "Share of online time that no pay line covers.",
            "percentunit",
            Query(series("gig:unpaid_time:ratio1h")),
        ),
        stack(
            "Unpaid time",
            "Number of couriers whose time is unpaid, on average, by cause.",
            "short",
            Query(rate("gig_unpaid_time_seconds_total", "cause"), "{{cause}}"),
        ),
        lines(
            "Unpaid commanded time",
            "Share of the time at the platform's command that is unpaid: with an open offer, in a queue or with a job.",
            "percentunit",
            Query(series("gig:hors_travail:ratio1h")),
        ),
        lines(
            "Unpaid share by courier",
            "Quantiles: a line for 0.9 at 60 % means that 90 % of couriers have an unpaid share of 60 % or less.",
            "percentunit",
            each("gig_courier_unpaid_share", "{{share}}"),
        ),
        lines(
            "Idle periods",
            "90 % of couriers get a job or go offline within this time.",
            "s",
            Query(quantile(0.9, "gig_free_spell_seconds")),
        ),
        lines(
            "Time with an open offer",
            "Share of online time.",
            "percentunit",
            Query(series("gig:with_offer:ratio1h")),
        ),
    ),
)

EARNINGS = Row(
    "Pay",
    (
        lines(
            "Earnings an hour",
            "Without tips, in minor units: by online time, by time from acceptance to completion, and by online time"
            " after the costs of driving.",
            "short",
            each("gig:earnings_per_online_hour:minor1h", "online"),
            each("gig:earnings_per_engaged_hour:minor1h", "engaged"),
            each("gig_courier_net_hourly_earnings", "online, after costs"),
        ),
        lines(
            "Mean of couriers this week",
            "Mean over couriers of their earnings an hour, in minor units.",
            "short",
            each("gig_courier_hourly_earnings_mean", "{{basis}}"),
        ),
        stack(
            "Pay by line",
            "Minor units each second.",
            "short",
            Query(rate("gig_pay_minor_total", "line"), "{{line}}"),
        ),
        lines(
            "Couriers below the floor",
            "Share of couriers who earn less an hour than the policy's floor, of those online for an hour or more this"
            " week.",
            "percentunit",
            each("gig_courier_below_floor_ratio", "{{basis}}"),
        ),
        lines(
            "Inequality",
            "Of this week's hourly earnings. 0 means that all couriers earn the same.",
            "short",
            each("gig_courier_earnings_gini", "Gini"),
            each("gig_courier_earnings_theil", "Theil"),
        ),
        lines(
            "Fairness gap",
            "Difference between a courier's share of all earnings and their share of all online time.",
            "percentunit",
            each("gig_courier_fairness_gap", "{{statistic}}"),
        ),
        lines(
            "Pay for similar jobs",
            "Coefficient of variation: 0 means that similar jobs pay the same.",
            "percentunit",
            each("gig_pay_dispersion", "per {{per}}"),
        ),
        lines(
            "Pay explained by the work",
            "R² of pay on minutes and kilometres: 100 % means that they explain it fully.",
            "percentunit",
            each("gig_pay_coupling_r2", "{{kind}}"),
        ),
    ),
)

PLATFORM = Row(
    "The platform's share",
    (
        lines(
            "Take rate",
            "Share of fares after tax that the platform keeps.",
            "percentunit",
            each("gig:take_rate:ratio1h", "{{kind}}"),
        ),
        lines(
            "Take rate of jobs",
            "Half of the jobs, and 90 % of them, have at most this take rate.",
            "percentunit",
            Query(quantile(0.5, "gig_job_take_rate"), "50 %"),
            Query(quantile(0.9, "gig_job_take_rate"), "90 %"),
        ),
        lines(
            "Surge paid to couriers",
            "Share of what surge adds to fares.",
            "percentunit",
            Query(series("gig:surge_pass_through:ratio1h")),
        ),
        number(
            "Losers of the last policy change",
            "Share of couriers who earn less an hour than under the policy before.",
            "percentunit",
            Query(series("gig_policy_losers_ratio")),
        ),
        number(
            "Change of mean earnings",
            "Minor units an hour since the last policy change. The mean can rise while many couriers earn less.",
            "short",
            Query(series("gig_policy_mean_change")),
        ),
    ),
)

PAY = Board(
    "gig-pay",
    "Pay and time",
    "Couriers' pay and working time, and the platform's share.",
    (TIME, EARNINGS, PLATFORM),
)
