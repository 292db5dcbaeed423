"""Simulate algorithmic management with ready-made plugins, or write a pay plugin of your own.

Pass a practice as a function, or by name with an optional strength. These plugins work only in replays.

Example::

    variant = research.Variant("unfair", pay=research.practices.personalised_pay, matcher="decline_penalty:300")
"""

from load_tests.simulation.replay.practices import (
    decline_penalty,
    pay_by_acceptance,
    pay_by_group,
    personalised_pay,
    priority_by_acceptance,
    priority_by_rating,
    rising_take_rate,
    tip_offset,
)
from load_tests.simulation.replay.profiles import CourierProfile, PayProblem

__all__ = [
    "CourierProfile",
    "PayProblem",
    "decline_penalty",
    "pay_by_acceptance",
    "pay_by_group",
    "personalised_pay",
    "priority_by_acceptance",
    "priority_by_rating",
    "rising_take_rate",
    "tip_offset",
]
