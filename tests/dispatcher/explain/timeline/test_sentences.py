"""Every event in the history of a job or courier has a sentence."""

from typing import Any

import pytest

from dispatcher.core.events import EVENT_KINDS
from dispatcher.explain.narrator import Narrator
from dispatcher.explain.timeline.entries import SENTENCES, build_timeline_entry
from dispatcher.explain.timeline.subjects import IN_HISTORIES
from gig.v1 import pb
from tests.support.kit import HERE, THERE, MarketHarness, stop


def test_every_kind_of_event_in_a_history_has_a_sentence() -> None:
    of_jobs = {body for body, kind in EVENT_KINDS.items() if kind.jobs}
    assert SENTENCES.keys() == of_jobs | IN_HISTORIES, "add the sentence in dispatcher/explain/timeline"


@pytest.mark.parametrize(
    ("body", "sentence"),
    [
        (
            {"job_rated": {"rating": {"rater": "ACTOR_CLIENT", "rater_id": "ann", "rated_id": "bo", "stars": 4}}},
            "Client ann rated courier bo 4 out of 5.",
        ),
        (
            {"review_statement_added": {"person_id": "ann", "statement": "I was there"}},
            "A statement from ann was added to a review: “I was there”",
        ),
    ],
)
def test_sentences_keep_the_spelling_of_ids(body: dict[str, Any], sentence: str) -> None:
    assert build_timeline_entry(pb.Event(**body), Narrator(MarketHarness().market)).sentence == sentence


def test_a_cancellation_ends_with_its_reason_and_lists_only_the_people_whom_it_names() -> None:
    cancelled = pb.JobCancelled(by="ACTOR_CLIENT", courier_id="bo", reason="too slow", fault="FAULT_NOBODY")
    entry = build_timeline_entry(pb.Event(job_cancelled=cancelled), Narrator(MarketHarness().market))
    assert entry.sentence == "The client cancelled the job. At fault: nobody. Reason: too slow"
    assert not entry.subject_ids


def test_an_order_says_how_many_stops_the_job_has() -> None:
    harness = MarketHarness()
    harness.place(stops=[stop(THERE), stop(HERE)])
    (placed,) = (event for event in harness.log if event.HasField("job_placed"))
    assert " with 2 stops on the way for $" in build_timeline_entry(placed, Narrator(harness.market)).sentence
