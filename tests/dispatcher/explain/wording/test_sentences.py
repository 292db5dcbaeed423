"""The market's sentences in French and German say the same as in English, with the same numbers."""

import re

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.messages import find_messages, value_names
from dispatcher.core.reasons import Value, build_reason, get_why, nest_reason, to_money_value
from dispatcher.core.times import SECOND
from dispatcher.explain import sentences
from dispatcher.explain.decisions import explain
from dispatcher.explain.guarantees import describe_guarantees
from dispatcher.explain.index import find_decisions
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.timeline.entries import build_timeline_entry
from dispatcher.explain.wording import CATALOGUE
from dispatcher.languages import ENGLISH, quantities
from dispatcher.languages.reasons import copy_with_sentences, format_reason, format_record_reason
from dispatcher.market.rounds.plan_checks import PlanViolation
from dispatcher.pricing import floors
from gig.v1 import pb
from matching.filters import plan_check
from matching.filters.checks import Constraint
from matching.filters.registry import FILTERS, Capacity
from tests.sizes import Size
from tests.support.kit import MarketHarness
from tests.support.logs import busy_events
from tests.support.translations import check_translated

GERMAN = CATALOGUE.language("de")


def plain(text: str) -> str:
    """Replace no-break spaces."""
    return " ".join(text.split())


@pytest.mark.parametrize(
    ("write", "values", "english", "german"),
    [
        (quantities.format_amount, (-124_050, "EUR"), "-€1,240.50", "-1.240,50 €"),
        (quantities.format_rate, (58_300, "USD"), "$0.583", "0,583 $"),
        (quantities.format_rate, (1_500, "JPY"), "¥1.5", "1,5 ¥"),
        (quantities.format_amount, (300, "CAD"), "CA$3.00", "3,00 CA$"),
        (quantities.format_amount, (1250, "KWD"), "KWD\u00a01.250", "1,250 KWD"),
        (quantities.format_amount, (500, "JPY"), "¥500", "500 ¥"),
        (quantities.format_exact_km, (4720,), "4.72 km", "4,72 km"),
        (quantities.format_exact_km, (10_000,), "10 km", "10 km"),
        (quantities.format_distance, (4720,), "4.7 km", "4,7 km"),
        (quantities.format_percent, (12.5,), "12.5 %", "12,5 %"),
    ],
)
def test_a_quantity_keeps_all_its_digits(write, values: tuple[object, ...], english: str, german: str) -> None:
    assert (write(*values, ENGLISH), plain(write(*values, GERMAN))) == (english, german)


def test_the_arithmetic_of_a_guarantee_is_translated_with_its_inner_parts() -> None:
    rule = floors.Terms(
        counts=floors.TRIP,
        per_mile_thousandths=136_000,
        per_minute_thousandths=58_300,
        utilisation_basis_points=5800,
        minimum=500,
    )
    line = floors.build_top_up_line([rule], {floors.TRIP: (610 * SECOND, 4720)}, 300, "USD")
    assert line is not None
    assert plain(format_record_reason(line, GERMAN)) == (
        "Garantie pro Fahrt: (1,36 $/Meile × 2,933 Meilen (geschätzt) + 0,583 $/min × 10 min 10 s) / 58 % Auslastung, "
        "mindestens 5,00 $ − 3,00 $ bereits verdient"
    )


def test_a_text_on_the_log_stays_as_it_is_also_within_a_reason() -> None:
    line = pb.PriceLine(rule="minimum $2.50 {kind}")
    assert format_record_reason(line, GERMAN) == line.rule
    limited = build_reason(pb.REASON_CODE_AT_LEAST, nest_reason(get_why(line)), to_money_value(500, "USD"))
    assert plain(format_reason(limited, GERMAN)) == "minimum $2.50 {kind}, mindestens 5,00 $"


def test_a_reason_of_a_newer_version_has_question_marks() -> None:
    assert format_reason(pb.Reason(code=9999)) == "?"
    assert format_reason(build_reason(pb.REASON_CODE_DISTANCE, Value())) == "? × ?/km"


def test_each_constraint_of_a_plan_has_a_reason_with_its_sentence() -> None:
    members = [*vars(plan_check).values(), *(one for kind in FILTERS.values() for one in vars(kind).values())]
    constraints = [*Capacity.constraints, *(one for one in members if isinstance(one, Constraint))]
    for name, text in constraints:
        assert format_reason(PlanViolation(name, "j", 12.0).why_with_job) == f"j: {text.format(amount=12.0)}"
    codes = {name for name in value_names(pb.ReasonCode).values() if name.startswith("breaks_")}
    assert codes == {f"breaks_{name}" for name, _text in constraints}


def test_the_log_holds_reasons_and_readers_get_only_their_sentences(size: Size) -> None:
    log = busy_events(size)
    worded = [copy_with_sentences(event) for event in log]
    for kind in (pb.PriceLine, pb.Posting):
        logged = [one for event in log for one in find_messages(event, kind) if get_why(one)]
        shown = [one for event in worded for one in find_messages(event, kind) if get_why(one)]
        assert logged
        assert not any(one.rule for one in logged)
        assert [one.rule for one in shown] == [format_reason(one.why) for one in logged]
    assert not any(list(find_messages(event, pb.Reason)) for event in worded)


def test_what_a_reviewer_wrote_stays_as_it_is() -> None:
    written = "it took 90 s to find a courier"
    rating = pb.Rating(job_id="j", stars=1, cause=pb.EXCLUSION_CAUSE_REVIEW, excluded_because=written)
    assert sentences.explain_rating(rating, GERMAN).endswith(f"zählt nicht: „{written}“.")
    rating.cause = pb.EXCLUSION_CAUSE_LATE_ASSIGNMENT
    rating.why.CopyFrom(build_reason(pb.REASON_CODE_LATE_ASSIGNMENT, Value(count=90)))
    assert sentences.explain_rating(rating, GERMAN).endswith("Die Suche nach einem Kurier hat 1 min 30 s gedauert.")


def test_lateness_shows_in_minutes() -> None:
    late = build_reason(pb.REASON_CODE_BREAKS_PROMISE, Value(count=2624))
    assert format_reason(late) == "43 min 44 s after the promised time"


def test_a_review_that_changes_nothing_says_so_to_the_person_and_to_operators() -> None:
    good = pb.STANDING_LEVEL_GOOD
    change = pb.StandingChange(person_id="bo", before=good, after=good, decided_by="ria", reason="all is well")
    assert sentences.explain_standing(change) == (
        "Your account status hasn't changed (good standing). Decided by ria, who wrote: “all is well”"
    )
    event = pb.Event(standing_changed={"change": change})
    assert (
        "bo is unchanged (good standing)."
        in build_timeline_entry(event, Narrator(MarketHarness().market, ENGLISH)).sentence
    )


@pytest.mark.parametrize("preset", ["city", "nyc-tlc", "prop22"])
@pytest.mark.parametrize("code", ["fr", "de"])
def test_guarantees_and_decisions_about_a_served_and_a_cancelled_job_are_translated(preset: str, code: str) -> None:
    chosen = policy.load(preset)
    language = CATALOGUE.language(code)
    harness = MarketHarness(chosen)
    harness.online()
    harness.serve("j1")
    harness.place("j2")
    harness.do(Command(pb.CancelJobRequest(job_id="j2", client_id="ann")))
    pairs = list(zip(describe_guarantees(chosen), describe_guarantees(chosen, language), strict=True))
    for event in harness.log:
        for key in find_decisions(event):
            english, translated = (
                explain(event, key.decision_id, key.person_id, chosen, one) for one in (ENGLISH, language)
            )
            pairs.append((english.sentence, translated.sentence))
    assert len(pairs) > 4
    for english_text, text in pairs:
        check_translated(english_text, text)
        assert not re.search(r"\d\.\d\d\b", text), "no decimal point stays"
