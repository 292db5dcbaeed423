"""Describe a policy's monitoring and automated decisions, in sentences for couriers.

This is the short form of the notice in Directive (EU) 2024/2831, art. 9. A policy must have its defaults, as a loaded
policy and the one in force have. An announced policy needs ``dispatcher.policy.defaults.fill_in`` first.
"""

from __future__ import annotations

from collections.abc import Iterator

from google.protobuf.duration_pb2 import Duration

from dispatcher.core.complete import complete, numbers_of
from dispatcher.core.formatting import choice_text
from dispatcher.core.times import SECOND, span
from dispatcher.explain.guarantees import guarantees, wage_rules, wage_sentences
from dispatcher.languages import ENGLISH, N_, Language, quantities, reasons
from dispatcher.languages.quantities import amount
from dispatcher.money.tariffs import band_reason, urgency_reason, zone_reason
from dispatcher.policy.defaults import DAY_S
from gig.v1 import policy_pb2 as pb
from gig.v1 import types_pb2 as types_pb


def short_notice(policy: pb.Policy, language: Language = ENGLISH, *, is_mixed: bool = False) -> list[str]:
    """Return the notice as short paragraphs, one for each topic. ``is_mixed``: describe both ways of pay."""
    return [" ".join(sentences) for sentences in _topics(policy, language, is_mixed)]


def changed_sentences(
    before: pb.Policy, after: pb.Policy, language: Language = ENGLISH, *, is_mixed: bool = False
) -> tuple[list[str], list[str]]:
    """Return the sentences of the notice and about offers that no longer hold, and those that are new."""
    old, new = (
        [
            sentence
            for topic in (*_topics(one, language, is_mixed), offer_sentences(one, language))
            for sentence in topic
        ]
        for one in (before, after)
    )
    return [sentence for sentence in old if sentence not in new], [sentence for sentence in new if sentence not in old]


def _topics(policy: pb.Policy, language: Language, is_mixed: bool) -> list[list[str]]:
    automated = N_(
        "The system decides by itself who gets an offer, what a job pays, who is at fault for a cancellation, and "
        "which ratings count."
    )
    by_humans = N_("Only a named human can restrict or end your account, and gives the reason.")
    held = N_(
        "If your positions do not support a payment, for example for waiting, expenses or a guarantee, the system "
        "holds it until a human decides."
    )
    hourly = wage_sentences(policy.employment.hourly_wage, policy.currency_code, language)
    by_job = [
        [sentence for tariff in policy.pays for sentence in _pay(tariff, policy, language)],
        [*guarantees(policy, language)] or [language.gettext("No pay is guaranteed beyond that of each job.")],
    ]
    pay = [hourly] if hourly else by_job
    if is_mixed:
        both = N_("Some couriers are paid by the hour, and others by the job. Your own page shows your terms.")
        pay = [
            [language.gettext(both)],
            [language.gettext("If you are paid by the hour:"), *(hourly or wage_rules(language))],
            *([language.gettext("If you are paid by the job:"), *topic] for topic in by_job),
        ]
    return [
        [*_monitoring(policy.privacy, language)],
        [language.gettext(automated)],
        [*_matching(policy.matching, language)],
        [*_declining(policy, language)],
        *pay,
        [language.gettext(held)],
        standing_rule_sentences(policy, language) or [language.gettext("No rule changes the standing of accounts.")],
        [language.gettext(by_humans)],
        [*_contesting(policy, language)],
        [_notice_period(policy.notice_period, language)],
        [*_names(policy.notice, language)],
    ]


# --- Monitoring


def _monitoring(privacy: pb.PrivacyPolicy, language: Language) -> Iterator[str]:
    yield language.gettext(
        "The system follows your position while you are online. It records your shifts, positions, answers to offers, "
        "jobs, pay and ratings."
    )
    if privacy.HasField("coarsen_after"):
        yield language.gettext("Positions are rounded after {time}.", time=_time(privacy.coarsen_after, language))
    if privacy.HasField("expire_after"):
        yield language.gettext("Positions are removed after {time}.", time=_time(privacy.expire_after, language))
    else:
        yield language.gettext("Positions are kept without a time limit.")


# --- Offers

# The weights that multiply seconds of a courier's route or time, so that they can be ranked.
TERMS = complete(
    {
        "pickup_time": N_("your time to the pickup"),
        "lateness": N_("delay of the pickup"),
        "waiting_at_pickup": N_("waiting at the pickup"),
        "courier_waiting": N_("how long you have been without a job"),
        "overdue": N_("arrival after a promised time"),
        "detour": N_("detours"),
        "deadhead": N_("extra driving"),
        "unpaid_driving": N_("unpaid driving"),
        "courier_time": N_("how long the job keeps you from other jobs"),
    },
    pb.CostWeights.DESCRIPTOR.fields_by_name,
    "the weights in the notice to couriers",
    without={"job_age", "unmatched", "income_gap", "late"},
)


def _matching(matching: pb.MatchingPolicy, language: Language) -> Iterator[str]:
    if matching.matcher:
        message = N_("The operator's own algorithm {matcher} chooses among the couriers who can take a job.")
        yield language.gettext(message, matcher=matching.matcher)
        return
    if matching.solver == pb.SOLVER_GREEDY_NEAREST:
        yield language.gettext("The oldest job goes first, to the nearest free courier who can take it.")
        return
    if matching.solver == pb.SOLVER_ROUTE_SEARCH:
        yield language.gettext("The system plans whole routes for all waiting jobs, and makes offers from them.")
    else:
        yield language.gettext("The system matches all waiting jobs together with the couriers who can take them.")
    weights = {text: weight for name, text in TERMS.items() if (weight := getattr(matching.weights, name))}
    if weights:
        terms = ", ".join(map(language.gettext, sorted(weights, key=lambda text: -weights[text])))
        yield language.gettext("It mainly compares, from the greatest weight down: {terms}.", terms=terms)
    if matching.weights.income_gap:
        yield language.gettext("It prefers couriers who have earned less per hour than the average.")


def _declining(policy: pb.Policy, language: Language) -> Iterator[str]:
    yield language.gettext("You have {time} to answer an offer.", time=_time(policy.offers.time_to_answer, language))
    if any(rule.cause == pb.STANDING_CAUSE_DECLINED_SHARE_ABOVE for rule in policy.standing.rules):
        yield language.gettext("Declining offers can affect your standing.")
    else:
        yield language.gettext("Declining an offer does not affect your standing.")
    if policy.queues.declines:
        yield language.ngettext(
            "After declining {count} offer of a queue zone's jobs, you move to the end.",
            "After declining {count} offers of a queue zone's jobs, you move to the end.",
            policy.queues.declines,
        )


def offer_sentences(policy: pb.Policy, language: Language = ENGLISH) -> list[str]:
    """Return the rules about offers that the short notice leaves out: waves, repeated offers and queue zones."""
    offers, queues, sentences = policy.offers, policy.queues, []
    if offers.wave_size > 1:
        message = N_(
            "Up to {count} couriers get an offer of the same job at the same time. The first to accept gets the job. "
            "For the others this has no consequences."
        )
        sentences.append(language.gettext(message, count=offers.wave_size))
    again = N_(
        "A job that you decline, do not answer or give up is offered to you again after {first} at the earliest."
    )
    longer = language.gettext(
        "Each time the wait becomes {growth} times as long, at least {least} and at most {most}.",
        growth=quantities.number(offers.backoff.growth, language),
        least=_time(max(offers.backoff.least, offers.reoffer_after, key=span), language),
        most=_time(max(offers.backoff.most, offers.reoffer_after, key=span), language),
    )
    first = language.gettext(again, first=_time(offers.reoffer_after, language))
    sentences.append(" ".join([first, longer, language.gettext("Until then you get offers of other jobs.")]))
    in_line = N_(
        "In a queue zone, the first courier in line who can take a job gets the offer. The others keep their place."
    )
    sentences.append(language.gettext(in_line))
    if not queues.declines:
        sentences.append(language.gettext("You keep your place when you decline an offer."))
    if queues.no_shows:
        silent = language.ngettext(
            "After {count} offer without an answer, you move to the end.",
            "After {count} offers in a row without an answer, you move to the end.",
            queues.no_shows,
        )
        sentences.append(silent)
    return sentences


# --- Pay


def _pay(tariff: pb.Tariff, policy: pb.Policy, language: Language) -> Iterator[str]:
    currency = policy.currency_code
    kind = language.gettext(choice_text(types_pb.JobKind, tariff.kind))
    parts = (
        (tariff.base, N_("{amount} as a base")),
        (tariff.per_km, N_("{amount} a kilometre")),
        (tariff.per_minute, N_("{amount} a minute")),
        (tariff.per_stop, N_("{amount} for each further stop")),
    )
    rates = language.gettext(" plus ").join(
        language.gettext(message, amount=amount(rate, currency, language)) for rate, message in parts if rate
    )
    least = amount(tariff.minimum, currency, language)
    if rates and tariff.minimum:
        rates = language.gettext("{rates}, and at least {amount}", rates=rates, amount=least)
    pays = (
        N_("Before surge and tips, each {kind} pays {rates}.")
        if policy.HasField("surge")
        else N_("Before tips, each {kind} pays {rates}.")
    )
    yield language.gettext(pays, kind=kind, rates=rates or least)
    if extras := [f"{amount(rate, currency, language)} ({case})" for rate, case in _extras(tariff, language) if rate]:
        yield language.gettext(
            "These amounts are added to the base, with at most one for zones and one for the distance: {amounts}.",
            amounts="; ".join(extras),
        )
    if tariff.waiting_per_minute:
        yield language.gettext(
            "During a {kind}, waiting pays {amount} a minute after {time}.",
            kind=kind,
            amount=amount(tariff.waiting_per_minute, currency, language),
            time=_time(tariff.waiting_free, language),
        )


def _extras(tariff: pb.Tariff, language: Language) -> list[tuple[int, str]]:
    """Return the amount of each surcharge and distance band, and when it applies."""
    return [
        *((row.amount, reasons.sentence(zone_reason(row), language)) for row in tariff.zone_prices),
        *((band.amount, reasons.sentence(band_reason(band), language)) for band in tariff.distance_bands),
        (tariff.per_parcel, language.gettext("each parcel beyond {number}", number=tariff.included_parcels)),
        (tariff.per_kg, language.gettext("each started kilogram beyond {number}", number=tariff.included_kg)),
        (tariff.urgent, reasons.sentence(urgency_reason(tariff), language)),
    ]


# --- Standing

_CONDITIONS = complete(
    {
        pb.STANDING_CAUSE_SCORE_BELOW: N_("your score is below {limit} after {count} or more ratings"),
        pb.STANDING_CAUSE_RELEASED_SHARE_ABOVE: N_(
            "you give up more than {share} of {count} or more accepted jobs before the pickup"
        ),
        pb.STANDING_CAUSE_SAFETY_REPORTS: N_("the weighted number of safety reports about you reaches {reports}"),
        pb.STANDING_CAUSE_DECLINED_SHARE_ABOVE: N_("you decline more than {share} of {count} or more answered offers"),
    },
    numbers_of(pb.StandingCause),
    "the conditions of rules on standing in the notice to couriers",
)


def standing_rule_sentences(policy: pb.Policy, language: Language = ENGLISH) -> list[str]:
    """Return one sentence for each rule on standing, with its threshold and its consequence."""
    return [_standing_rule(rule, language) for rule in policy.standing.rules]


def _standing_rule(rule: pb.StandingRule, language: Language) -> str:
    count = max(rule.min_count, 1)
    condition = language.gettext(
        _CONDITIONS[rule.cause],
        limit=quantities.number(rule.threshold, language),
        share=quantities.percent(rule.threshold * 100, language),
        reports=quantities.number(max(rule.threshold, count), language),  # min_count also counts the reports
        count=language.number(count),
    )
    if rule.level == pb.STANDING_LEVEL_WATCH:
        return language.gettext("If {condition}, your account is put on watch.", condition=condition)
    return language.gettext("If {condition}, a human reviews your account.", condition=condition)


# --- Remedies


def _contesting(policy: pb.Policy, language: Language) -> Iterator[str]:
    yield language.gettext(
        "You can contest a decision within {time}: open it in your list of decisions, and say what is wrong.",
        time=_time(policy.standing.contest_within, language),
    )
    yield language.gettext("A human answers within {time}.", time=_time(policy.reviews.answer_within, language))


def _notice_period(period: Duration, language: Language) -> str:
    if not span(period):
        return language.gettext("The operator can change these rules without notice.")
    message = N_("The operator announces a change of these rules at least {time} before it applies.")
    return language.gettext(message, time=_time(period, language))


def _names(notice: pb.NoticePolicy, language: Language) -> Iterator[str]:
    if name := notice.operator_name.strip(" ."):
        yield language.gettext("The operator is {name}.", name=name)
    if contact := notice.contact.strip(" ."):
        yield language.gettext("Your contact person for explanations of decisions: {contact}.", contact=contact)
    else:
        yield language.gettext("The operator has named no contact person for explanations of decisions.")


def _time(duration: Duration, language: Language) -> str:
    days, rest_us = divmod(span(duration), DAY_S * SECOND)
    if days and not rest_us:
        return language.ngettext("{count} day", "{count} days", days)
    return language.duration(span(duration) / SECOND)
