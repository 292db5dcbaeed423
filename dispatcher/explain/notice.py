"""Generate the notice that tells couriers how they are monitored and which decisions are automated.

This is the short form of the notice required by Article 9 of Directive (EU) 2024/2831.

These functions expect a policy with its defaults filled in. Loaded policies and the current policy already have them;
for an announced policy, call ``dispatcher.policy.defaults.fill_in`` first.
"""

from collections.abc import Iterator, Sequence

from google.protobuf.duration_pb2 import Duration

from dispatcher.core.exhaustive import get_enum_numbers, require_exhaustive
from dispatcher.core.formatting import format_choice
from dispatcher.core.times import SECOND, duration_us
from dispatcher.explain.guarantees import (
    describe_guarantees,
    describe_job_floor_rules,
    describe_time_online,
    describe_wage,
    describe_wage_rules,
)
from dispatcher.explain.price_list import describe_fare, describe_pay, list_shared_fares
from dispatcher.languages import ENGLISH, N_, Language, quantities
from dispatcher.languages.quantities import format_amount
from dispatcher.policy.defaults import DAY_S, QUEUE_RETURN_US
from dispatcher.pricing.terms import get_policy_weights
from gig.v1 import pb
from matching.terms import COST_TERMS, Weights
from ratings.book import compute_margin


def build_short_notice(
    policy: pb.Policy,
    language: Language = ENGLISH,
    *,
    is_mixed: bool = False,
    today: str = "",
    is_simulated: bool = False,
) -> list[str]:
    """Return the notice as short paragraphs, one per topic.

    Args:
        policy: The policy, with its defaults filled in.
        language: The language of the notice.
        is_mixed: Whether to describe both hourly and per-job pay.
        today: An ISO 8601 date. Rates that have been superseded by this date are omitted.
        is_simulated: Whether the market was opened as simulated, which the notice then says first.
    """
    warning = [language.gettext("Simulated: no work or pay in this market is real.")] if is_simulated else []
    return [*warning, *(" ".join(sentences) for sentences in _build_topics(policy, language, is_mixed, today))]


def describe_recipients(hosts: Sequence[str], language: Language) -> list[str]:
    """Return a paragraph about the operator's own systems that get personal data through webhooks, if there are any."""
    if not hosts:
        return []

    message = N_(
        "Jobs and offers, with your ID and their addresses, are also sent to the operator's system at {hosts}."
    )
    return [language.gettext(message, hosts=", ".join(hosts))]


def describe_prices(policy: pb.Policy, language: Language, today: str) -> list[str]:
    """Return paragraphs about fares, pay and surge limits, for operators. ``today`` is an ISO 8601 date."""
    fares = [list(describe_fare(tariff, policy, language)) for tariff in policy.fares]

    surge = [language.gettext("Surge pricing is off.")]
    if policy.HasField("surge"):
        low, high = (
            quantities.format_percent(limit, language)
            for limit in (policy.surge.floor_percent, policy.surge.cap_percent)
        )
        surge = [language.gettext("The surge multiplier stays between {low} and {high}.", low=low, high=high)]
        if _has_pay_rates(policy):
            share = quantities.format_percent(policy.surge.pass_through_basis_points / 100, language)
            surge.append(language.gettext("Couriers get {share} of the surge.", share=share))

    topics = [*fares, *_build_pay_topics(policy, language, is_mixed=False, today=today, with_fares=False), surge]
    return [" ".join(sentences) for sentences in topics]


def find_changed_sentences(
    before: pb.Policy,
    after: pb.Policy,
    language: Language = ENGLISH,
    *,
    is_mixed: bool = False,
    today: str = "",
) -> tuple[list[str], list[str]]:
    """Return the sentences that a policy change removes from and adds to the short and full notices."""
    old = _list_all_sentences(before, language, is_mixed, today)
    new = _list_all_sentences(after, language, is_mixed, today)

    removed = [sentence for sentence in old if sentence not in new]
    added = [sentence for sentence in new if sentence not in old]
    return removed, added


def _list_all_sentences(policy: pb.Policy, language: Language, is_mixed: bool, today: str) -> list[str]:
    sentences = [sentence for topic in _build_topics(policy, language, is_mixed, today) for sentence in topic]
    sentences += describe_cost_rules(policy, language, today)
    sentences += describe_offer_rules(policy, language)
    sentences += describe_pay_rules(policy, language, is_mixed=is_mixed)
    return sentences


def _build_topics(policy: pb.Policy, language: Language, is_mixed: bool, today: str = "") -> list[list[str]]:
    """Return the short notice's sentences, grouped by topic."""
    automated_decisions = N_(
        "The system automatically decides who gets an offer, what a job pays, who is at fault for a "
        "cancellation, and which ratings count."
    )
    human_decisions = N_(
        "Only a person can restrict or close your account, and they must give their name and a reason."
    )
    held_payments = N_(
        "A payment, such as waiting pay, expenses or a guarantee, is held for a person to review if your GPS "
        "data doesn't confirm it."
    )
    hidden_ratings = N_(
        "Ratings stay hidden and don't count until you've both rated each other, or until {time} after the "
        "job. A safety report goes only to a reviewer, and you hear of it if they confirm it."
    )

    standing_rules = describe_standing_rules(policy, language)
    if not standing_rules:
        standing_rules = [language.gettext("Your account status never changes automatically.")]

    return [
        list(_describe_monitoring(policy.privacy, language)),
        [
            language.gettext(automated_decisions),
            language.gettext(hidden_ratings, time=_format_duration(policy.ratings.window, language)),
        ],
        [*_describe_matching(policy, language, today), *_describe_pickup_limits(policy.matching, language)],
        list(_describe_declining(policy, language)),
        *_build_pay_topics(policy, language, is_mixed, today),
        [language.gettext(held_payments)],
        standing_rules,
        [language.gettext(human_decisions)],
        list(_describe_contesting(policy, language)),
        [_describe_notice_period(policy.notice_period, language)],
        list(_describe_contacts(policy.notice, language)),
    ]


def _build_pay_topics(
    policy: pb.Policy, language: Language, is_mixed: bool, today: str, *, with_fares: bool = True
) -> list[list[str]]:
    wage_topic = describe_wage(policy.employment.hourly_wage, policy.currency_code, language)
    tariff_topic = list(describe_pay(policy, language, with_fares=with_fares))
    if policy.jobs.use_recorded_amounts:
        recorded = N_("A recorded trip has its recorded fare and pay. The rates below apply only where it has none.")
        tariff_topic.insert(0, language.gettext(recorded))
    guarantee_topic = [*describe_guarantees(policy, language, today), *describe_job_floor_rules(policy, language)]
    if not guarantee_topic:
        guarantee_topic = [language.gettext("You're paid per job, with no guaranteed minimum earnings.")]
    guarantee_topic += describe_time_online(policy, language)

    if not is_mixed:
        return [wage_topic] if wage_topic else [tariff_topic, guarantee_topic]

    if not wage_topic:
        wage_topic = describe_wage_rules(language)
    introduction = N_(
        "Some couriers are paid by the hour and others per job. You can see which applies to you in the app."
    )
    return [
        [language.gettext(introduction)],
        [language.gettext("If you are paid by the hour:"), *wage_topic],
        [language.gettext("If you are paid per job:"), *tariff_topic],
        [language.gettext("If you are paid per job:"), *guarantee_topic],
    ]


# --- Monitoring


def _describe_monitoring(privacy: pb.PrivacyPolicy, language: Language) -> Iterator[str]:
    yield language.gettext(
        "The system tracks your location while you're online. It records your shifts, locations, responses to "
        "offers, jobs, pay and ratings."
    )
    yield language.gettext(
        "Prices and waiting times can show clients where couriers are, to about 1 km, and on which side of a river or "
        "similar barrier. They don't show who you are."
    )

    if privacy.HasField("coarsen_after"):
        yield language.gettext(
            "Location data is made less precise after {time}.", time=_format_duration(privacy.coarsen_after, language)
        )
    if privacy.HasField("expire_after"):
        yield language.gettext(
            "Location data is deleted after {time}.", time=_format_duration(privacy.expire_after, language)
        )
    else:
        yield language.gettext("Location data is kept indefinitely.")


# --- Offers


def _describe_matching(policy: pb.Policy, language: Language, today: str) -> Iterator[str]:
    matching = policy.matching
    weights = get_policy_weights(policy, today)

    if matching.matcher:
        message = N_("The operator's own algorithm ({matcher}) decides which eligible courier is offered each job.")
        yield language.gettext(message, matcher=matching.matcher)
        return

    if matching.solver == pb.SOLVER_GREEDY_NEAREST:
        yield language.gettext("Jobs are offered oldest first, each to the nearest free courier who can take it.")
        return

    if matching.solver == pb.SOLVER_ROUTE_SEARCH:
        yield language.gettext(
            "The system plans routes that cover all unassigned jobs, and bases its offers on those routes."
        )
    else:
        yield language.gettext(
            "The system looks at all unassigned jobs at once and matches them to couriers who can take them."
        )
    yield language.gettext(
        "It gives each possible match a time cost, in seconds, and looks for the combination with the lowest total."
    )

    if weights.late:
        if matching.solver == pb.SOLVER_ROUTE_SEARCH:
            message = N_("Each stop that would be late adds {seconds} seconds to the time cost.")
        else:
            message = N_(
                "When couriers who already have jobs are being considered, each stop that would be late adds "
                "{seconds} seconds to the time cost."
            )
        yield language.gettext(message, seconds=quantities.format_number(weights.late, language))

    yield from (describe_cost_term(name, weights, language) for name in COST_TERMS if weights.get_signed(name))


def describe_cost_term(name: str, weights: Weights, language: Language) -> str:
    """Describe what a cost term does, and how much it counts."""
    seconds = getattr(weights, name) * (1 if name == "income_gap" else 60)
    return language.gettext(COST_TERMS[name].rule, seconds=quantities.format_number(seconds, language))


def _describe_pickup_limits(matching: pb.MatchingPolicy, language: Language) -> Iterator[str]:
    if matching.HasField("adaptive_reach"):
        message = N_(
            "You won't be offered a distant pickup if the last 15 minutes suggest that waiting for a closer ride "
            "would be quicker. This only applies when at least {count} couriers are working."
        )
        yield language.gettext(message, count=matching.adaptive_reach.min_couriers)


def describe_cost_rules(policy: pb.Policy, language: Language = ENGLISH, today: str = "") -> list[str]:
    """Describe the matching costs that the short notice omits, and the conditions under which cost terms apply."""
    if policy.matching.matcher or policy.matching.solver == pb.SOLVER_GREEDY_NEAREST:
        return []

    weights = get_policy_weights(policy, today)
    sentences = [
        language.gettext(term.note) for name, term in COST_TERMS.items() if term.note and weights.get_signed(name)
    ]

    costs = (
        (
            60 * (weights.deadhead - policy.matching.weights.deadhead),
            N_(
                "Extra driving isn't covered by a pay guarantee, so the system tries harder to avoid it. This "
                "accounts for {number} seconds of the time cost for each minute."
            ),
        ),
        (
            60 * weights.slower,
            N_(
                "If the trip would take you longer than the fastest courier, each extra minute counts as a detour and "
                "adds {number} seconds to the time cost."
            ),
        ),
        (
            60 * weights.overdue_growth,
            N_(
                "Long delays count for more. The time cost of each late minute goes up by {number} seconds for every "
                "10 minutes of delay, up to 2 hours."
            ),
        ),
        (
            weights.unmatched,
            N_(
                "The system avoids leaving a job unassigned. An unassigned job normally adds {number} seconds to the "
                "total time cost."
            ),
        ),
        (
            60 * weights.job_age,
            N_(
                "Older jobs get priority. Each minute a job has been waiting adds {number} seconds to the time cost "
                "of leaving it unassigned."
            ),
        ),
    )
    for cost, message in costs:
        if cost:
            sentences.append(language.gettext(message, number=quantities.format_number(cost, language)))

    return sentences


def _describe_declining(policy: pb.Policy, language: Language) -> Iterator[str]:
    yield language.gettext(
        "You have {time} to respond to an offer.", time=_format_duration(policy.offers.time_to_answer, language)
    )

    if any(rule.cause == pb.STANDING_CAUSE_DECLINED_SHARE_ABOVE for rule in policy.standing.rules):
        yield language.gettext("Declining offers can affect your account status.")
    else:
        yield language.gettext("Declining an offer doesn't affect your account status.")

    if policy.queues.declines:
        yield language.ngettext(
            "If you decline {count} offer from a queue zone, you go to the back of the queue.",
            "If you decline {count} offers from a queue zone, you go to the back of the queue.",
            policy.queues.declines,
        )


def describe_offer_rules(policy: pb.Policy, language: Language = ENGLISH) -> list[str]:
    """Describe the offer rules that the short notice omits: waves, repeat offers and queue zones."""
    offers = policy.offers
    queues = policy.queues
    sentences = []

    if offers.wave_size > 1:
        message = N_(
            "A job may be offered to up to {count} couriers at once. The first to accept gets it, and the others "
            "aren't penalised."
        )
        sentences.append(language.gettext(message, count=offers.wave_size))

    message = N_("If you decline, miss or give up a job, it won't be offered to you again for at least {first}.")
    first_wait = language.gettext(message, first=_format_duration(offers.reoffer_after, language))

    min_wait = max(offers.backoff.least, offers.reoffer_after, key=duration_us)
    max_wait = max(offers.backoff.most, offers.reoffer_after, key=duration_us)
    later_waits = language.gettext(
        "Each time this happens again, the wait is {growth} times as long (between {least} and {most}).",
        growth=quantities.format_number(offers.backoff.growth, language),
        least=_format_duration(min_wait, language),
        most=_format_duration(max_wait, language),
    )
    sentences.append(
        " ".join([first_wait, later_waits, language.gettext("You can still be offered other jobs in the meantime.")])
    )

    queue_rule = N_(
        "In a queue zone, each job is offered to the first courier in the queue who can take it. Everyone "
        "else keeps their place."
    )
    sentences.append(language.gettext(queue_rule))
    if not queues.declines:
        sentences.append(language.gettext("You keep your place when you decline an offer."))

    if queues.no_shows:
        no_show_rule = language.ngettext(
            "If you miss {count} offer, you go to the back of the queue.",
            "If you miss {count} offers in a row, you go to the back of the queue.",
            queues.no_shows,
        )
        sentences.append(no_show_rule)

    return_rule = N_(
        "If you lose a job before pickup through no fault of your own, you get your place back. To keep it, drive "
        "back to the zone in no more time than you were away, plus {margin}."
    )
    sentences.append(language.gettext(return_rule, margin=language.duration(QUEUE_RETURN_US / SECOND)))
    return sentences


# --- Pay


def _has_pay_rates(policy: pb.Policy) -> bool:
    return not all(tariff.fare_share_basis_points for tariff in policy.pays)


def describe_pay_rules(policy: pb.Policy, language: Language = ENGLISH, *, is_mixed: bool = False) -> list[str]:
    """Describe the pay rules that the short notice omits: expenses, surge and what counts as waiting."""
    sentences = [
        language.gettext(
            "You can claim up to {amount} per job in {kind} expenses.",
            kind=language.gettext(format_choice(pb.ExpenseKind, row.kind)),
            amount=format_amount(row.most_minor_units, policy.currency_code, language),
        )
        for row in policy.expenses
    ]

    if policy.employment.hourly_wage and not is_mixed:
        return sentences

    if policy.HasField("surge") and _has_pay_rates(policy):
        share = quantities.format_percent(policy.surge.pass_through_basis_points / 100, language)
        sentences.append(
            language.gettext("If you are paid per job, you get {share} of any surge added to the fare.", share=share)
        )

    if any(tariff.waiting_per_minute for tariff in (*policy.pays, *list_shared_fares(policy))):
        message = N_(
            "Time at a stop doesn't count as waiting if the job's per-minute pay already covers it. If you wait "
            "for several pickups at once, you're paid for that time only once, unless the clients pay for it."
        )
        sentences.append(language.gettext(message))

    return sentences


# --- Standing

_CONDITIONS = require_exhaustive(
    {
        pb.STANDING_CAUSE_SCORE_BELOW: N_("your score is clearly below {limit} after {count} or more ratings"),
        pb.STANDING_CAUSE_RELEASED_SHARE_ABOVE: N_(
            "you've accepted {count} or more jobs and given up more than {share} of them before pickup"
        ),
        pb.STANDING_CAUSE_SAFETY_REPORTS: N_(
            "confirmed safety reports about you add up to {reports} (some reports count for less than others)"
        ),
        pb.STANDING_CAUSE_DECLINED_SHARE_ABOVE: N_(
            "you've responded to {count} or more offers and declined more than {share} of them"
        ),
    },
    get_enum_numbers(pb.StandingCause),
    "standing rule conditions in the courier notice",
)


def describe_standing_rules(policy: pb.Policy, language: Language = ENGLISH) -> list[str]:
    """Describe each standing rule's threshold and consequence, followed by the margin of error for any score rule."""
    sentences = [_describe_standing_rule(rule, language) for rule in policy.standing.rules]
    if all(rule.cause != pb.STANDING_CAUSE_SCORE_BELOW for rule in policy.standing.rules):
        return sentences

    message = N_(
        "To allow for bad luck, your score has to be more than a set margin under a limit to count as “clearly below” "
        "it. The margin is {few} stars after 20 recent ratings, and {many} after 100."
    )
    few = quantities.format_number(compute_margin(policy.ratings.prior_weight + 20), language, ".2f")
    many = quantities.format_number(compute_margin(policy.ratings.prior_weight + 100), language, ".2f")
    return [*sentences, language.gettext(message, few=few, many=many)]


def _describe_standing_rule(rule: pb.StandingRule, language: Language) -> str:
    count = max(rule.min_count, 1)
    condition = language.gettext(
        _CONDITIONS[rule.cause],
        limit=quantities.format_number(rule.threshold, language),
        share=quantities.format_percent(rule.threshold * 100, language),
        reports=quantities.format_number(max(rule.threshold, count), language),  # min_count applies to reports too
        count=language.number(count),
    )

    if rule.level == pb.STANDING_LEVEL_WATCH:
        return language.gettext(
            "If {condition}, your account will be marked as “on watch”, which is only a warning.", condition=condition
        )
    return language.gettext("If {condition}, a person will review your account.", condition=condition)


# --- Remedies


def _describe_contesting(policy: pb.Policy, language: Language) -> Iterator[str]:
    yield language.gettext(
        "You have {time} to appeal a decision. Open it from your list of decisions and explain what's wrong.",
        time=_format_duration(policy.standing.contest_within, language),
    )
    yield language.gettext(
        "A person will reply within {time}.", time=_format_duration(policy.reviews.answer_within, language)
    )


def _describe_notice_period(period: Duration, language: Language) -> str:
    if not duration_us(period):
        return language.gettext("The operator can change these rules without notice.")
    message = N_("The operator will announce any change to these rules at least {time} in advance.")
    return language.gettext(message, time=_format_duration(period, language))


def _describe_contacts(notice: pb.NoticePolicy, language: Language) -> Iterator[str]:
    if name := notice.operator_name.strip(" ."):
        yield language.gettext("The operator is {name}.", name=name)

    if contact := notice.contact.strip(" ."):
        yield language.gettext("If you have questions about a decision, contact {contact}.", contact=contact)
    else:
        yield language.gettext("The operator hasn't named a contact for questions about decisions.")


def _format_duration(duration: Duration, language: Language) -> str:
    days, rest_us = divmod(duration_us(duration), DAY_S * SECOND)
    if days and not rest_us:
        return language.ngettext("{count} day", "{count} days", days)
    return language.duration(duration_us(duration) / SECOND)
