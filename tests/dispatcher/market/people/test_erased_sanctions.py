"""An erasure ends a name, not an obligation: sanctions and blocks outlive it, and humans can still lift them."""

import itertools

import pytest

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import ClientLimitReached, WrongState
from dispatcher.core.redaction import Erased, iter_person_ids
from dispatcher.log.event_texts import body_to_dict
from dispatcher.log.privacy.erasure import redact
from dispatcher.log.privacy.pseudonyms import Pseudonyms
from dispatcher.log.revocations import decode_notes, find_erasure_links
from dispatcher.log.store import LogReader
from dispatcher.market import Market, queries
from gig.v1 import pb
from ratings.standing import Level
from services.worker.recovery.restoring import restore
from tests.support.kit import MarketHarness, intervention
from tests.support.logs import violations

_numbers = itertools.count()


def erased(harness: MarketHarness, person: str, meanwhile=lambda: None) -> MarketHarness:
    """Erase a person, and return the market of the rewritten log. It equals the one of the renamed snapshot."""
    who = Erased(person, f"erased-{next(_numbers)}", frozenset())
    harness.do(Command(commands.ErasePerson(person_id=person, pseudonym=who.pseudonym)))
    meanwhile()
    rows = {event.sequence: event.SerializeToString() for event in harness.log}
    found = redact(list(rows.items()), who)
    rows.update(zip(found.sequences, found.bodies, strict=True))
    after = MarketHarness.after([pb.Event.FromString(body) for body in rows.values()])
    harness.market.rename_person(who, found.touched)
    assert harness.market.snapshot() == after.market.snapshot()
    after.do(Command(commands.CompleteErasure(erased_id=person, pseudonym=who.pseudonym, events=len(found.sequences))))
    assert not names(after, person)
    assert violations(after.log) == []
    return after


def names(harness: MarketHarness, person: str) -> bool:
    return any(person in (*iter_person_ids(event), event.request.subject_id) for event in harness.log)


def judge(harness: MarketHarness, person: str, level: Level, reviewers: str = "ria rob") -> None:
    harness.do(Command(pb.OpenReviewRequest(operator_id="olu", subject_id=person, statement="a complaint")))
    outcome = pb.REVIEW_OUTCOME_OVERTURNED if level is Level.GOOD else pb.REVIEW_OUTCOME_UPHELD
    for reviewer in reviewers.split():
        for review_id in list(queries.reviews(harness.market)):
            harness.do(Command(pb.ClaimReviewRequest(reviewer_id=reviewer, review_id=review_id)))
            decision = {"outcome": outcome, "level": level.value, "reason": "heard both sides"}
            harness.do(Command(pb.DecideReviewRequest(reviewer_id=reviewer, review_id=review_id, **decision)))


def block(harness: MarketHarness, *, blocked: bool = True) -> list[pb.Event]:
    return harness.do(
        Command(pb.SetBlockRequest(client_id="ann", courier_id="eve", blocked=blocked, operator_id="olu", reason="x"))
    )


@pytest.mark.parametrize("level", [Level.WATCH, Level.RESTRICTED, Level.ENDED])
@pytest.mark.parametrize("times", [1, 2])
def test_a_sanction_outlives_erasures_until_a_human_lifts_it(level, times) -> None:
    harness = MarketHarness()
    judge(harness, "eve", level)
    for _ in range(times):
        harness = erased(harness, "eve")
    harness.market = Market.restore(harness.market.snapshot())
    assert queries.account(harness.market, "eve").level is level
    if level is not Level.WATCH:
        for act in (lambda: harness.online("eve"), lambda: harness.place(client_id="eve")):
            with pytest.raises(WrongState, match=level.name.lower()):
                act()
    judge(harness, "eve", Level.GOOD, "sam sue")
    assert level is Level.WATCH or not names(harness, "eve")
    harness = erased(harness, "eve")
    assert queries.account(harness.market, "eve").level is Level.GOOD
    harness.online("eve")


async def test_a_sanction_outlives_a_restore_to_an_event_before_the_erasure(pool) -> None:
    harness = MarketHarness()
    judge(harness, "eve", Level.ENDED)
    until = len(harness.log)
    log = erased(harness, "eve").log
    await restore(pool, "erased-then-cut", log)
    notes = tuple(decode_notes(await find_erasure_links(LogReader(pool, "erased-then-cut"), until)))

    restored = MarketHarness.after(log[:until])
    repeat = Command(commands.RepeatSignOuts(notes=notes, erased_ids=frozenset(), wall_us=restored.now))
    restored.do(repeat)
    assert queries.account(restored.market, "eve").level is Level.ENDED
    assert restored.do(repeat) == violations(restored.log) == []


def test_work_after_an_erasure_does_not_end_the_watch_that_a_human_has_set() -> None:
    harness = MarketHarness()
    judge(harness, "eve", Level.WATCH)
    harness = erased(harness, "eve")
    harness.online("eve")
    harness.serve("job", "eve")
    harness.wait(60)
    assert queries.account(harness.market, "eve").level is Level.WATCH


@pytest.mark.parametrize("people", ["eve", "ann", "eve ann", "eve eve", "ann eve ann eve"])
@pytest.mark.parametrize("restored", [False, True])
def test_a_block_outlives_the_erasure_of_either_side_until_an_operator_lifts_it(people, restored) -> None:
    harness = MarketHarness()
    block(harness)
    for person in people.split():
        harness.online("eve")
        harness.do(Command(pb.GoOfflineRequest(courier_id="eve")))
        harness = erased(harness, person)
    assert block(harness) == []

    harness.online("eve")
    harness.place()
    if restored:
        harness.market = Market.restore(harness.market.snapshot())
    harness.round()
    assert harness.state() == "QUEUED"

    assignment = pb.Assignment(courier_id="eve", mode=pb.ASSIGNMENT_MODE_OFFER)
    with pytest.raises(WrongState, match="block"):
        harness.do(intervention("assign_job", "job", operator_id="olu", reason="x", assignment=assignment))
    assert len(queries.blocked_with(harness.market, "ann")) == len(queries.blocked_with(harness.market, "eve")) == 1

    (lifted,) = block(harness, blocked=False)
    assert set(people.split()).isdisjoint(iter_person_ids(lifted))
    harness.wait(10)
    harness.round()
    assert harness.state() == "OFFERED"


def test_a_block_that_is_set_during_the_erasure_outlives_it() -> None:
    harness = MarketHarness()
    assert block(erased(harness, "eve", lambda: block(harness))) == []


def limit(harness: MarketHarness, *, reset: bool = False, **limits: int) -> None:
    own = pb.ClientLimits(**limits)
    harness.do(
        Command(
            pb.SetClientLimitsRequest(client_id="ann", limits=own, operator_id="olu", reason="x", reset_limits=reset)
        )
    )


def test_a_lowered_limit_outlives_erasures_until_an_operator_lifts_it() -> None:
    harness = MarketHarness()
    limit(harness, open_jobs=1)
    harness = erased(harness, "ann")
    limit(harness, series=2)
    assert not names(harness, "ann")
    harness = erased(harness, "ann")
    harness.place("first")
    with pytest.raises(ClientLimitReached):
        harness.place("second")
    assert queries.client_limit_status(harness.market, "ann").own_limits.series == 2
    limit(harness, reset=True)
    harness.place("second")


def test_a_person_without_sanction_or_block_leaves_no_hash() -> None:
    harness = MarketHarness()
    judge(harness, "eve", Level.GOOD)
    block(harness)
    block(harness, blocked=False)
    limit(harness, open_jobs=5000)
    assert not erased(erased(harness, "eve"), "ann").market.snapshot().former_names


def test_the_hash_is_neither_shown_nor_exported_with_pseudonyms() -> None:
    harness = MarketHarness()
    block(harness)
    for event in erased(harness, "eve").log[-2:]:
        key = getattr(event, event.WhichOneof("body")).person_key
        assert body_to_dict(event)["person_key"] == "(removed)"
        assert key not in Pseudonyms(bytes(16)).rewrite(event).SerializeToString()
