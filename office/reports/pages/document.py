"""Assemble a report from its opening warnings, main sections, notes on the underlying data and signature block."""

from collections.abc import Iterator

from dispatcher.explain.guarantees import describe_guarantees
from dispatcher.languages import N_
from office.reports.figures import Authority, Evaluation, Notice, is_small, to_local_time
from office.reports.layout.parts import Alert, Block, Document, Section, TableBlock
from office.reports.layout.wording import UNKNOWN, to_printable
from office.reports.pages.authority import build_authority_sections
from office.reports.pages.evaluation import build_evaluation_sections
from office.reports.pages.notice import build_notice_sections
from office.reports.pages.shortfalls import find_shortfalls
from office.reports.pages.words import Words
from office.reports.report import Report
from office.reports.request import ReportKind

_TITLES = {
    ReportKind.NOTICE: N_("Notice of automated systems"),
    ReportKind.EVALUATION: N_("Evaluation of automated decisions"),
    ReportKind.AUTHORITY: N_("Report on platform work"),
}
_PURPOSES = {
    ReportKind.NOTICE: N_(
        "This notice explains what the platform monitors, what it decides automatically, and what you can do "
        "about it. It is provided under Article 9 of Directive (EU) 2024/2831."
    ),
    ReportKind.EVALUATION: N_(
        "This document shows how automated decisions have affected couriers. It forms the factual part of the "
        "evaluation required at least every two years by Article 10 of Directive (EU) 2024/2831."
    ),
    ReportKind.AUTHORITY: N_(
        "This report provides authorities and workers' representatives with the information required by "
        "Article 17 of Directive (EU) 2024/2831."
    ),
}
_DRAFT = N_(
    "This is a draft. It becomes the operator's official statement once the operator fills in the dashed "
    "boxes and signs it."
)
_SIMULATED = N_("Simulated data. These figures do not reflect real work.")
_SMALL = N_("Fewer than ten people completed a job in this period, so no distributions or comparisons are shown.")
_SMALL_TOTALS = N_("The totals may reveal individuals' work and income, so treat this document as confidential.")
_SMALL_WITHHELD = N_(
    "Totals are also withheld, because they could reveal information about individuals. The operator can "
    "provide them to an authority."
)
# Warn about open shifts only if they account for more than this share of online time.
_NEGLIGIBLE_SHARE = 0.02
_OPEN_SHIFTS = N_(
    "{share} of the hours are from shifts that were still running when the period ended. Pay floor "
    "top-ups are recorded at the end of a shift or pay period, so earnings may be understated."
)
_HOW_TO_VERIFY = N_(
    "The command “gig report verify FILE” regenerates this document from the market's log and compares "
    "the two versions. The hash covers the policies and the totals behind every figure. Erasing a "
    "person's data or deleting old location data does not change it. The check confirms that the document "
    "matches the log, but not that the log is accurate."
)
_CHECKPOINT = N_(
    "The checkpoint is a hash of all times, amounts and decisions in the log, so the check detects any "
    "later changes. To detect changes made before this document was issued, add “--proof” with a "
    "checkpoint or receipt kept by a third party."
)
_SOURCES = N_(
    "The software's authors checked Articles 9(1)(b)(iii), 9(3), 10(2), 10(5), 11(2) and 11(3) against "
    "quotations from the Directive. They were unable to check the other references against its official "
    "text. National law may impose further requirements. This document is not legal advice."
)


def build_document(report: Report, language: str) -> Document:
    """Build a report's document in the given language, which is specified by its code."""
    evidence = report.evidence
    kind = report.request.kind
    words = Words(language, evidence.policy.currency_code)

    first, last = map(words.date, evidence.days)
    name = to_printable(evidence.policy.notice.operator_name) or evidence.market_id
    opening = Section(
        words.gettext("About this document"), [words.text(_PURPOSES[kind]), *_build_warnings(report, words)]
    )
    signature = Section(words.gettext("Signature"), [words.blank(N_("Name, job title, place, date and signature."))])

    return Document(
        language=language,
        title=words.gettext(_TITLES[kind]),
        subtitle=f"{name} · {first}" if first == last else f"{name} · {first} – {last}",
        sections=[opening, *_build_sections(report, words), _build_basis(report, words), signature],
        alert=words.gettext(_SIMULATED if evidence.is_simulated else N_("Draft until signed by the operator")),
    )


def _build_sections(report: Report, words: Words) -> list[Section]:
    match report.figures:
        case Notice():
            return build_notice_sections(report.figures, report.evidence, words)
        case Evaluation():
            return build_evaluation_sections(report.figures, words)
        case Authority():
            return build_authority_sections(report.figures, report.evidence, words)
    return []


def _build_warnings(report: Report, words: Words) -> Iterator[Block]:
    request = report.request
    evidence = report.evidence

    if evidence.is_simulated:
        yield Alert(words.gettext(_SIMULATED))
    yield Alert(words.gettext(_DRAFT))
    for message in find_shortfalls(evidence.policy, evidence.last_day):
        yield Alert(words.gettext(message))

    first, last = evidence.days
    if (request.since or first) < first or (request.until or last) > last:
        message = N_("The log covers only part of the requested period, from {first} to {last}.")
        yield Alert(words.gettext(message, first=words.date(first), last=words.date(last)))
    if is_small(evidence) and request.kind is not ReportKind.NOTICE:
        consequence = words.gettext(_SMALL_WITHHELD if request.public else _SMALL_TOTALS)
        yield Alert(words.gettext(_SMALL) + " " + consequence)

    online_us = sum(person.total("online_us") for person in evidence.people)
    has_pay = isinstance(report.figures, Evaluation | Authority)
    has_open_shifts = online_us > 0 and evidence.open_us > _NEGLIGIBLE_SHARE * online_us
    if has_pay and has_open_shifts and any(describe_guarantees(evidence.policy)):
        yield Alert(words.gettext(_OPEN_SHIFTS, share=words.percent(min(evidence.open_us / online_us, 1))))

    if request.status:
        message = N_("Where a profile has no employment status, the operator declares it as “{status}”.")
        yield words.text(message, status=words.format_group([request.status.label]))


def _build_basis(report: Report, words: Words) -> Section:
    evidence = report.evidence
    start = words.language.moment(to_local_time(evidence, evidence.start_us))
    end = words.language.moment(to_local_time(evidence, evidence.end_us))
    facts = (
        (N_("Market"), evidence.market_id),
        (N_("Period"), f"{start} – {end} ({evidence.zone.key})"),
        (N_("Events in the period"), " – ".join(map(words.number, evidence.events)) if evidence.events else UNKNOWN),
        (N_("Last event read"), words.number(report.request.last_event)),
        (N_("Checkpoint as of the last event"), report.checkpoint),
        (N_("Policy versions"), ", ".join(str(stretch.policy.version) for stretch in evidence.stretches)),
        (N_("Hash of the inputs (SHA-256)"), evidence.digest()),
        (N_("Software"), f"gig-dispatch {report.version}"),
    )

    head = [words.gettext("Item"), words.gettext("Value")]
    rows = [(words.gettext(label), value) for label, value in facts]
    notes = [words.text(note) for note in (_HOW_TO_VERIFY, _CHECKPOINT, _SOURCES)]
    return Section(words.gettext("How this document was produced"), [TableBlock("", head, rows, words=(0, 1)), *notes])
