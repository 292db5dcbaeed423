"""The market's sentences in French and German say the same as in English, with the same numbers."""

from __future__ import annotations

import re
from string import Formatter

import pytest

from dispatcher import policy
from dispatcher.core import commands
from dispatcher.core.times import SECOND
from dispatcher.explain import sentences
from dispatcher.explain.decisions import explain
from dispatcher.explain.guarantees import guarantees
from dispatcher.explain.index import decisions_of
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.timeline.entries import entry_of
from dispatcher.explain.wording import CATALOGUE
from dispatcher.explain.wording.logged_texts import FORMS, reworded
from dispatcher.languages import ENGLISH
from dispatcher.languages.quantities import quantity
from dispatcher.money import floors
from gig.v1 import events_pb2 as events_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import rating_service_pb2 as rating_pb
from tests.support.kit import Bench
from tests.support.translations import check_translated

GERMAN = CATALOGUE.language("de")


def plain(text: str) -> str:
    """Replace no-break spaces."""
    return " ".join(text.split())


@pytest.mark.parametrize(
    ("english", "german"),
    [
        ("-€1,240.50", "-1.240,50 €"),
        ("$0.583", "0,583 $"),
        ("CA$3.00", "3,00 CA$"),
        ("KWD1.250", "1,250 KWD"),
        ("¥500", "500 ¥"),
        ("4.72 km", "4,72 km"),
        ("12.5 %", "12,5 %"),
        ("2 h 5 min 3 s", "2 h 5 min 3 s"),
    ],
)
def test_a_quantity_keeps_all_its_digits(english: str, german: str) -> None:
    assert plain(quantity(english, GERMAN)) == german


def test_the_arithmetic_of_a_guarantee_is_translated_with_its_inner_parts() -> None:
    rule = policy_pb.JobFloor(
        per_mile_thousandths=136_000, per_minute_thousandths=58_300, utilisation_basis_points=5800, minimum=500
    )
    line = floors.job(rule, 4720, 610 * SECOND, 300, "USD")
    assert line is not None
    assert plain(reworded(line.rule, GERMAN)) == (
        "Garantie pro Fahrt: (1,36 $/Meile × 2,933 Meilen + 0,583 $/min × 10 min 10 s) / 58 % Auslastung, "
        "mindestens 5,00 $ − 3,00 $ bereits verdient"
    )


@pytest.mark.parametrize("form", FORMS)
def test_no_form_of_a_logged_text_hides_a_later_one(form: str) -> None:
    names = [name for _text, name, _format, _conversion in Formatter().parse(form) if name]
    values = {name: "x" if name in ("rule", "word", "name") else str(place) for place, name in enumerate(names)}
    assert reworded(form.format_map(values), GERMAN) == GERMAN.gettext(form, **values)


def test_a_logged_text_of_an_unknown_form_stays_as_it_is() -> None:
    assert reworded("one of $2.50 {kind}", GERMAN) == "one of $2.50 {kind}"


def test_what_a_reviewer_wrote_stays_as_it_is() -> None:
    written = "the job waited 90 s for a courier"
    rating = rating_pb.Rating(job_id="j", stars=1, cause=policy_pb.EXCLUSION_CAUSE_REVIEW, excluded_because=written)
    assert sentences.rating(rating, GERMAN).endswith(f"zählt nicht: „{written}“.")
    rating.cause = policy_pb.EXCLUSION_CAUSE_LATE_ASSIGNMENT
    assert sentences.rating(rating, GERMAN).endswith("Der Auftrag hat 90 s auf einen Kurier gewartet.")


def test_a_review_that_changes_nothing_says_so_to_the_person_and_to_operators() -> None:
    good = policy_pb.STANDING_LEVEL_GOOD
    change = rating_pb.StandingChange(person_id="bo", before=good, after=good, decided_by="ria", reason="all is well")
    assert sentences.standing(change) == (
        "The status of your account stays the same: good standing. Decided by ria, who wrote: “all is well”"
    )
    event = events_pb.Event(standing_changed={"change": change})
    assert "bo stays the same: good standing." in entry_of(event, Narrator(Bench().market, ENGLISH)).sentence


@pytest.mark.parametrize("preset", ["city", "nyc-tlc", "prop22"])
@pytest.mark.parametrize("code", ["fr", "de"])
def test_guarantees_and_decisions_about_a_served_and_a_cancelled_job_are_translated(preset: str, code: str) -> None:
    chosen, language = policy.load(preset), CATALOGUE.language(code)
    bench = Bench(chosen)
    bench.online()
    bench.serve("j1")
    bench.place("j2")
    bench.do(commands.CancelJob(job_id="j2", client_id="ann"))
    pairs = list(zip(guarantees(chosen), guarantees(chosen, language), strict=True))
    for event in bench.log:
        for key in decisions_of(event):
            english, translated = (
                explain(event, key.decision_id, key.person_id, chosen, one) for one in (ENGLISH, language)
            )
            pairs.append((english.sentence, translated.sentence))
    assert len(pairs) > 4
    for english_text, text in pairs:
        check_translated(english_text, text)
        assert not re.search(r"\d\.\d\d\b", text), "no decimal point stays"
