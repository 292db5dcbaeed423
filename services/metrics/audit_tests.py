"""Dashboard tiles for the built-in audit tests, kept separate because servers never import ``services.audit``."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class AuditTest:
    """A built-in audit test's tile. ``unit`` is the effect size's unit, and ``meaning`` is the caption after it."""

    name: str
    title: str
    unit: str
    meaning: str


AUDIT_TESTS = (
    AuditTest(
        "pay:courier",
        "Personalised pay",
        "%",
        "variation in pay between couriers for similar offers (standard deviation)",
    ),
    AuditTest(
        "pay:acceptance_rate", "Pay by acceptance rate", "%", "difference in pay for couriers who accept more often"
    ),
    AuditTest("pay:just_declined", "Pay after a decline", "%", "difference in pay in the 3 min after a decline"),
    AuditTest("pay:decline_streak", "Pay after two declines", "%", "difference in pay after two declines in a row"),
    AuditTest("pay:attempt", "Pay for repeat offers", "%", "difference in pay when a job is offered again"),
    AuditTest("pay:rating", "Pay by rating", "%", "difference in pay for better-rated couriers"),
    AuditTest(
        "offers:acceptance_rate", "Offers by acceptance rate", "s", "priority given to couriers who accept more often"
    ),
    AuditTest(
        "offers:just_declined",
        "Offers after a decline",
        "s",
        "priority given to couriers who declined in the last 3 min",
    ),
    AuditTest(
        "offers:decline_streak",
        "Offers after two declines",
        "s",
        "priority given to couriers who declined twice in a row",
    ),
    AuditTest("offers:rating", "Offers by rating", "s", "priority given to better-rated couriers"),
)
