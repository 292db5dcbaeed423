"""Timelines and previews follow the operator's language, and name jobs by number and people by name."""

import random
import re
from collections.abc import Iterator
from typing import Any

import pytest
from google.protobuf.descriptor import FieldDescriptor

from dispatcher.core.commands import Command
from dispatcher.core.messages import find_messages
from dispatcher.explain.effects import describe_effects
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.timeline.entries import SENTENCES, build_timeline_entry
from dispatcher.explain.wording import CATALOGUE
from dispatcher.languages import ENGLISH, Language
from dispatcher.market.rounds.plan_checks import PlanViolation
from gig.v1 import pb
from matching.filters.checks import Constraint
from matching.filters.registry import FILTERS
from tests.support.kit import MarketHarness
from tests.support.translations import ENGLISH_WORDS

FRENCH = CATALOGUE.language("fr")
GERMAN = CATALOGUE.language("de")
# Fields whose values must fit the rest of their event.
FIXED = {"currency_code": "EUR", "number": 0, "stop_id": 1}
# The enums that real events leave out.
OPTIONAL = {"stop", "follow_up", "fault"}


def fill(message: Any, draw: random.Random, depth: int = 0) -> None:
    """Give the fields of a message arbitrary values, and leave out about half of them."""
    for field in message.DESCRIPTOR.fields:
        is_record = not depth and field.message_type and field.message_type.file.package == "gig.v1"
        is_needed = is_record or field.name in FIXED or (field.enum_type and field.name not in OPTIONAL)
        if not is_needed and draw.random() < 0.5:
            continue
        own = getattr(message, field.name)
        if field.message_type is None:
            value = FIXED.get(field.name, _value(field, draw))
            own.append(value) if field.is_repeated else setattr(message, field.name, value)
        elif depth < 3 and not field.message_type.GetOptions().map_entry:
            children = [own.add() for _ in range(draw.randint(1, 2))] if field.is_repeated else [own]
            for one in children:
                fill(one, draw, depth + 1)


def _value(field: FieldDescriptor, draw: random.Random) -> Any:
    if field.enum_type:
        return draw.choice(field.enum_type.values[1:]).number
    texts = {field.TYPE_STRING: draw.choice(["xx", "yy"]), field.TYPE_BYTES: b"x", field.TYPE_BOOL: True}
    return texts.get(field.type, draw.randint(1, 3))


def events_of(kind: str, count: int = 20) -> Iterator[pb.Event]:
    draw = random.Random(kind)
    for _ in range(count):
        event = pb.Event(**{kind: {}})
        fill(getattr(event, kind), draw)
        for job in find_messages(event, pb.Job):
            job.stops.add(stop_id=1)  # no job is without stops
        if kind == "stop_changed":
            body = event.stop_changed
            body.stop_id = body.stop_id if body.follow_up else draw.randint(0, 1)
            body.by = draw.choice(pb.Actor.values()[1:])
        yield event


def said(harness: MarketHarness, event: pb.Event, language: Language) -> list[str]:
    words = Narrator(harness.market, language)
    return [build_timeline_entry(event, words).sentence, *describe_effects([event], words)]


@pytest.mark.sampled
@pytest.mark.parametrize("kind", SENTENCES)
def test_every_kind_of_event_has_french_and_german_sentences_without_a_placeholder(kind: str) -> None:
    harness = MarketHarness()
    for event in events_of(kind):
        for texts in zip(*(said(harness, event, one) for one in (ENGLISH, FRENCH, GERMAN)), strict=True):
            assert len(set(texts)) == 3
            assert not re.search("[{}]", "".join(texts))
            assert not ENGLISH_WORDS.search(" ".join(texts[1:])), texts


def test_every_constraint_that_an_operator_can_accept_is_translated() -> None:
    values = [value for kind in FILTERS.values() for value in vars(kind).values()]
    values += [one for value in values if type(value) is tuple for one in value]
    reasons = [PlanViolation(one.name, "j:1", 12.0).why_with_job for one in values if isinstance(one, Constraint)]
    assert len(reasons) > 10
    translated = Narrator(MarketHarness().market, GERMAN).describe_violations(pb.Intervention(why=reasons))
    assert not ENGLISH_WORDS.search(translated), translated
    assert translated.count("j:1: ") == len(reasons)


def test_a_sentence_shows_the_number_of_the_job_and_the_display_name_and_its_entry_keeps_the_ids() -> None:
    harness = MarketHarness()
    harness.assign()
    harness.do(Command(pb.SetProfileRequest(person_id="bo", display_name="Bo {Lind}")))
    event = pb.Event(courier_arrived={"courier_id": "bo", "job_id": "job"})
    assert said(harness, event, ENGLISH)[1] == "Courier Bo {Lind} will be marked as arrived at the pickup for job #1."
    assert (
        said(harness, event, GERMAN)[1] == "Die Ankunft von Kurier Bo {Lind} am Abholort wird für Auftrag #1 erfasst."
    )
    entry = build_timeline_entry(event, Narrator(harness.market, FRENCH))
    assert entry.sentence == "Le coursier Bo {Lind} est arrivé au point de départ."
    assert (entry.subject_ids, entry.job_ids) == (["bo"], ["job"])


def test_an_entry_lists_only_its_own_people() -> None:
    words = Narrator(MarketHarness().market)
    events = (pb.Event(courier_arrived={"courier_id": name}) for name in ("bo", "cy"))
    assert [build_timeline_entry(event, words).subject_ids for event in events] == [["bo"], ["cy"]]


def test_a_job_outside_the_memory_has_its_number_if_the_caller_has_read_it_and_else_its_id() -> None:
    words = Narrator(MarketHarness().market, past_job=pb.Job(job_id="old", number=42))
    assert words.name_jobs(["old", "other"]) == "#42, other"


def test_an_operator_is_named_by_id_because_people_choose_their_display_names() -> None:
    harness = MarketHarness()
    harness.do(Command(pb.SetProfileRequest(person_id="olu", display_name="eve")))
    assert Narrator(harness.market).name_person("olu", "operator") == "operator olu"


@pytest.mark.parametrize(
    ("kind", "stored", "shown"),
    [
        ("job_expired", "no courier was found in time", "Motif\N{NO-BREAK SPACE}: aucun coursier"),
        ("courier_offline", "an operator decided it", "opérateur"),  # as 0.6.0 wrote it
        ("queue_left", "declined", "trop d’offres"),
        ("courier_offline", "declined", ": declined"),
        ("courier_offline", "my {own} words", ": my {own} words"),
    ],
)
def test_the_markets_stored_reasons_are_translated_but_a_persons_are_not(kind: str, stored: str, shown: str) -> None:
    event = pb.Event(**{kind: {"reason": stored}})
    assert shown in build_timeline_entry(event, Narrator(MarketHarness().market, FRENCH)).sentence
