"""Build the report for public authorities required by Article 17 of Directive (EU) 2024/2831."""

from collections.abc import Iterator

from dispatcher.explain.notice import build_short_notice
from dispatcher.languages import N_
from office.reports.evidence import Evidence
from office.reports.figures import REGULAR_WEEKS, Authority, Group
from office.reports.layout.parts import Alert, Bar, Bars, Block, Bullets, Section, TableBlock
from office.reports.pages.words import BOOKED, DIVISIONS, Words

_PEOPLE = N_(
    "This report covers everyone who was online during the period ({people} in total). The Directive does "
    "not define activity levels or regular work, so the system uses its own thresholds. Employment "
    "status is as declared by the operator."
)
_NO_STATUS = N_("The operator has not declared an employment status for some people.")
_SHORT = N_("The period is shorter than {weeks} weeks, so weekly figures and activity levels may be understated.")
_DEFINITIONS = (
    N_("Duration: from a person's first day online on this platform to their last day online in the period."),
    N_(
        "Hours: time online, including waiting for jobs. Weekly averages include only the weeks in which a "
        "person was online."
    ),
    N_(
        "Weeks that fall partly outside the period are included only for people who did not work in any of "
        "its full weeks."
    ),
    N_("Income: pay and tips before costs and taxes, excluding reimbursed expenses."),
    BOOKED,
    N_("Groups of fewer than ten people are merged with another group."),
)


def build_authority_sections(figures: Authority, evidence: Evidence, words: Words) -> list[Section]:
    """Build a section for each point of Article 17(1)."""
    terms: list[Block] = [
        words.text(N_("The system applies the following rules, shown here as couriers see them:")),
        Bullets(build_short_notice(evidence.policy, words.market, is_mixed=evidence.is_mixed, today=evidence.last_day)),
        words.blank(
            N_("The general terms and conditions of the contracts, or a reference to the annex that contains them.")
        ),
    ]
    intermediaries = words.blank(N_("Any intermediaries that have a contract with the platform."))

    return [
        Section(
            words.gettext("People by activity and status (Article 17(1)(a))"),
            list(_describe_people(figures, evidence, words)),
        ),
        Section(words.gettext("General terms and conditions (Article 17(1)(b))"), terms),
        Section(words.gettext("Duration, hours and income (Article 17(1)(c))"), list(_describe_means(figures, words))),
        Section(words.gettext("Intermediaries (Article 17(1)(d))"), [intermediaries]),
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
        words.gettext("Average duration (days)"),
        words.gettext("Hours per week"),
        words.gettext("Weekly income"),
        words.gettext("Average income for the period"),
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
