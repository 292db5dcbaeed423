"""Change the standing of accounts: rules can put one on watch or under review. Only a human restricts or ends it."""

from __future__ import annotations

from dispatcher.core import commands
from dispatcher.core.complete import complete
from dispatcher.core.messages import named_value
from dispatcher.core.times import SECOND, span, timestamp
from dispatcher.explain.languages import ENGLISH, N_, Language
from dispatcher.explain.wording.quantities import quantity
from dispatcher.market.couriers import decide as couriers
from dispatcher.market.engine.drafts import Drafts
from dispatcher.market.engine.state import MarketState
from dispatcher.market.reviews.procedure import open_review
from dispatcher.market.reviews.state import Account, cause_of, level_of
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import rating_service_pb2 as rating_pb
from gig.v1 import transparency_service_pb2 as transparency_pb
from ratings.standing import Breach, Level, StandingCause, breaches

# --- Findings of rules


def required_change(state: MarketState, person_id: str) -> rating_pb.StandingChange | None:
    """Return the change of standing that the rules require now, or None.

    Rules can only put an account on watch or under review. They never ease a level that a human has set.
    """
    account = state.account(person_id)
    if account.level >= Level.UNDER_REVIEW:
        return None
    found = _breach(state, person_id, account)
    wanted = found.rule.level if found is not None else Level.GOOD
    if wanted == account.level or (wanted < account.level and account.is_set_by_human):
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
    """Return the most severe breach of a rule, or None. In a tie, the first rule wins."""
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


# --- Changes of standing


def change_standing_by_rule(state: MarketState, person_id: str, now_us: int, drafts: Drafts) -> None:
    """Apply the finding of a rule: change the account's level, and open a review if the rule requires one."""
    change = state.found[person_id]
    decision_id = _change_standing(state, change, now_us, drafts)
    if change.after == policy_pb.STANDING_LEVEL_UNDER_REVIEW:
        open_review(
            state,
            drafts,
            now_us,
            transparency_pb.Review(
                kind=transparency_pb.REVIEW_KIND_STANDING,
                subject_id=person_id,
                decision_id=decision_id,
                decision_kind=transparency_pb.DECISION_KIND_STANDING,
                statement=rule_sentence(change),
            ),
        )


def change_standing_by_human(state: MarketState, change: rating_pb.StandingChange, now_us: int, drafts: Drafts) -> str:
    """Apply the decision of a named human, and return its id. A restricted or ended account goes offline."""
    decision_id = _change_standing(state, change, now_us, drafts)
    courier = state.couriers.get(state.former.present_id(change.person_id))
    restricted = change.after in (policy_pb.STANDING_LEVEL_RESTRICTED, policy_pb.STANDING_LEVEL_ENDED)
    if restricted and courier is not None and courier.state != courier_pb.COURIER_STATE_OFFLINE and not courier.closing:
        reason = "a human restricted or ended the account"
        leave = commands.GoOffline(courier_id=courier.courier_id, reason=reason, fault=job_pb.FAULT_PLATFORM)
        couriers.go_offline(state, leave, now_us, drafts)
    return decision_id


def _change_standing(state: MarketState, change: rating_pb.StandingChange, now_us: int, drafts: Drafts) -> str:
    event = drafts.add(standing_changed=events_pb.StandingChanged(change=change))
    event.standing_changed.decision_id = drafts.new_id("standing", event)
    until = timestamp(now_us + span(state.policy.standing.contest_within))
    event.standing_changed.contest_by_time.CopyFrom(until)
    return str(event.standing_changed.decision_id)
