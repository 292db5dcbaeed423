"""Which tokens a market refuses after a sign-out, also after a snapshot and an erasure. Times are microseconds."""

import pytest

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import Unauthenticated
from dispatcher.market import Market, queries
from dispatcher.market.people.apply import MAX_SIGNED_OUT_DEVICES
from tests.dispatcher.market.people.test_erased_sanctions import MarketHarness, erased

NOW = 1_800_000_000_000_000


def refuses(harness: MarketHarness, device_id: str, signed_in_us: int, *, is_stated: bool = True) -> bool:
    """Ask the market, and a copy from its snapshot."""
    markets = (harness.market, Market.restore(harness.market.snapshot()))
    (found,) = {queries.is_signed_out(market, "eve", device_id, signed_in_us, is_stated) for market in markets}
    return found


@pytest.mark.parametrize("is_stated", [True, False])
@pytest.mark.parametrize("erases", [True, False])
def test_the_sign_out_of_a_person_ends_every_sign_in_up_to_its_moment(is_stated: bool, erases: bool) -> None:
    harness = MarketHarness()
    harness.do(Command(commands.SignOut(operator_id="olu", person_id="eve", wall_us=NOW)))
    harness = erased(harness, "eve") if erases else harness
    assert [refuses(harness, "phone", NOW + late, is_stated=is_stated) for late in (-1, 0, 1)] == [True, True, False]


@pytest.mark.parametrize("erases", [True, False])
def test_a_signed_out_device_works_again_after_a_new_sign_in_but_not_after_a_renewal(erases: bool) -> None:
    harness = MarketHarness()
    for now in (NOW, NOW + 10):
        harness.do(Command(commands.SignOut(operator_id="olu", person_id="eve", device_id="phone", wall_us=now)))
        harness = erased(harness, "eve") if erases else harness
        assert refuses(harness, "phone", now)
        assert refuses(harness, "phone", now + 1, is_stated=False)
        assert not refuses(harness, "phone", now + 1)
        assert not refuses(harness, "laptop", now)


def test_a_sign_out_ends_a_known_device_whose_issuer_has_a_fast_clock() -> None:
    harness = MarketHarness()
    harness.do(
        Command(
            commands.SignOut(operator_id="olu", person_id="eve", wall_us=NOW, ahead_ids=("phone",), ahead_us=NOW + 9)
        )
    )
    assert [refuses(harness, "phone", NOW + late) for late in (9, 10)] == [True, False]


def test_no_token_works_again_after_many_later_sign_outs() -> None:
    harness = MarketHarness()
    for number in range(MAX_SIGNED_OUT_DEVICES + 1):
        harness.do(Command(commands.SignOut(person_id="eve", device_id=f"tab{number}", wall_us=NOW + number)))
    assert refuses(harness, "tab0", NOW)


def test_an_invited_device_outlives_a_snapshot_and_ends_with_an_erasure() -> None:
    harness = MarketHarness()
    device_id = harness.market.derive_id("phone")
    invitation = {"person_id": "eve", "roles": ("courier",), "token_hash": b"code", "expire_us": NOW + 9}
    harness.do(Command(commands.InvitePerson(operator_id="olu", device_id=device_id, wall_us=NOW, **invitation)))

    def use(next_hash: bytes, wall_us: int) -> None:
        code = {"device_id": device_id, "token_hash": b"code", "is_code": True}
        harness.do(Command(commands.RenewToken(next_hash=next_hash, wall_us=wall_us, **code)))

    with pytest.raises(Unauthenticated, match="expired"):
        use(b"late", NOW + 9)
    use(b"first", NOW + 8)
    harness.market = Market.restore(harness.market.snapshot())
    with pytest.raises(Unauthenticated, match="used before"):
        use(b"second", NOW + 8)
    assert not refuses(harness, device_id, NOW)
    assert refuses(erased(harness, "eve"), device_id, NOW)
