"""Build the report for public authorities required by Article 17 of Directive (EU) 2024/2831."""

from __future__ import annotations

from collections.abc import Iterator

from dispatcher.explain.notice import build_short_notice
from dispatcher.languages import N_
from services.backoffice.documents.parts import Alert, Bar, Bars, Block, Bullets, Section, TableBlock
from services.backoffice.reports.evidence import Evidence
from services.backoffice.reports.figures import REGULAR_WEEKS, Authority, Group
from services.backoffice.reports.pages.words import BOOKED, DIVISIONS, Words

_PEOPLE = N_(
    "The report counts everyone who was online in the period: {people} in all. The Directive does not define levels of "
    "activity or regular work, so the limits are those of the program. Each status is the operator's statement."
)
_NO_STATUS = N_("The operator has not stated the employment status of everyone.")
_SHORT = N_("The period is shorter than {weeks} weeks, so weekly figures and levels of activity may be too low.")
_DEFINITIONS = (
    N_("Duration: from a person's first day online on this platform to their last day online in the period."),
    N_("Hours: the time online, including waiting for jobs. Weekly means count the weeks with time online."),
    N_("Weeks that lie partly outside the period count only for people who worked in no whole week."),
    N_("Income: pay and tips, before costs and taxes, without refunded expenses."),
    BOOKED,
    N_("Groups of fewer than ten people are joined with another group."),
)


def build_authority_sections(figures: Authority, evidence: Evidence, words: Words) -> list[Section]:
    """Build a section for each point of Article 17(1)."""
    terms: list[Block] = [
        words.text(N_("The program applies these rules, as it explains them to couriers:")),
        Bullets(build_short_notice(evidence.policy, words.market, is_mixed=evidence.is_mixed, today=evidence.last_day)),
        words.blank(N_("The general terms and conditions of the contracts, or where they are attached.")),
    ]
    intermediaries = words.blank(N_("The intermediaries with which the platform has a contract."))

    return [
        Section(
            words.gettext("People by activity and status (article 17(1)(a))"),
            list(_describe_people(figures, evidence, words)),
        ),
        Section(words.gettext("General terms and conditions (article 17(1)(b))"), terms),
        Section(words.gettext("Duration, hours and income (article 17(1)(c))"), list(_describe_means(figures, words))),
        Section(words.gettext("Intermediaries (article 17(1)(d))"), [intermediaries]),
    ]


def _describe_people(figures: Authority, evidence: Evidence, words: Words) -> Iterator[Block]:
    yield words.text(_PEOPLE, people=words.number(figures.total.people))

    first, last = evidence.days
    if (last - first).days + 1 < 7 * REGULAR_WEEKS:
        yield Alert(words.gettext(_SHORT, weeks=REGULAR_WEEKS))
    if any("not_stated" in count.labels for count in figures.head_counts["status"]):
        yield Alert(words.gettext(_NO_STATUS))

    for name, counts in figures.head_counts.items():
        if counts:
            bars = [
                Bar(words.format_group(count.labels), [count.people], words.number(count.people)) for count in counts
            ]
            yield Bars(words.gettext(DIVISIONS[name]), bars)


def _describe_means(figures: Authority, words: Words) -> Iterator[Block]:
    head = [
        words.gettext("Group"),
        words.gettext("People"),
        words.gettext("Mean duration in days"),
        words.gettext("Hours a week"),
        words.gettext("Income a week"),
        words.gettext("Mean income in the period"),
    ]
    rows = [_format_group(figures.total, words)]
    for groups in figures.groups.values():
        if len(groups) > 1:
            rows += [_format_group(group, words) for group in groups]

    yield TableBlock("", head, rows)
    yield Bullets([words.gettext(definition) for definition in _DEFINITIONS])


def _format_group(group: Group, words: Words) -> list[str]:
    return [
        words.format_group(group.labels),
        words.number(group.people),
        words.number(group.mean_days, 1),
        words.number(group.weekly_hours, 1),
        words.money(group.weekly_income),
        words.money(group.mean_income),
    ]
