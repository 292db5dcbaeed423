"""The full notice shows every parameter of the policy, agrees with its own table, and warns of shortfalls."""

from dataclasses import replace
from functools import cache
from typing import Any

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.messages import copy_message
from dispatcher.core.price_lists import read_prices
from dispatcher.core.times import SECOND, timestamp
from dispatcher.explain.notice import find_changed_sentences
from gig.v1 import pb
from office.reports.layout.parts import Alert, Block, TableBlock
from office.reports.pages.document import build_document
from office.reports.pages.shortfalls import find_shortfalls
from office.reports.report import Report
from office.reports.request import ReportKind
from tests.office.reports.markets import report
from tests.support.fuzz.contract import SECOND_NS, FieldPath, choices_of, paths_of, range_of
from tests.support.kit import MarketHarness, north

# These only describe the policy, and no rule reads them.
LABELS = ("name", "market_name", "office_phone", "description", "sources")
# Deprecated parameters are removed when a policy is read.
PATHS = [
    path
    for path in paths_of(pb.Policy.DESCRIPTOR)
    if path.fields[0].name not in LABELS and not path.last.GetOptions().deprecated
]
# The table of all parameters is not enough for these: they need sentences in the courier's language.
IN_SENTENCES = ("matching.weights.", "pays.", "expenses.", "employment.hourly_wage", "surge.pass_through", "notice")
# Days are also valid as names and as other texts.
DAYS = ["2023-01-02", "2023-02-07"]
TEXTS = {"currency_code": ["EUR", "USD"], "time_zone": ["UTC", "Europe/Paris"]}


def blocks_of(found: Report) -> list[Block]:
    """Return the blocks of a document without its basis, whose hash changes with every policy."""
    sections = build_document(found, "en").sections
    return [block for section in sections if not section.title.startswith("Basis") for block in section.blocks]


def rows_of(blocks: list[Block], column: str) -> list[Any]:
    return [row for block in blocks if isinstance(block, TableBlock) and column in block.head for row in block.rows]


@cache
def with_surcharges() -> tuple[pb.Policy, Report]:
    chosen = policy.load("delivery")
    extras = {"zone_prices": [{"amount": 5}], "distance_bands": [{"amount": 5}], "urgent_within": {"seconds": 60}}
    for tariff in (chosen.fares[0], chosen.pays[0]):
        tariff.extras.add(name="passengers", amount=5, per=pb.EXTRA_UNIT_PERSON)
        tariff.MergeFrom(pb.Tariff(per_parcel=5, per_kg=5, urgent=5, **extras))
    return chosen, report(MarketHarness(copy_message(chosen)).log, ReportKind.NOTICE)


def two_values(path: FieldPath) -> list[Any]:
    field = path.last
    if field.enum_type is not None:
        return choices_of(field)[-2:]
    if ends := range_of(field):
        return [ends[0] + (SECOND_NS if field.message_type else 0), ends[1]]
    return [False, True] if field.type == field.TYPE_BOOL else TEXTS.get(path.name, DAYS)


@pytest.mark.parametrize("path", PATHS, ids=lambda path: path.name)
@pytest.mark.sampled
def test_each_parameter_of_the_contract_changes_the_notice(path: FieldPath) -> None:
    written, base = with_surcharges()
    policies = []
    notices = []
    for value in two_values(path):
        is_tariff = path.fields[0].name in ("fares", "pays")
        chosen = copy_message(written if is_tariff else base.evidence.policy)
        path.set(chosen, [value] if path.last.is_repeated else value)
        policies.append(chosen := read_prices(chosen))
        evidence = replace(base.evidence, stretches=[replace(base.evidence.stretches[-1], policy=chosen)])
        notices.append(blocks_of(replace(base, evidence=evidence)))
    assert notices[0] != notices[1]
    if path.name.startswith(IN_SENTENCES):
        assert any(find_changed_sentences(*policies))


def after_an_offer() -> MarketHarness:
    harness = MarketHarness(policy.load("delivery"))
    for number in range(10):
        harness.online(f"courier-{number}", north(500 * number))
    harness.now += SECOND
    harness.place(kind=pb.JOB_KIND_DELIVERY, pickup_after=timestamp(harness.now))
    harness.round()
    return harness


def test_the_table_has_the_weights_of_rounds_and_the_short_form_ranks_as_it_does() -> None:
    blocks = blocks_of(report(after_an_offer().log, ReportKind.NOTICE))
    weights = {row[0]: row[1] for row in rows_of(blocks, "Measured importance")}
    assert "adds 28.2 seconds" in weights["extra driving"]
    assert "adds 18 seconds" in weights["late arrival"]
    assert "late adds 1500 seconds" in str(blocks)
    assert f"in this order: {', '.join([*weights][:2])}" in str(blocks)


def test_offers_from_before_a_floor_changed_a_weight_are_not_measured() -> None:
    harness = after_an_offer()
    chosen = policy.load("fairwork")
    chosen.matching.CopyFrom(policy.load("delivery").matching)
    harness.do(Command(pb.SetPolicyRequest(policy=chosen, operator_id="olu")))
    found = report(harness.log, ReportKind.NOTICE)
    assert not found.figures.terms
    assert "extra driving adds 1.2 seconds" in str(blocks_of(found))


def test_an_announced_change_is_listed_even_if_no_sentence_changes() -> None:
    harness = MarketHarness(policy.load("plain"))
    coming = policy.apply_changes(policy.load("plain"), "surge.cap_percent = 150")
    harness.do(
        Command(pb.SetPolicyRequest(policy=coming, operator_id="olu", effective_time=timestamp(harness.now + SECOND)))
    )
    (row,) = rows_of(blocks_of(report(harness.log, ReportKind.NOTICE)), "New value")
    assert row[:3] == ["surge.cap_percent", "250 %", "150 %"]


@pytest.mark.parametrize("kind", ReportKind)
@pytest.mark.parametrize(
    "change",
    [
        'matching.matcher = "ours:choose"',
        'notice_period = "0s"',
        'notice.contact = " "',
        'reviews.answer_within = "1209601s"',
        "reviews.compensation_limit_minor_units = 0",
    ],
)
def test_a_draft_names_the_one_parameter_that_falls_short_of_the_directive(kind: ReportKind, change: str) -> None:
    sound = policy.apply_changes(policy.load("plain"), 'notice_period = "86400s"\nnotice.contact = "Desk 3"')
    blocks = blocks_of(report(MarketHarness(policy.apply_changes(sound, change)).log, kind))
    (warning,) = (block.text for block in blocks if isinstance(block, Alert) and block.text.startswith("Article"))
    assert change.partition(" =")[0] in warning


@pytest.mark.parametrize(
    ("text", "day", "words", "warns"),
    [
        ('extends = "nyc-tlc"', "2025-02-28", "out of date", False),
        ('extends = "nyc-tlc"', "2025-03-01", "out of date", True),
        ('extends = "city"\nemployment.hourly_wage = 1650', "2026-01-01", "hourly_wage", False),
        ('extends = "city"\nemployment.hourly_wage = 1649', "2026-01-01", "hourly_wage", True),
    ],
)
def test_a_draft_warns_where_pay_can_be_below_a_floor(text: str, day: str, words: str, warns: bool) -> None:
    assert any(words in one for one in find_shortfalls(policy.parse(text, "mine.toml"), day)) == warns


@pytest.mark.parametrize(
    ("kind", "is_announced"), [(ReportKind.NOTICE, False), (ReportKind.NOTICE, True), (ReportKind.AUTHORITY, False)]
)
def test_a_document_has_the_present_and_coming_rates_of_a_floor_and_no_past_one(
    kind: ReportKind, is_announced: bool
) -> None:
    chosen = copy_message(policy.load("nyc-tlc"))
    del chosen.floors[0].rates[:]
    for year, rate in ((2001, 111_100), (2002, 222_200), (2099, 333_300)):
        chosen.floors[0].rates.add(first_day=f"{year}-01-01", per_mile_thousandths=rate)
    harness = MarketHarness(
        policy.apply_changes(policy.load("plain"), f'time_zone = "{chosen.time_zone}"') if is_announced else chosen
    )
    if is_announced:
        soon = timestamp(harness.now + SECOND)
        harness.do(Command(pb.SetPolicyRequest(policy=chosen, operator_id="olu", effective_time=soon)))
    text = str(blocks_of(report(harness.log, kind)))
    assert [rate in text for rate in ("$1.111", "$2.222", "$3.333")] == [False, True, True]
