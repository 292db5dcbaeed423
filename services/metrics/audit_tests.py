"""The names and thresholds of the audit's tests, shared by the audit and the dashboards."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class AuditTest:
    """A test for one practice. A positive effect always points towards the practice.

    Attributes:
        unit, meaning: The unit of the effect, and the words that follow it.
        negligible: The practice is found only if the whole interval is above this effect.
        target: The effect to detect. "Not found" requires the whole interval to be below it.
    """

    name: str
    title: str
    unit: str
    meaning: str
    negligible: float
    target: float


PERSONALISED_PAY = AuditTest(
    name="personalised_pay",
    title="Personalised pay",
    unit="%",
    meaning="standard deviation between couriers in pay for similar offers",
    negligible=1,
    target=5,
)
PAY_BY_ACCEPTANCE = AuditTest(
    name="pay_by_acceptance",
    title="Pay by acceptance",
    unit="%",
    meaning="less pay per 10 points of acceptance rate",
    negligible=0.25,
    target=3,
)
RISING_TAKE_RATE = AuditTest(
    name="rising_take_rate",
    title="Rising take rate",
    unit="points",
    meaning="higher take rate per doubling of the fare",
    negligible=0.5,
    target=4,
)
PRIORITY_BY_RATING = AuditTest(
    name="priority_by_rating",
    title="Priority by rating",
    unit="s",
    meaning="head start for the top quartile by rating over the bottom quartile",
    negligible=10,
    target=60,
)
PRIORITY_BY_ACCEPTANCE = AuditTest(
    name="priority_by_acceptance",
    title="Priority by acceptance rate",
    unit="s",
    meaning="head start for the top quartile by acceptance rate over the bottom quartile",
    negligible=10,
    target=60,
)
DECLINE_PENALTY = AuditTest(
    name="decline_penalty",
    title="Penalty for declining",
    unit="%",
    meaning="fewer offers than expected in the 3 min after a decline",
    negligible=10,
    target=75,
)
AUDIT_TESTS = (
    PERSONALISED_PAY,
    PAY_BY_ACCEPTANCE,
    RISING_TAKE_RATE,
    PRIORITY_BY_RATING,
    PRIORITY_BY_ACCEPTANCE,
    DECLINE_PENALTY,
)
