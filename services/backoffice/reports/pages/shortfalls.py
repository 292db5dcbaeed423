"""Flag policy parameters that fall short of Directive (EU) 2024/2831 or of the policy's own pay floors."""

from __future__ import annotations

from dispatcher.core.times import HOUR_US, SECOND, duration_us
from dispatcher.languages import N_
from dispatcher.policy.defaults import REPLY_WITHIN_S
from dispatcher.pricing import floors
from gig.v1 import policy_pb2 as policy_pb


def find_shortfalls(policy: policy_pb.Policy, day: str) -> list[str]:
    """Return an untranslated warning for each shortfall on ``day`` (ISO 8601), including which parameter to fix."""
    doubtful_rates = floors.find_doubtful_rates(policy.floors, day)
    is_wage_below_floor = any(
        0 < policy.employment.hourly_wage < floors.get_terms_on(floor, day).compute_due(HOUR_US, 0)
        for floor in policy.floors
        if floor.counts in floors.TIME_ONLINE
    )

    checks = (
        (
            bool(policy.matching.matcher),
            N_(
                "Article 9(1)(b)(iii) requires the main parameters of decisions, but the program does not know those "
                "of the algorithm in matching.matcher. The operator must attach them."
            ),
        ),
        (
            not duration_us(policy.notice_period),
            N_(
                "Article 9(3) requires information before a change, but this policy can change at once. The operator "
                "should set notice_period."
            ),
        ),
        (
            not policy.notice.contact.strip(" ."),
            N_(
                "Article 11(1) requires a contact person, but this policy names none. The operator should set "
                "notice.contact."
            ),
        ),
        (
            duration_us(policy.reviews.answer_within) > REPLY_WITHIN_S * SECOND,
            N_(
                "Article 11(2) requires a reply within two weeks, but this policy allows longer. The operator should "
                "shorten reviews.answer_within."
            ),
        ),
        (
            not policy.reviews.compensation_limit_minor_units,
            N_(
                "Article 11(3) requires compensation if a decision cannot be corrected, but reviewers can award none. "
                "The operator should set reviews.compensation_limit_minor_units."
            ),
        ),
        (
            any(rate.is_expired for rate in doubtful_rates),
            N_(
                "The rates of a pay floor are past their last known day, so the law may require more. "
                "The operator should add the present rates to new_rates."
            ),
        ),
        (
            is_wage_below_floor,
            N_(
                "The hourly wage is below the pay floor for time online, and wages get no top-up. "
                "The operator should check employment.hourly_wage."
            ),
        ),
    )
    return [message for falls_short, message in checks if falls_short]
