"""Describe the pay guarantees of a policy, in sentences for couriers."""

from __future__ import annotations

from collections.abc import Iterator

from dispatcher.core.formatting import choice_text
from dispatcher.core.times import HOUR_US, SECOND, WEEK_US, span
from dispatcher.languages import ENGLISH, N_, Language, quantities
from dispatcher.languages.quantities import amount
from dispatcher.money.tariffs import BASIS_POINTS
from dispatcher.money.wages import LONG_SHIFT_US
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import types_pb2 as types_pb

# Units of a pay period: the length in seconds, and the wording for one unit and for several.
_PERIODS = (
    (604_800, N_("Every week"), N_("Every {count} weeks")),
    (86_400, N_("Every day"), N_("Every {count} days")),
    (3_600, N_("Every hour"), N_("Every {count} hours")),
)


def guarantees(policy: policy_pb.Policy, language: Language = ENGLISH) -> Iterator[str]:
    """Yield one sentence for each pay floor of the policy that can add to a courier's pay."""
    floor, currency = policy.floor, policy.currency_code
    if floor.per_online_hour:
        if floor.planned_hours_only:
            message = N_("A shift pays at least {amount} for each hour online until its planned end.")
        else:
            message = N_("A shift pays at least {amount} for each hour online.")
        yield language.gettext(message, amount=amount(floor.per_online_hour, currency, language))
    if floor.engaged.per_hour or floor.engaged.per_mile_thousandths:
        yield _engaged_sentence(floor.engaged, currency, language)
    for row in floor.per_job:
        if row.per_mile_thousandths or row.per_minute_thousandths or row.minimum:
            yield _job_sentence(row, currency, language)


def wage_sentences(wage: int, currency: str, language: Language = ENGLISH) -> list[str]:
    """Return the terms of a courier who is paid by the hour; none for a wage of 0. ``wage``: minor units."""
    message = N_("You are paid by the hour: {amount} gross, also while you wait, but not during breaks.")
    return [language.gettext(message, amount=amount(wage, currency, language)), *wage_rules(language)] if wage else []


def wage_rules(language: Language) -> list[str]:
    """Return the terms that all couriers with an hourly wage share."""
    messages = (
        N_("Jobs pay nothing more, except tips and expenses. Missing positions never hold your wages."),
        N_("The system ends a shift after {hours} hours. You can contest each correction of your timesheet."),
    )
    return [language.gettext(one, hours=LONG_SHIFT_US // HOUR_US) for one in messages]


def comparison(policy: policy_pb.Policy, per_hour: int, language: Language = ENGLISH) -> str:
    """Return the sentence about the hourly amount with which the measures compare earnings; empty for 0.

    ``per_hour``: minor units.
    """
    if not per_hour:
        return ""
    hourly = amount(per_hour, policy.currency_code, language)
    text = language.gettext("The measures compare earnings with {amount} an hour.", amount=hourly)
    return text + " " + language.gettext("The comparison adds nothing to pay.") if policy.work.floor_per_hour else text


def _engaged_sentence(floor: policy_pb.EngagedFloor, currency: str, language: Language) -> str:
    hourly = amount(floor.per_hour, currency, language)
    if floor.share_basis_points != BASIS_POINTS:
        share = quantities.percent(floor.share_basis_points / 100, language)
        hourly = language.gettext("{share} of {amount}", share=share, amount=hourly)
    parts = [language.gettext("{amount} for each hour", amount=hourly)] if floor.per_hour else []
    if floor.per_mile_thousandths:
        rate = quantities.rate(floor.per_mile_thousandths, currency, language)
        parts.append(language.gettext("{amount} for each mile", amount=rate))
    period = _period_text((span(floor.period) or WEEK_US) // SECOND, language)
    rates = language.gettext(" plus ").join(parts)
    return language.gettext(
        "{period}, the time from acceptance to completion pays at least {rates}.", period=period, rates=rates
    )


def _job_sentence(row: policy_pb.JobFloor, currency: str, language: Language) -> str:
    rates = ((row.per_mile_thousandths, N_("{amount} a mile")), (row.per_minute_thousandths, N_("{amount} a minute")))
    text = language.gettext(" plus ").join(
        language.gettext(message, amount=quantities.rate(rate, currency, language)) for rate, message in rates if rate
    )
    if text and row.utilisation_basis_points != BASIS_POINTS:
        share = quantities.percent(row.utilisation_basis_points / 100, language)
        text = language.gettext("({rates}), divided by {share}", rates=text, share=share)
    if row.minimum:
        least = amount(row.minimum, currency, language)
        text = language.gettext("{rates}, and at least {amount}", rates=text, amount=least) if text else least
    if not row.kind:
        return language.gettext("Each job pays at least {rates}.", rates=text)
    kind = language.gettext(choice_text(types_pb.JobKind, row.kind))
    return language.gettext("Each {kind} pays at least {rates}.", kind=kind, rates=text)


def _period_text(seconds: int, language: Language) -> str:
    for unit_s, one, several in _PERIODS:
        if seconds % unit_s == 0:
            return language.gettext(one if seconds == unit_s else several, count=seconds // unit_s)
    return language.gettext("Every {count} s", count=seconds)
