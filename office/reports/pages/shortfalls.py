"""Flag policy parameters that fall short of Directive (EU) 2024/2831 or of the policy's own pay floors."""

from dispatcher.core.times import HOUR_US, SECOND, duration_us
from dispatcher.languages import N_
from dispatcher.policy.defaults import REPLY_WITHIN_S
from dispatcher.pricing import floors
from gig.v1 import pb


def find_shortfalls(policy: pb.Policy, day: str) -> list[str]:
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
                "Article 9(1)(b)(iii) requires the main parameters behind decisions to be disclosed, but the system "
                "does not know which ones the algorithm in matching.matcher uses. The operator must attach them."
            ),
        ),
        (
            not duration_us(policy.notice_period),
            N_(
                "Article 9(3) requires advance notice of changes, but this policy can be changed with immediate "
                "effect. The operator should set notice_period."
            ),
        ),
        (
            not policy.notice.contact.strip(" ."),
            N_(
                "Article 11(1) requires a contact person, but this policy does not specify one. The operator should "
                "set notice.contact."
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
                "Article 11(3) requires compensation if a decision cannot be corrected, but reviewers cannot award "
                "any. The operator should set reviews.compensation_limit_minor_units."
            ),
        ),
        (
            any(rate.is_expired for rate in doubtful_rates),
            N_(
                "Some pay floor rates are out of date, so the legal minimum may be higher. The operator should add "
                "the current rates to new_rates."
            ),
        ),
        (
            is_wage_below_floor,
            N_(
                "The hourly wage is below the pay floor for time online, and wages are not topped up. The operator "
                "should check employment.hourly_wage."
            ),
        ),
    )
    return [message for falls_short, message in checks if falls_short]
