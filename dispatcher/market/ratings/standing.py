"""Change an account's standing. Rules can put it on watch or under review, but only a human can restrict or end it."""

from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.core.times import duration_us, timestamp
from dispatcher.languages import ENGLISH, N_, Language, quantities
from dispatcher.market.couriers import decide as couriers
from dispatcher.market.reservations.decide import end_employee_pins
from dispatcher.market.shared.review_procedure import open_review
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.standing import cause_from_proto
from gig.v1 import pb
from ratings.standing import StandingCause

# --- Describing findings


def describe_standing_rule(change: pb.StandingChange, language: Language = ENGLISH) -> str:
    """Describe the rule that triggered a standing change, including the supporting figures."""
    message, value_format, limit_format = _TEXTS[cause_from_proto(change.cause)]
    value = _format_number(change.value, value_format, language)
    limit = _format_number(change.threshold, limit_format, language)
    finding = language.gettext(message, value=value, limit=limit, count=round(change.count))
    if change.margin:
        message = N_("{finding}, even allowing a margin of error of {margin} stars")
        finding = language.gettext(message, finding=finding, margin=_format_number(change.margin, ".2f", language))
    return finding


def _format_number(value: float, format_spec: str, language: Language) -> str:
    if format_spec == "%":
        return language.percent(round(100 * value) / 100)
    return quantities.format_number(value, language, format_spec)


# Each entry is (message, value format, limit format).
_TEXTS: dict[StandingCause, tuple[str, str, str]] = require_exhaustive(
    {
        StandingCause.SCORE_BELOW: (N_("the score of {value}, based on {count} ratings, is below {limit}"), ".2f", "g"),
        StandingCause.RELEASED_SHARE_ABOVE: (
            N_("the share of jobs abandoned before pickup is {value} over about {count} jobs (the limit is {limit})"),
            "%",
            "%",
        ),
        StandingCause.SAFETY_REPORTS: (
            N_("the safety reports add up to {value} (the limit is {limit})"),
            ".0f",
            "g",
        ),
        StandingCause.DECLINED_SHARE_ABOVE: (
            N_("the decline rate is {value} over about {count} offers (the limit is {limit})"),
            "%",
            "%",
        ),
    },
    StandingCause,
    "sentences about the findings of rules on standing",
)


# --- Standing changes


def change_standing_by_rule(state: MarketState, person_id: str, now_us: int, drafts: Drafts) -> None:
    """Update an account's standing from a rule's finding, and open a review if the rule requires one."""
    change = state.standing.findings[person_id]
    decision_id = _change_standing(state, change, now_us, drafts)

    if change.after == pb.STANDING_LEVEL_UNDER_REVIEW:
        review = pb.Review(
            kind=pb.REVIEW_KIND_STANDING,
            subject_id=person_id,
            decision_id=decision_id,
            decision_kind=pb.DECISION_KIND_STANDING,
            statement=describe_standing_rule(change),
        )
        open_review(state, drafts, now_us, review)


def change_standing_by_human(state: MarketState, change: pb.StandingChange, now_us: int, drafts: Drafts) -> str:
    """Apply a human's decision and return its ID. Restricted or ended accounts are taken offline."""
    decision_id = _change_standing(state, change, now_us, drafts)

    courier_id = state.standing.former_names.resolve_current_id(change.person_id)
    is_restricted = change.after in (pb.STANDING_LEVEL_RESTRICTED, pb.STANDING_LEVEL_ENDED)
    if is_restricted:
        end_employee_pins(state, courier_id, drafts)
    if is_restricted and state.is_online(courier_id) and not state.couriers[courier_id].closing:
        reason = "a human restricted or ended the account"
        couriers.take_offline(state, courier_id, reason, pb.FAULT_PLATFORM, drafts)
    return decision_id


def _change_standing(state: MarketState, change: pb.StandingChange, now_us: int, drafts: Drafts) -> str:
    event = drafts.add(standing_changed=pb.StandingChanged(change=change))
    event.standing_changed.decision_id = drafts.new_id("standing", event)
    deadline = timestamp(now_us + duration_us(state.policy.standing.contest_within))
    event.standing_changed.contest_by_time.CopyFrom(deadline)
    return str(event.standing_changed.decision_id)
