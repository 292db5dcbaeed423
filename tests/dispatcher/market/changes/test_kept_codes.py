"""A stop that stays in a changed job keeps its code, and no other stop gets it."""

import pytest

from dispatcher.core.errors import WrongState
from dispatcher.market.job_model.stops import get_route
from gig.v1 import pb
from tests.support.kit import MarketHarness, stop
from tests.support.market.changes import accept, answer, quote, riding

PLACES = (40.753, -73.985), (40.757, -73.973), (40.755, -73.979)


def door(at: tuple[float, float], contact: str = "", instructions: str = "") -> pb.Stop:
    details = pb.StopDetails(contact_reference=contact, instructions=instructions)
    return stop(at, proof=pb.PROOF_KIND_CODE, details=details)


A, B, C = map(door, PLACES)


def codes(harness: MarketHarness) -> list[str]:
    return [harness.code(index) for index in range(1, len(get_route(harness.job())) - 1)]


def change(harness: MarketHarness, *stops: pb.Stop) -> list[str]:
    quoted = quote(harness, list(stops))
    accept(harness, quoted)
    if quoted.needs_answer:
        answer(harness, quoted)
    return codes(harness)


def placed(*stops: pb.Stop) -> tuple[MarketHarness, list[str]]:
    harness = MarketHarness()
    harness.place(stops=stops)
    return harness, codes(harness)


def test_codes_follow_their_stops_through_several_changes() -> None:
    harness, (a, b) = placed(A, B)
    assert change(harness, B, A) == [b, a]
    c, *rest = change(harness, C, A, B)
    assert rest == [a, b]
    assert c not in rest
    assert change(harness, B, C) == [b, c]


def test_a_new_stop_never_gets_the_code_of_a_removed_one() -> None:
    harness, seen = placed(A)
    for new in (B, C, A):
        (code,) = change(harness, new)
        assert code not in seen
        seen.append(code)


def test_two_recipients_at_one_door_keep_their_own_codes() -> None:
    harness, (first, second) = placed(door(PLACES[0], "call-1"), door(PLACES[0], "call-2"))
    assert change(harness, door(PLACES[0], "call-2", "Ring twice."), door(PLACES[0], "call-1")) == [second, first]


def test_a_moved_stop_keeps_its_code_by_its_contact_or_as_a_correction() -> None:
    harness, (a, b) = placed(door(PLACES[0], "call-1"), B)
    moved = door(PLACES[2], "call-1")
    assert change(harness, B, moved) == [b, a]
    assert change(harness, door((40.7571, -73.973)), moved) == [b, a]


def test_the_courier_completes_a_stop_with_the_code_from_before_the_change() -> None:
    harness = riding(stops=[A, B, C])
    a, b, c = codes(harness)
    harness.progress("COMPLETED", stop=1, code=a)
    assert change(harness, C) == ["", c]
    with pytest.raises(WrongState, match="incorrect stop 3 code"):
        harness.progress("COMPLETED", stop=3, code=b)
    harness.progress("COMPLETED", stop=3, code=c)
