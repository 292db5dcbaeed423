"""A generated id names its market and reveals nothing else."""

import itertools
import re
from base64 import b32encode
from collections import Counter
from collections.abc import Iterator
from functools import cache
from unittest import mock

import pytest
from google.protobuf.message import Message
from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core.ids import TOKEN_BYTES, encode_id, new_id
from dispatcher.core.messages import iter_submessages
from dispatcher.explain.index import find_decisions
from dispatcher.market.engine.market import Event
from dispatcher.market.shared import review_procedure as procedure
from dispatcher.pricing.tariffs import BASIS_POINTS
from load_tests.simulation import busy_market
from load_tests.simulation.busy_market import BusyMarket
from services.worker.methods.writes import random_id
from tests.sizes import Size
from tests.support.logs import log_of

MADE = frozenset(("offer_id", "nudge_id", "review_id", "decision_id", "price_decision_id", "surge_decision_id")) | {
    "not_offered_decision_id"
}
TOKEN = re.compile(r"[a-z2-7]{16}")


class Named(BusyMarket):
    """A market whose jobs have generated ids."""

    def _build_request_action(self, job_id: str) -> busy_market.Act:
        return super()._build_request_action(new_id("busy", busy_market.SECRET, job_id, 0))


@cache
def busy(secret: bytes, size: Size) -> tuple[Event, ...]:
    """Return a part of a day that is the same for each secret, except for the ids. No review gets a second opinion."""
    with (
        mock.patch.object(busy_market, "SECRET", secret),
        mock.patch.object(procedure, "_draw_basis_points", return_value=BASIS_POINTS),
    ):
        return tuple(log_of(Named(couriers=32, jobs_an_hour=400, hours=0.7), size))


def made_ids(record: Message) -> Iterator[tuple[str, str]]:
    """Yield field and value of each generated id in a message, at any depth."""
    for field, value in record.ListFields():
        if field.name in MADE:
            yield field.name, value
    for part in iter_submessages(record):
        yield from made_ids(part)


def all_ids(events: tuple[Event, ...]) -> dict[str, set[str]]:
    """Return the ids by field, including those of decisions as people see them."""
    found: dict[str, set[str]] = {}
    for event in events:
        for name, value in made_ids(event):
            found.setdefault(name, set()).add(value)
        for key in find_decisions(event):
            found.setdefault("decision_id", set()).add(key.decision_id)
    return found


def test_every_id_consists_of_the_market_and_a_token(size: Size) -> None:
    found = all_ids(busy(b"one", size))
    assert MADE - {"review_id"} <= set(found) <= MADE
    for value in set[str]().union(*found.values()):
        assert value.rpartition("-")[0] == "busy"
        assert TOKEN.fullmatch(value.removeprefix("busy-")), value
    assert TOKEN.fullmatch(random_id("busy").removeprefix("busy-"))


def test_no_id_reveals_its_time_or_its_subject(size: Size) -> None:
    """Consecutive tokens look random: about as many rise as fall, and none starts like another."""
    found = dict.fromkeys(value for event in busy(b"one", size) for _, value in made_ids(event))
    tokens = [value.rpartition("-")[2] for value in found]
    assert len(tokens) > 300
    rising = sum(one < other for one, other in itertools.pairwise(tokens))
    assert abs(rising / (len(tokens) - 1) - 0.5) < 0.1
    assert max(len(shared(*pair)) for pair in itertools.pairwise(sorted(tokens))) < 8


def test_all_characters_are_equally_frequent_in_tokens() -> None:
    tokens = [new_id("m", b"secret", kind, sequence)[2:] for kind in ("offer", "review") for sequence in range(5000)]
    expected = len(tokens) / 32
    for place in zip(*tokens, strict=True):
        counts = Counter(place)
        assert len(counts) == 32
        # Six standard deviations.
        assert max(abs(count - expected) for count in counts.values()) < 6 * expected**0.5


def shared(one: str, other: str) -> str:
    return "".join(a for a, _ in itertools.takewhile(lambda pair: pair[0] == pair[1], zip(one, other, strict=True)))


def test_only_the_ids_depend_on_the_secret(size: Size) -> None:
    """The decisions of the market and their order do not follow from ids."""
    one = busy(b"one", size)
    other = busy(b"other", size)
    ids = [set[str]().union(*all_ids(events).values()) for events in (one, other)]
    assert not ids[0] & ids[1]
    assert len(one) == len(other)
    assert numbered(one) == numbered(other)


def numbered(events: tuple[Event, ...]) -> list[str]:
    """Return the events as text without the secret. Each id is replaced by the number of its first mention."""
    numbers: dict[str, str] = {}

    def number(found: re.Match[str]) -> str:
        return numbers.setdefault(found[0], f"id {len(numbers)}")

    text = [re.sub(r'secret: ".*"', "", str(event)) for event in events]
    return [re.sub(r"busy-[a-z2-7]{16}", number, each) for each in text]


@pytest.mark.parametrize("market_id", ["m", "a-b-c", "x" * 64])
def test_an_id_fits_the_contract_and_names_its_market(market_id: str) -> None:
    for made in (new_id(market_id, b"secret", "offer", 2**63), encode_id(market_id, bytes(TOKEN_BYTES))):
        assert len(made) <= 81
        assert made.rpartition("-")[0] == market_id
        assert re.fullmatch(r"[A-Za-z0-9._:@-]{1,128}", made)


def test_ids_differ_by_market_kind_sequence_index_and_secret() -> None:
    made = {
        new_id(market, secret, kind, sequence, index)
        for market in ("a", "b")
        for secret in (b"1", b"2")
        for kind in ("offer", "review", "off")
        for sequence in (1, 11, 111)
        for index in (0, 1, 11)
    }
    assert len(made) == 2 * 2 * 3 * 3 * 3


@given(st.binary(min_size=TOKEN_BYTES, max_size=TOKEN_BYTES))
def test_a_token_is_written_in_lower_case_base32(token: bytes) -> None:
    assert encode_id("city", token) == f"city-{b32encode(token).decode().lower()}"
