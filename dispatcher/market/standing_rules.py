"""Apply the policy's rules on standing to a courier, and describe what a rule has found."""

from __future__ import annotations

from dispatcher.complete import complete
from dispatcher.deciders import deciders
from dispatcher.enum_names import named_value
from dispatcher.languages import ENGLISH, N_, Language
from dispatcher.market.accounts import Account, cause_of, level_of
from dispatcher.market.state import MarketState
from dispatcher.times import SECOND
from dispatcher.wording.quantities import quantity
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import rating_service_pb2 as rating_pb
from ratings.standing import Breach, Level, StandingCause, breaches


def required_change(state: MarketState, person_id: str) -> rating_pb.StandingChange | None:
    """Return the change of standing that the rules require now, or None.

    Rules only watch an account or ask a human. They do not lower a level that a human has set.
    """
    account = state.account(person_id)
    if account.level >= Level.UNDER_REVIEW:
        return None
    found = _breach(state, person_id, account)
    wanted = found.rule.level if found is not None else Level.GOOD
    set_by_human = account.change is not None and bool(deciders(account.change))
    if wanted == account.level or (wanted < account.level and set_by_human):
        return None
    change = rating_pb.StandingChange(
        person_id=person_id, before=level_of(account.level), after=level_of(wanted), policy_version=state.policy.version
    )
    if found is not None:
        change.rule = found.rule.name
        change.cause = named_value(policy_pb.StandingCause, found.rule.cause.name)
        change.value, change.threshold, change.count = found.value, found.rule.threshold, found.count
    else:
        change.reason = "no rule applies any longer"
    return change


def _breach(state: MarketState, person_id: str, account: Account) -> Breach | None:
    """Return the most severe rule that applies, the first of equals; None if none does."""
    book = state.ratings_of_couriers
    rated = book.rated.get(person_id)
    fresh = (rated.ratings if rated is not None else 0) - account.ratings_judged
    score = book.score(person_id, state.time_us / SECOND, state.score_rules)
    found = breaches(state.standing_rules, score, fresh, account.conduct)
    return max(found, key=lambda breach: breach.rule.level) if found else None


def rule_sentence(change: rating_pb.StandingChange, language: Language = ENGLISH) -> str:
    """Return the rule that led to a change, with the numbers behind it."""
    message, value_format, limit_format = _TEXTS[cause_of(change.cause)]
    value = quantity(format(change.value, value_format), language)
    limit = quantity(format(change.threshold, limit_format), language)
    finding = language.gettext(message, value=value, limit=limit, count=f"{change.count:.0f}")
    return language.gettext("{finding} (rule {name})", finding=finding, name=repr(change.rule))


# Each message with the formats of its value and of its limit.
_TEXTS: dict[StandingCause, tuple[str, str, str]] = complete(
    {
        StandingCause.SCORE_BELOW: (N_("the score of {value} from {count} ratings is below {limit}"), ".2f", "g"),
        StandingCause.RELEASED_SHARE_ABOVE: (
            N_("{value} of about {count} accepted jobs were given up before the pickup, more than {limit}"),
            ".0%",
            ".0%",
        ),
        StandingCause.SAFETY_REPORTS: (
            N_("the weighted number of safety reports is {value} (limit {limit})"),
            ".0f",
            "g",
        ),
        StandingCause.DECLINED_SHARE_ABOVE: (
            N_("{value} of about {count} answered offers were declined, more than {limit}"),
            ".0%",
            ".0%",
        ),
    },
    StandingCause,
    "sentences about the findings of rules on standing",
)
