"""A restored market that repeats its notes admits nobody whom the real one has signed out, and everybody else."""

from collections import Counter
from contextlib import suppress

from hypothesis import given
from hypothesis import strategies as st

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import DispatchError
from dispatcher.core.roles import Role
from dispatcher.log.revocations import NoteFiles, decode_notes, encode_notes
from dispatcher.market import queries
from dispatcher.market.people.revocations import to_note
from tests.support.kit import START, MarketHarness

PEOPLE = ("ann.lee", "bo.lind")
STEPS = st.tuples(
    st.sampled_from(["key", "invite", "redeem", "revoke", "jwt", "everywhere"]),
    st.sampled_from(PEOPLE),
    st.integers(0, 2),
)


def act(harness: MarketHarness, action: str, person_id: str, device_id: str, wall_us: int) -> None:
    device = {"device_id": device_id, "token_hash": b"first", "wall_us": wall_us}
    sign_out = {"person_id": person_id, "wall_us": wall_us}
    requests = {
        "key": commands.CreateKey(person_id=person_id, role=Role.CLIENT, **device),
        "invite": commands.InvitePerson(
            operator_id="olu", person_id=person_id, roles=(Role.CLIENT,), expire_us=2 * START, **device
        ),
        "redeem": commands.RenewToken(next_hash=b"second", is_code=True, **device),
        "revoke": commands.SignOut(device_id=device_id, **sign_out),
        "jwt": commands.SignOut(device_id="phone", **sign_out),
        "everywhere": commands.SignOut(**sign_out),
    }
    with suppress(DispatchError):
        harness.do(Command(requests[action]))


def list_tokens(harness: MarketHarness) -> dict[str, bytes]:
    return {record.device.device_id: record.token.token_hash for record in harness.market.snapshot().access.devices}


@given(st.lists(STEPS, max_size=10), st.data())
def test_a_restore_keeps_exactly_the_access_that_was_not_taken_away(steps, data) -> None:
    real = MarketHarness()
    device_ids = [real.market.derive_id("device", str(number)) for number in range(len(steps))]
    lengths = [len(real.log)]
    for number, (action, person_id, back) in enumerate(steps):
        index = number if action in ("key", "invite") else max(number - 1 - back, 0)
        act(real, action, person_id, device_ids[index], START + number)
        lengths.append(len(real.log))

    lines = encode_notes(to_note(real.log[0].market_opened.secret, event) for event in real.log)
    assert not any(person_id.encode().hex() in line for line in lines for person_id in PEOPLE)
    restored = MarketHarness.after(real.log[: data.draw(st.sampled_from(lengths))])
    before = list_tokens(restored)
    repeat = Command(commands.RepeatSignOuts(notes=tuple(decode_notes(lines)), erased_ids=frozenset(), wall_us=START))
    restored.do(repeat)
    assert restored.do(repeat) == []

    now = list_tokens(real)
    assert list_tokens(restored) == {name: token for name, token in before.items() if now.get(name) == token}
    for person_id in PEOPLE:
        for device_id in ("phone", "laptop"):
            for signed_in_us in range(START - 1, START + len(steps) + 1):
                arguments = person_id, device_id, signed_in_us, True
                assert queries.is_signed_out(restored.market, *arguments) == queries.is_signed_out(
                    real.market, *arguments
                )


def test_the_files_survive_a_line_that_was_cut_short_and_count_each_erasure(tmp_path) -> None:
    harness = MarketHarness()
    act(harness, "everywhere", "ann", "", START)
    (line,) = encode_notes([to_note(b"secret", harness.log[-1])])
    files = NoteFiles(tmp_path, "main")
    files.add({line[:-5], line[:-6]}, ["b"])
    files.add({line}, ["b", "a", "b"])
    files.add({line}, ["a"])

    sign_outs, erasures = files.read()
    assert (len([*decode_notes(sign_outs)]), erasures) == (1, Counter("abb"))
    assert files.erasures.read_text("utf-8").split() == ["a", "b", "b"]
