"""Present an audit's totals, rate cards and laws in words and in tables."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from dispatcher.core.formatting import pluralise
from services.analysis.page import Row, Section
from services.audit.laws import LawResult
from services.audit.observations import format_amount
from services.audit.rate_cards import RateCard
from services.audit.totals import Accounts, GroupTotals, Totals

UNKNOWN = "–"
TOTALS_NOTE = "Plain sums of every counted trip, including negative amounts. Pay per hour counts only time on trips."
CARDS_NOTE = (
    "Formulas that many trips follow to within rounding. Their share shows how well a driver can predict their pay."
    " Shared trips and very small groups are not examined."
)
LAW_NOTE = (
    "Trips and fares stay as they were. Shared trips, trips from outside the city and trips without a distance or"
    ' duration are not checked. "At least" marks trips for which the law has higher rates, or counts more time than the'
    " records show."
)
PER_TRIP_NOTE = (
    ' "At minimum" is within one minor unit. "Below" counts the trips that are short by more than the records can be'
    ' rounded, and "shortfall" adds up their gaps. "Would add" also tops up smaller gaps. These are figures, not a'
    " verdict: the records omit later adjustments."
)
PER_PERIOD_NOTE = (
    " This law settles pay per period, and the audit does not follow drivers. So its cost lies between pooling all"
    " trips and settling each alone."
)
DOUBTFUL_NOTE = "Some of its rates are unconfirmed or have expired, so check them before you quote this."


# --- Words


def summarise_totals(accounts: Accounts, currency: str) -> list[tuple[str, str]]:
    """Return the findings about each company, and about the rows left out, each with its subject."""
    findings = []
    for company in accounts.companies:
        groups = [group for group in accounts.totals if group.company == company.company]
        months = [month for month in accounts.months if month.company == company.company and month.month]
        sentences = [_describe_pay(company, currency), *_describe_trend(months, currency)]
        findings.append((company.company or "Trips", " ".join(sentences)))

        details = [
            _describe_cards(company, groups),
            *(_describe_law(company, groups, name, currency) for name in company.laws),
        ]
        if accounts.pay_share is not None and company.pay_at_share is not None:
            details.append(_describe_share(company, accounts.pay_share, currency))
        findings += (("", text) for text in details if text)

    if accounts.companies:
        for name, law in accounts.companies[0].laws.items():
            rates = sorted({text for company in accounts.companies for text in company.laws[name].rates})
            texts = [f"Rates of {name}." if rates else "", *rates, law.caveat]
            if any(texts):
                findings.append(("Law", " ".join(filter(None, texts))))
    if accounts.left_out:
        rows = sum(entry.rows for entry in accounts.left_out)
        shares = [entry.pay_share for entry in accounts.left_out if entry.pay_share is not None]
        pay = f", with {sum(shares):.1%} of the pay" if shares else ""
        findings.append(("Left out", f"{pluralise(rows, 'row')}{pay}."))
    return findings


def _describe_pay(totals: Totals, currency: str) -> str:
    amounts = {"fares": totals.fare, "pay": totals.pay, "tips": totals.tips}
    known = [f"{format_amount(amount, currency)} in {name}" for name, amount in amounts.items() if amount is not None]
    sentences = [f"{pluralise(totals.trips, 'trip')}, with {', '.join(known) or 'no amounts'}."]
    if totals.incomplete:
        sentences.append(f"The pay or fare is missing for {totals.incomplete:,} of them, so comparisons use the rest.")
    if totals.take_rate is not None:
        sentences.append(f"The take rate on trips is {totals.take_rate:.1%}.")
    if totals.pay_per_hour is not None:
        sentences.append(
            f"An hour on trips paid {format_amount(totals.pay_per_hour, currency)}, before waiting and costs."
        )
    return " ".join(sentences)


def _describe_trend(months: Sequence[Totals], currency: str) -> Iterator[str]:
    # A file of one month usually has a few trips with other dates.
    usual = [month for month in months if 20 * month.trips >= max(other.trips for other in months)]
    if len(usual) < 2:
        return

    first, last = usual[0], usual[-1]
    changes = []
    if first.take_rate is not None and last.take_rate is not None:
        changes.append(f"the take rate went from {first.take_rate:.1%} to {last.take_rate:.1%}")
    if first.pay_per_hour is not None and last.pay_per_hour is not None:
        before, after = (format_amount(pay, currency) for pay in (first.pay_per_hour, last.pay_per_hour))
        changes.append(f"pay per hour on trips went from {before} to {after}")
    if changes:
        ends = (f"{month.month} ({month.trips:,} trips)" for month in (first, last))
        yield f"From {' to '.join(ends)}, {' and '.join(changes)}. To compare similar trips, see the pay index."


def _describe_cards(company: Totals, groups: Sequence[GroupTotals]) -> str:
    if company.share_on_cards is None:
        return ""

    cards = [(card.share * group.trips, card, group) for group in groups for card in group.cards]
    if not cards:
        return "No fixed rate card explains the pay."

    # Rates change, so name the first and the last period's card.
    cards.sort(key=lambda item: item[0])
    by_period = sorted({group.period or "": _name_card(card) for _, card, group in cards if card.rates}.items())
    if not by_period:
        return ""

    (first_day, first), (last_day, last) = by_period[0], by_period[-1]
    usual = f"is {last}" if first == last else f"was {first} on {first_day}, and {last} on {last_day}"
    return f"{company.share_on_cards:.0%} of trips follow a rate card. The most common {usual}."


def _name_card(card: RateCard) -> str:
    laws = " and ".join(card.legal_minimum_of)
    return (
        f"{card.text} (the rates for distance and time are exactly the legal minimum of {laws})" if laws else card.text
    )


def _describe_law(company: Totals, groups: Sequence[GroupTotals], name: str, currency: str) -> str:
    law = company.laws[name]
    if not law.checked:
        return f"{name}: none of these trips can be checked. {law.unchecked_reason}."

    sentences = [f"{name}: {pluralise(law.checked, 'trip')} checked."]
    if law.at_minimum is not None and law.with_known_minimum:
        whose = f" of the {law.with_known_minimum:,} whose minimum is known" if law.cost_at_most is None else ""
        share = law.at_minimum / law.with_known_minimum
        sentences.append(f"{share:.0%}{whose} paid the minimum to within {format_amount(1, currency)}.")

    # Trips with higher rates leave the total open-ended, so say separately what is known about the others.
    results = [group.laws[name] for group in groups if group.laws[name].checked]
    standard = [result for result in results if result.cost_at_most is not None]
    if law.cost_at_most is not None or not standard:
        sentences.append(f"In total, {_describe_gaps(law, currency)}.")
    elif all(result.cost_at_least == result.cost_at_most and result.below is not None for result in standard):
        others = _add_results([result for result in results if result.cost_at_most is None])
        sentences.append(f"On standard trips, {_describe_gaps(_add_results(standard), currency)}.")
        sentences.append(f"On the {others.checked:,} with higher legal rates, {_describe_gaps(others, currency)}.")
    else:
        most = _format_money(_add_results(standard).cost_at_most, currency)
        sentences.append(f"In total, {_describe_gaps(law, currency)}, and at most {most} on standard trips.")
    return " ".join([*sentences, DOUBTFUL_NOTE] if law.is_doubtful else sentences)


def _describe_gaps(law: LawResult, currency: str) -> str:
    cost = f"top-ups would add {_format_cost(law, currency)}"
    if law.below is None:
        return cost
    if not law.below:
        return f"none is known to have paid less, and {cost}"
    return f"{_mark_bound(law, f'{law.below:,}')} paid less, by {_format_shortfall(law, currency)} in all, and {cost}"


def _add_results(results: Sequence[LawResult]) -> LawResult:
    """Add up the results of separate groups. The lower bound is valid only for a floor per trip."""
    counts = ("checked", "at_minimum", "below", "shortfall", "cost_at_least", "cost_at_most")
    columns = {name: [getattr(result, name) for result in results] for name in counts}
    sums: dict[str, Any] = {name: None if None in values else sum(values) for name, values in columns.items()}
    return replace(results[0], **sums)


def _describe_share(company: Totals, percent: float, currency: str) -> str:
    text = f"At {percent:g}% of each fare, the pay would have been {_format_money(company.pay_at_share, currency)}"
    if (change := company.change_at_share) is None:
        return f"{text}."
    text += ". For the trips with both amounts, that" if company.incomplete else ", which"
    return f"{text} is {format_amount(abs(change), currency)} {'less' if change < 0 else 'more'}."


# --- Tables


def build_total_sections(accounts: Accounts, currency: str) -> list[Section]:
    """Build the tables of totals, rate cards, laws and rows left out. Empty ones are omitted."""
    laws = next((company.laws for company in accounts.companies), {})
    left_out = [
        Row((entry.reason, f"{entry.rows:,}", _format_money(entry.pay, currency), _format_share(entry.pay_share)))
        for entry in accounts.left_out
    ]
    sections = [
        _build_totals(accounts.months, currency),
        _build_cards(accounts.totals),
        *(_build_law(accounts, name, currency) for name in laws),
        _build_share(accounts, currency),
        Section("Left out", "These rows are in no total.", ("reason", "rows", "pay", "share of all pay"), left_out),
    ]
    return [section for section in sections if section.rows]


def label_totals(totals: Totals) -> str:
    """Name a set of trips by its company, dates and group."""
    parts = [totals.company, totals.month or "no date"]
    if isinstance(totals, GroupTotals):
        if totals.period and not totals.period.endswith("-01"):
            parts[1] = f"from {totals.period}"
        parts += [totals.group, totals.kind if totals.kind != "ride" else None]
    return ", ".join(filter(None, parts))


def _build_totals(months: Sequence[Totals], currency: str) -> Section:
    rows = []
    for month in months:
        amounts = (_format_money(amount, currency) for amount in (month.fare, month.pay, month.tips))
        ratios = _format_share(month.take_rate), _format_money(month.pay_per_hour, currency)
        rows.append(Row((label_totals(month), f"{month.trips:,}", *amounts, *ratios)))
    return Section("What was paid", TOTALS_NOTE, ("", "trips", "fares", "pay", "tips", "take rate", "per hour"), rows)


def _build_cards(groups: Sequence[GroupTotals]) -> Section:
    rows: list[Row] = []
    for group in (group for group in groups if group.share_on_cards is not None):
        cards = [(f"{card.share:.0%}", _name_card(card)) for card in group.cards] or [("", "no fixed rate card")]
        rows += (Row(("" if index else label_totals(group), *cells)) for index, cells in enumerate(cards))
    return Section("Rate cards", CARDS_NOTE, ("trips", "share", "formula"), rows, is_text=True)


def _build_law(accounts: Accounts, name: str, currency: str) -> Section:
    """Build a law's table. One that settles pay per period pools a driver's trips, so it is not split by group."""
    is_per_trip = accounts.companies[0].laws[name].below is not None
    rows = []
    for totals in accounts.totals if is_per_trip else accounts.months:
        law = totals.laws[name]
        counts = []
        if law.below is not None:
            at_minimum = f"{law.at_minimum:,}" if law.with_known_minimum else UNKNOWN
            counts = [at_minimum, _mark_bound(law, f"{law.below:,}"), _format_shortfall(law, currency)]
        if law.checked:
            rows.append(Row((label_totals(totals), f"{law.checked:,}", *counts, _format_cost(law, currency))))

    columns = ("", "checked", *(("at minimum", "below", "shortfall") if is_per_trip else ()), "would add")
    return Section(
        f"Compared with {name}", LAW_NOTE + (PER_TRIP_NOTE if is_per_trip else PER_PERIOD_NOTE), columns, rows
    )


def _build_share(accounts: Accounts, currency: str) -> Section:
    rows = []
    for month in (month for month in accounts.months if month.pay_at_share is not None):
        amounts = (month.pay, month.pay_at_share, month.change_at_share)
        rows.append(Row((label_totals(month), *(_format_money(amount, currency) for amount in amounts))))

    title = f"Pay at {accounts.pay_share or 0:g}% of each fare"
    return Section(title, "Trips and fares stay as they were.", ("", "pay", "at the share", "change"), rows)


def _format_cost(law: LawResult, currency: str) -> str:
    least = _mark_bound(law, format_amount(law.cost_at_least, currency))
    if law.cost_at_most in (None, law.cost_at_least):
        return least
    return f"{least} to {_format_money(law.cost_at_most, currency)}"


def _format_shortfall(law: LawResult, currency: str) -> str:
    return _mark_bound(law, _format_money(law.shortfall, currency))


def _mark_bound(law: LawResult, text: str) -> str:
    return f"at least {text}" if law.cost_at_most is None else text


def _format_money(amount: float | None, currency: str) -> str:
    return UNKNOWN if amount is None else format_amount(amount, currency)


def _format_share(share: float | None) -> str:
    return UNKNOWN if share is None else f"{share:.1%}"
