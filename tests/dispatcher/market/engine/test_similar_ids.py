"""Actions of one person never affect others, even if their ids contain each other."""

from collections.abc import Callable

from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError
from dispatcher.core.ids import set_deciders
from dispatcher.explain.decisions import explain
from dispatcher.explain.index import find_decisions
from dispatcher.market import Market, queries
from gig.v1 import pb
from services.calls.caller import Caller
from services.worker.streams.sessions import build_resume_token, parse_resume_token
from tests.sizes import costly
from tests.support.kit import MarketHarness, call_by

# The characters that the contract allows: letters, digits and . _ : @ -
IDS = ("corp", "corp:eve", "a", "a:b", "a.b", "1.2.x", "x", "a-b", "1", "b:1", "a@b", "corp:eve:1", "-", ":")
ids = st.sampled_from(IDS)


def served(clients: list[str]) -> MarketHarness:
    """Return a market with a completed job for each client.

    The job has the client's id, and all have the same courier.
    """
    harness = MarketHarness()
    harness.online("corp:eve")
    for client_id in clients:
        harness.serve(client_id, "corp:eve", client_id=client_id)
    return harness


def restarted(harness: MarketHarness) -> None:
    harness.market = Market.restore(harness.market.snapshot())


def rate(harness: MarketHarness, who: str, job_id: str, number: str) -> None:
    rating = pb.RateJobRequest(job_id=job_id, rater=1, rater_id=who, stars=1, tags=["safety"])
    harness.do(Command(rating, request_key=call_by(who, number, method="RatingService/RateJob")))


def tip(harness: MarketHarness, who: str, job_id: str, number: str) -> None:
    request = call_by(who, number, method="PayService/AddTip")
    harness.do(Command(pb.AddTipRequest(client_id=who, job_id=job_id, minor_units=100), request_key=request))


def cancel(harness: MarketHarness, who: str, job_id: str, number: str) -> None:
    request = call_by(who, number, method="JobService/CancelJob")
    harness.do(Command(pb.CancelJobRequest(client_id=who, job_id=job_id), request_key=request))


def contest(harness: MarketHarness, who: str, job_id: str, number: str) -> None:
    decision = next(
        explain(event, key.decision_id, key.person_id, queries.policy(harness.market))
        for event in harness.log
        for key in find_decisions(event)
        if key.job_id == job_id and key.kind == pb.DECISION_KIND_PRICE
    )
    request = call_by(who, number, method="TransparencyService/ContestDecision")
    harness.do(
        Command(commands.ContestDecision(person_id=who, decision=decision, statement="too much"), request_key=request)
    )


def erase(harness: MarketHarness, who: str, _job_id: str, number: str) -> None:
    request = call_by(who, number, method="TransparencyService/EraseMyData")
    harness.do(Command(commands.ErasePerson(person_id=who, pseudonym="erased-1"), request_key=request))


ACTS: tuple[Callable[[MarketHarness, str, str, str], None], ...] = (rate, tip, cancel, contest, erase)


def about(harness: MarketHarness, client_id: str) -> tuple[object, ...]:
    """Return all that the market knows about a client and their job."""
    reviews = [review for review in queries.reviews(harness.market).values() if review.subject_id == client_id]
    given = {kept.rater: kept.stars for kept in harness.market.snapshot().rated if kept.job_id == client_id}
    return harness.job(client_id).SerializeToString(deterministic=True), len(reviews), given


@costly()
@given(
    st.lists(ids.filter(lambda name: name != "corp:eve"), min_size=2, max_size=4, unique=True),
    st.lists(st.tuples(st.sampled_from(ACTS), st.integers(0, 3), st.integers(0, 3), ids), max_size=10),
)
def test_actions_of_one_person_do_not_change_others(clients, acts) -> None:
    harness = served(clients)
    done: set[tuple[object, str, str]] = set()
    for act, who, whose, number in acts:
        actor = clients[who % len(clients)]
        owner = clients[whose % len(clients)]
        before = {client_id: about(harness, client_id) for client_id in clients}
        length = len(harness.log)
        try:
            act(harness, actor, owner, number)
        except DispatchError:
            assert len(harness.log) == length
        restarted(harness)
        for client_id in clients:
            if client_id != actor:
                assert about(harness, client_id) == before[client_id]
        if (act, actor, number) in done:
            assert len(harness.log) == length
        if len(harness.log) > length:
            done.add((act, actor, number))


@given(st.lists(ids, max_size=4), ids)
def test_exactly_the_named_people_count_as_deciders(names: list[str], other: str) -> None:
    for record in (pb.Review(), pb.Decision(), pb.StandingChange()):
        set_deciders(record, names)
        assert record.decided_by_ids == list(dict.fromkeys(names))
        assert (other in record.decided_by_ids) == (other in names)


@given(ids, st.sampled_from(("client", "courier", "operator")), ids, st.sampled_from(("client", "courier")))
def test_a_rate_limit_counts_each_caller_separately(one: str, role: str, other: str, another_role: str) -> None:
    same = Caller(role, one).principal == Caller(another_role, other).principal
    assert same == ((role, one) == (another_role, other))


@given(ids, ids)
def test_a_resume_token_only_works_for_its_courier(one: str, other: str) -> None:
    session_id = "a1b2"
    token = build_resume_token(session_id, one)
    assert parse_resume_token(token, one) == session_id
    assert (parse_resume_token(token, other) is not None) == (one == other)


@given(st.text(max_size=40), ids)
def test_an_invalid_resume_token_opens_a_new_session(text: str, courier_id: str) -> None:
    for token in (text, f"2.{text}", f"1.{text}"):
        found = parse_resume_token(token, courier_id)
        assert found is None or found.isalnum()
