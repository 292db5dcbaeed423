"""Build the evaluation of automated decisions required by Article 10 of Directive (EU) 2024/2831."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence

from dispatcher.core.times import SECOND
from dispatcher.languages import N_
from dispatcher.measures.accumulators import ratio
from dispatcher.measures.catalogue.automation.contests import OUTCOMES
from office.reports.figures import Change, Evaluation, Group
from office.reports.layout.parts import Bar, Bars, Block, Section, TableBlock, Tiles
from office.reports.layout.wording import UNKNOWN, to_printable
from office.reports.pages.words import (
    BOOKED,
    DECISIONS,
    DIVISIONS,
    OFFER_OUTCOMES,
    STANDINGS,
    UNPAID,
    Words,
)

_SPREAD = N_(
    "Of the {people} people who were online for an hour or more, half earned less than {median} an hour. "
    "A quarter earned less than {lower}, and a quarter more than {upper}. The Gini coefficient is {gini}, "
    "where 0 means that everyone earned the same per hour."
)
_GROUPS = N_(
    "Groups of fewer than ten people are merged with another group. These figures do not show why groups "
    "differ, since people also choose to work at different times and in different places."
)
_CHANGES = N_(
    "Each table compares hourly earnings for people who were online for at least half an hour under both "
    "policies. Demand also varies, so the difference cannot be attributed to the policy alone."
)
_FOR_HUMANS = (
    N_(
        "Equal treatment. The log does not record sex, origin, age or disability, so the system cannot make "
        "comparisons on these grounds."
    ),
    N_("The impact on health and safety, including time pressure and long working days (Article 12)."),
    N_("Who oversees the system, and what training and authority they have (Article 10(2))."),
    N_("How workers' representatives were involved, and their views (Article 10(1) and (4))."),
    N_("Conclusions, and steps to address any risks identified (Article 10(3))."),
)


def build_evaluation_sections(figures: Evaluation, words: Words) -> list[Section]:
    """Build the evaluation's sections, organised by measure family."""
    sections = (
        (N_("Summary"), _summarise(figures, words)),
        (N_("Pay and unpaid time"), _describe_monetisation(figures, words)),
        (N_("Differences between groups"), _describe_groups(figures.groups, words)),
        (N_("Ratings and sanctions"), _describe_qualification(figures.counts, words)),
        (N_("Decisions, appeals and reversals"), _describe_automation(figures, words)),
        (N_("Offers, nudges and long days"), _describe_governmentality(figures, words)),
        (N_("Policy changes"), _describe_changes(figures.changes, words)),
        (N_("The operator's assessment"), map(words.blank, _FOR_HUMANS)),
    )
    return [Section(words.gettext(title), list(blocks)) for title, blocks in sections]


def _build_table(words: Words, title: str, head: Sequence[str], rows: Sequence[Sequence[str]]) -> TableBlock:
    return TableBlock(words.gettext(title), [words.gettext(name) for name in head], rows)


def _build_tiles(words: Words, *figures: tuple[str, str]) -> Tiles:
    return Tiles([(words.gettext(label), value) for label, value in figures])


def _sum(counts: Mapping[str, int], first: str = "", last: str = "") -> int:
    """Sum the counts whose keys, such as "offer/human", match ``first`` and ``last``. An empty string matches all."""
    total = 0
    for key, count in counts.items():
        parts = key.split("/")
        if first in ("", parts[0]) and last in ("", parts[-1]):
            total += count
    return total


def _get_unless_withheld(figures: Evaluation, family: str, name: str) -> int | None:
    return None if family in figures.withheld else figures.counts[family].get(name, 0)


def _summarise(figures: Evaluation, words: Words) -> Iterator[Block]:
    total = figures.total
    yield _build_tiles(
        words,
        (N_("People"), words.number(total.people)),
        (N_("Hours online"), words.number(total.online_hours, 1)),
        (N_("Completed jobs"), words.number(total.jobs)),
        (N_("Earnings per online hour"), words.money(total.hourly_earnings)),
        (N_("Unpaid time"), words.percent(total.unpaid_share)),
        (N_("Platform's share of fares"), words.percent(figures.take_rate, 1)),
    )

    yield words.text(N_("Earnings means pay before costs and taxes, excluding tips."))
    yield words.text(BOOKED)
    yield words.text(N_("A dash means that there were no cases, or that the figure would cover fewer than ten people."))


def _describe_monetisation(figures: Evaluation, words: Words) -> Iterator[Block]:
    yield from words.pay_chart(figures.counts["pay"])
    if spread := figures.spread:
        yield words.text(
            _SPREAD,
            people=words.number(spread.people),
            lower=words.money(spread.lower_quartile),
            median=words.money(spread.median),
            upper=words.money(spread.upper_quartile),
            gini=words.number(spread.gini, 2),
        )

    bars = [
        Bar(words.translate_key(UNPAID, cause), [max(hours, 0)], words.hours(hours))
        for cause, hours in figures.unpaid_hours.items()
    ]
    yield Bars(words.gettext("Time online that job pay does not cover"), bars)

    held = Counter(figures.counts["held"])
    yield _build_tiles(
        words,
        (N_("Payments held for review"), words.number(held["times"])),
        (N_("Amount held"), words.money(_get_unless_withheld(figures, "held", "amount"))),
        (N_("Released after review"), words.money(_get_unless_withheld(figures, "held", "released"))),
        (N_("Rejected after review"), words.money(_get_unless_withheld(figures, "held", "refused"))),
    )


def _describe_groups(divisions: Mapping[str, list[Group]], words: Words) -> Iterator[Block]:
    head = (N_("Group"), N_("People"), N_("Earnings per online hour"), N_("Unpaid time"), N_("Offers per hour"))
    yield words.text(_GROUPS)
    for name, groups in divisions.items():
        if len(groups) > 1:
            yield _build_table(words, DIVISIONS[name], head, [_format_group(group, words) for group in groups])

    undivided = [words.gettext(DIVISIONS[name]) for name, groups in divisions.items() if len(groups) < 2]
    if undivided:
        yield words.text(
            N_("These comparisons are omitted because they need two groups of at least ten people: {divisions}."),
            divisions="; ".join(undivided),
        )


def _format_group(group: Group, words: Words) -> list[str]:
    return [
        words.format_group(group.labels),
        words.number(group.people),
        words.money(group.hourly_earnings),
        words.percent(group.unpaid_share),
        words.number(group.offers_an_hour, 1),
    ]


def _describe_qualification(counts: Mapping[str, Mapping[str, int]], words: Words) -> Iterator[Block]:
    ratings = Counter(counts["ratings"])
    standing = counts["standing"]
    yield _build_tiles(
        words,
        (N_("Ratings of couriers"), words.number(ratings.total())),
        (N_("Ratings excluded by the system"), words.number(ratings["excluded"])),
        (N_("Lockouts with less than 72 hours' notice"), words.number(counts["lockouts"].get("under_72h", 0))),
    )

    rows = []
    for level, label in STANDINGS.items():
        by_system = _sum(standing, level, "rule")
        by_humans = _sum(standing, level, "human")
        rows.append([words.gettext(label), words.number(by_system), words.number(by_humans)])
    head = (N_("Account"), N_("By the system"), N_("By a person"))
    yield _build_table(words, N_("Changes to couriers' account status"), head, rows)


def _describe_automation(figures: Evaluation, words: Words) -> Iterator[Block]:
    counts = figures.counts
    decisions = counts["decisions"]
    contests = counts["contests"]

    rows = []
    for kind, label in DECISIONS.items():
        if total := _sum(decisions, kind):
            by_humans = _sum(decisions, kind, "human")
            explained = counts["explained"].get(kind, 0)
            rows.append(
                [
                    words.gettext(label),
                    words.number(total - by_humans),
                    words.number(by_humans),
                    words.percent(explained / total),
                ]
            )
    head = (N_("Decision"), N_("By the system"), N_("By a person"), N_("With a recorded reason"))
    if rows:
        yield _build_table(words, N_("Decisions about couriers and clients"), head, rows)

    replies = Counter(counts["replies"])
    reviews = Counter(counts["reviews"])
    opened = _sum(contests, last="opened")
    upheld = _sum(contests, last="upheld")
    overturned = _sum(contests, last="overturned")
    took_us = _get_unless_withheld(figures, "replies", "us")
    mean_reply_s = None if took_us is None else ratio(took_us / SECOND, overturned + upheld)
    yield _build_tiles(
        words,
        (N_("Appeals by couriers"), words.number(opened)),
        (N_("Reversal rate"), words.percent(ratio(overturned, overturned + upheld))),
        (N_("Compensation"), words.money(_get_unless_withheld(figures, "replies", "paid"))),
        (N_("Average time to reply"), words.seconds(mean_reply_s)),
        (N_("Replies after the deadline"), words.number(replies["late"])),
        (N_("Reviews that examined the evidence"), words.percent(ratio(reviews["meaningful"], reviews["decided"]))),
    )

    rows = []
    for kind in sorted({key.partition("/")[0] for key in contests}):
        numbers = [words.number(_sum(contests, kind, outcome)) for outcome in OUTCOMES]
        rows.append([words.translate_key(DECISIONS, kind), *numbers])
    if rows and "replies" not in figures.withheld:
        head = (N_("Decision"), N_("Appealed"), N_("Decision upheld"), N_("Decision reversed"))
        yield _build_table(words, N_("Appeals by couriers"), head, rows)


def _describe_governmentality(figures: Evaluation, words: Words) -> Iterator[Block]:
    offers = figures.counts["offers"]
    nudges = Counter(figures.counts["nudges"])
    yield _build_tiles(
        words,
        (N_("Offers"), words.number(sum(offers.values()))),
        (N_("Nudges to relocate"), words.number(nudges["sent"])),
        (N_("Nudges followed"), words.number(nudges["followed"])),
    )
    yield from words.share_chart(N_("How offers ended"), OFFER_OUTCOMES, offers)

    rows = [
        [
            words.gettext("{hours} hours or more", hours=long_days.hours),
            words.number(long_days.days),
            words.percent(ratio(long_days.days, figures.working_days), 1),
            words.number(long_days.people),
            words.number(long_days.shifts),
        ]
        for long_days in figures.long_days
    ]

    head = (N_("Time online"), N_("Calendar days"), N_("Share of working days"), N_("People"), N_("Single shifts"))
    yield _build_table(words, N_("Long days"), head, rows)


def _describe_changes(changes: Sequence[Change], words: Words) -> Iterator[Block]:
    yield words.text(_CHANGES if changes else N_("The policy did not change in this period."))

    for change in changes:
        title = words.gettext(
            "Version {version}, from {time}", version=change.version, time=words.language.moment(change.time)
        )
        rows = [[to_printable(cell) or UNKNOWN for cell in parameter] for parameter in change.parameters]
        head = [words.gettext("Parameter"), words.gettext("Before"), words.gettext("After")]
        yield TableBlock(title, head, rows, words=(0, 1, 2))

        if not change.effects:
            yield words.text(N_("Fewer than ten people worked under both policies, so gains and losses are not shown."))
            continue

        rows = [
            [
                words.format_group(effect.labels),
                words.number(effect.people),
                words.number(effect.gained),
                words.number(effect.lost),
                words.money(effect.before),
                words.money(effect.after),
            ]
            for effect in change.effects
        ]
        columns = (N_("Group"), N_("People"), N_("Gained"), N_("Lost"), N_("Before"), N_("After"))
        yield _build_table(words, N_("Gains and losses in hourly earnings"), columns, rows)
