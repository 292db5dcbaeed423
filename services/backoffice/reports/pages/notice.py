"""Build the notice to couriers required by Article 9 of Directive (EU) 2024/2831."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from dispatcher.core.exhaustive import get_enum_numbers, require_exhaustive
from dispatcher.core.times import timestamp_us
from dispatcher.explain.notice import (
    build_short_notice,
    describe_cost_rules,
    describe_offer_rules,
    describe_pay_rules,
    describe_standing_rules,
    find_changed_sentences,
)
from dispatcher.languages import N_, quantities
from dispatcher.policy.document import diff_policies, list_parameters, summarize_meaning
from dispatcher.pricing.floors import get_rates_on
from dispatcher.pricing.terms import get_policy_weights
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import transparency_service_pb2 as transparency_pb
from matching.terms import COST_TERMS, Weights
from services.backoffice.documents.parts import Block, Bullets, Section, TableBlock
from services.backoffice.documents.wording import UNKNOWN
from services.backoffice.reports.evidence import Evidence
from services.backoffice.reports.figures import Notice, Term, to_local_time
from services.backoffice.reports.pages.words import DECISIONS, FILTERS, Words

_MONITORED = (
    (N_("Your position while you are online"), N_("To find near jobs, to estimate times, and to check payments")),
    (N_("Your shifts, vehicle and skills"), N_("To find the jobs that you can take, and to compute pay floors")),
    (N_("Your answers to offers"), N_("To assign jobs, and for the rules on offers and standing below")),
    (
        N_("The steps, proofs and expenses of your jobs"),
        N_("To inform clients, to pay you, and to judge cancellations"),
    ),
    (N_("Your pay and tips"), N_("For statements, pay floors and the books")),
    (N_("Ratings and safety reports by clients"), N_("For your score, and for the rules on standing below")),
)
_RECIPIENTS = N_(
    "Operators can read this data, and reviewers the evidence of a review. The log records who reads your data. "
    "Clients can follow you during their job. Representatives see only figures about groups."
)
_NOT_RECORDED = N_("The system records no position while you are offline, no moods and no private conversations.")
_AUTOMATED = {kind: words for kind, words in DECISIONS.items() if kind not in ("contest", "intervention")} | {
    "standing": N_("whether an account is put on watch or under review")
}
# The maximum number of parameters that the summary lists as most important.
_MAX_MAIN_TERMS = 3
_ALL_PARAMETERS = N_(
    "This table lists each parameter that the policy sets, also for cancellations, surge and ratings. Its names and "
    "values are those of the program, in English."
)
_MEASURED = N_(
    "A weight alone says little, because couriers differ much in some parameters and hardly in others. So the table "
    "measures {compared} real offers under the present rules. Each compares the chosen courier with the best other "
    "one. The importance of a parameter is its share of all differences between the two. It was decisive if their "
    "order would be the opposite without it."
)
_PASSED_OVER = N_(
    "In {share} of these offers, the best courier for the job did not get it, because the system plans all jobs of a "
    "round together."
)
_NOT_MEASURED = N_(
    "The importance of the parameters is not measured. That needs rounds under this policy that compare couriers by "
    "these parameters, and ten people or more."
)
_NOT_SHOWN = N_("Your positions do not show the trip, the drive to the pickup, or a second attempt or return.")
_NO_SUPPORT = N_("Your positions do not support the jobs behind an expense or behind a pay floor.")
_HOLDS = require_exhaustive(
    {
        transparency_pb.PLAUSIBILITY_CHECK_TRIP_PROGRESS: _NOT_SHOWN,
        transparency_pb.PLAUSIBILITY_CHECK_PICKUP_PROGRESS: _NOT_SHOWN,
        transparency_pb.PLAUSIBILITY_CHECK_FOLLOW_UP: _NOT_SHOWN,
        transparency_pb.PLAUSIBILITY_CHECK_ODOMETER: N_(
            "Your pay beyond the client's charge exceeds the tariff for the distance and time that your positions show."
        ),
        transparency_pb.PLAUSIBILITY_CHECK_WAITING: N_("You were away from the stop while you reported waiting."),
        transparency_pb.PLAUSIBILITY_CHECK_DURATION: N_("A job took far longer than expected."),
        transparency_pb.PLAUSIBILITY_CHECK_METER: N_(
            "A taximeter's amount is more than a fifth above the estimate, and was not paid in the car."
        ),
        transparency_pb.PLAUSIBILITY_CHECK_ENGAGED_TIME: _NO_SUPPORT,
        transparency_pb.PLAUSIBILITY_CHECK_LATE_EXPENSE: _NO_SUPPORT,
        transparency_pb.PLAUSIBILITY_CHECK_ONLINE_TIME: N_(
            "A pay floor covers time outside the service area, without capacity for a job, or without contact."
        ),
    },
    get_enum_numbers(transparency_pb.PlausibilityCheck),
    "the grounds for holding pay in the notice",
    # Failing one of these checks does not put pay on hold.
    without={
        transparency_pb.PLAUSIBILITY_CHECK_STOP_DISTANCE,
        transparency_pb.PLAUSIBILITY_CHECK_SPEED,
        transparency_pb.PLAUSIBILITY_CHECK_INTERRUPTED_JOB,
        transparency_pb.PLAUSIBILITY_CHECK_RETURN_PLACE,
        transparency_pb.PLAUSIBILITY_CHECK_RIDER_ON_BOARD,
        transparency_pb.PLAUSIBILITY_CHECK_TRIP_LENGTH,
        transparency_pb.PLAUSIBILITY_CHECK_ORDERED_TIME,
        transparency_pb.PLAUSIBILITY_CHECK_LATE_REPORT,
    },
)


def build_notice_sections(figures: Notice, evidence: Evidence, words: Words) -> list[Section]:
    """Build the notice's sections, which describe the policy in force at the end of the period."""
    policy = evidence.policy
    automated = [
        words.gettext(label) for kind, label in _AUTOMATED.items() if kind != "surge" or policy.HasField("surge")
    ]
    decisions: list[Block] = [words.text(N_("Without a human, it decides:")), Bullets(automated)]

    contents: list[tuple[str, Iterable[Block]]] = [
        (N_("In short (article 9(3))"), _summarise(figures, evidence, words)),
        (N_("What changes soon (article 9(3))"), _describe_announcement(evidence, words)),
        (N_("What is monitored (article 9(1)(a))"), _describe_monitoring(words)),
        (N_("What the system decides (article 9(1)(b))"), decisions),
        (
            N_("Parameters and their importance (article 9(1)(b)(iii))"),
            _describe_parameters(figures, policy, evidence.last_day, words),
        ),
        (N_("More about pay (article 9(1)(b)(iii))"), _describe_pay(figures, evidence, words)),
        (
            N_("Grounds for restricting an account or holding pay (article 9(1)(b)(iv))"),
            _describe_grounds(policy, words),
        ),
        (N_("Your contact person (article 11(1))"), [_describe_contact(policy, words)]),
        (N_("All parameters"), [words.text(_ALL_PARAMETERS), _list_all_parameters(evidence, words)]),
    ]
    sections = [Section(words.gettext(title), list(blocks)) for title, blocks in contents]
    return [section for section in sections if section.blocks]


def _summarise(figures: Notice, evidence: Evidence, words: Words) -> Iterator[Block]:
    yield Bullets(
        build_short_notice(evidence.policy, words.market, is_mixed=evidence.is_mixed, today=evidence.last_day)
    )

    names = [
        words.market.gettext(COST_TERMS[term.name].words) for term in figures.terms[:_MAX_MAIN_TERMS] if term.share
    ]
    if names:
        yield words.text(
            N_("In real offers, these parameters mattered most, in this order: {terms}."), terms=", ".join(names)
        )


def _describe_announcement(evidence: Evidence, words: Words) -> Iterator[Block]:
    if evidence.announced is None:
        return

    time = words.language.moment(to_local_time(evidence, timestamp_us(evidence.announced.effective_time)))
    yield words.text(N_("A new policy takes effect on {time}."), time=time)

    old, new = find_changed_sentences(
        evidence.policy, evidence.announced.policy, words.market, is_mixed=evidence.is_mixed, today=evidence.last_day
    )
    for heading, sentences in ((N_("This no longer applies then:"), old), (N_("This applies from then on:"), new)):
        if sentences:
            yield words.text(heading)
            yield Bullets(sentences)

    old_past_paths = _find_past_rates(evidence.policy, evidence)
    new_past_paths = _find_past_rates(evidence.announced.policy, evidence)
    rows = []
    for path, old_value, new_value, meaning in diff_policies(evidence.policy, evidence.announced.policy):
        applies_now = old_value and not path.startswith(old_past_paths)
        applies_then = new_value and not path.startswith(new_past_paths)
        if applies_now or applies_then:
            rows.append([path, old_value or UNKNOWN, new_value or UNKNOWN, words.gettext(summarize_meaning(meaning))])

    if rows:
        head = (N_("Parameter"), N_("Present value"), N_("New value"), N_("Meaning"))
        yield TableBlock("", [words.gettext(name) for name in head], rows, words=(0, 1, 2, 3))


def _describe_monitoring(words: Words) -> Iterator[Block]:
    rows = [(words.gettext(data), words.gettext(aim)) for data, aim in _MONITORED]
    yield TableBlock("", [words.gettext("Data"), words.gettext("Purpose")], rows, words=(0, 1))
    yield words.text(_NOT_RECORDED)
    yield words.text(_RECIPIENTS)
    yield words.blank(N_("Other recipients of the data, such as service providers, and monitoring by other systems."))


def _describe_parameters(figures: Notice, policy: policy_pb.Policy, day: str, words: Words) -> Iterator[Block]:
    if figures.terms:
        yield words.text(_MEASURED, compared=words.number(figures.compared))
        head = (N_("Parameter"), N_("Weight in rounds"), N_("Measured importance"), N_("Decisive in"))
        rows = [_format_term(term, get_policy_weights(policy, day), words) for term in figures.terms]
        yield TableBlock("", [words.gettext(name) for name in head], rows)
        yield words.text(_PASSED_OVER, share=words.percent(figures.cheapest_passed_over / figures.compared))
    else:
        yield words.text(_NOT_MEASURED)

    if costs := describe_cost_rules(policy, words.market, day):
        yield Bullets(costs)
    yield from words.share_chart(N_("Why couriers were left out before the comparison"), FILTERS, figures.filters)

    yield words.text(N_("These rules also apply to offers:"))
    yield Bullets(describe_offer_rules(policy, words.market))


def _format_term(term: Term, weights: Weights, words: Words) -> list[str]:
    weight = quantities.format_number(weights.get_signed(term.name), words.market)
    if term.name == "overdue" and weights.late:
        late = quantities.format_number(weights.late, words.market)
        weight = words.gettext("{weight}, and {seconds} s a stop", weight=weight, seconds=late)
    elif term.name == "detour" and weights.slower != weights.detour:
        slower = quantities.format_number(weights.slower, words.market)
        weight = words.gettext("{weight}; slower vehicle: {slower}", weight=weight, slower=slower)

    return [
        words.market.gettext(COST_TERMS[term.name].words),
        weight,
        words.percent(term.share, 1),
        words.percent(term.decisive, 1),
    ]


def _describe_pay(figures: Notice, evidence: Evidence, words: Words) -> Iterator[Block]:
    if rules := describe_pay_rules(evidence.policy, words.market, is_mixed=evidence.is_mixed):
        yield Bullets(rules)
    yield from words.pay_chart(figures.pay)


def _find_past_rates(policy: policy_pb.Policy, evidence: Evidence) -> tuple[str, ...]:
    """Return the paths of pay floor rates that are older than every rate in force at the end of the period."""
    paths: list[str] = []
    for index, floor in enumerate(policy.floors):
        oldest = min((rate.first_day for rate in get_rates_on(floor, evidence.last_day).values()), default="")
        paths += [f"floors[{index}].rates[{row}]" for row, rate in enumerate(floor.rates) if rate.first_day < oldest]
    return tuple(paths)


def _list_all_parameters(evidence: Evidence, words: Words) -> Block:
    past_paths = _find_past_rates(evidence.policy, evidence)
    head = (N_("Parameter"), N_("Value"), N_("Meaning"))
    rows = [
        (row.path, row.value, words.gettext(summarize_meaning(row.meaning)))
        for row in list_parameters(evidence.policy)
        if not row.path.startswith(past_paths)
    ]
    return TableBlock("", [words.gettext(name) for name in head], rows, words=(0, 1, 2))


def _describe_grounds(policy: policy_pb.Policy, words: Words) -> Iterator[Block]:
    yield words.text(
        N_("The system never restricts or ends an account. A named human decides that, and gives the reason.")
    )
    if rules := describe_standing_rules(policy, words.market):
        yield Bullets(rules)
    yield words.blank(N_("The grounds on which a human restricts or ends an account, or changes a person's contract."))

    yield words.text(N_("The system holds the affected part of your pay until a human decides, in these cases:"))
    distinct_grounds = dict.fromkeys(_HOLDS.values())
    yield Bullets([words.gettext(ground) for ground in distinct_grounds])


def _describe_contact(policy: policy_pb.Policy, words: Words) -> Block:
    if policy.notice.contact.strip():
        return words.text(N_("For an explanation of any decision, ask: {contact}"), contact=policy.notice.contact)
    return words.blank(N_("The contact person, and how to reach them. The policy's notice.contact fills this in."))
