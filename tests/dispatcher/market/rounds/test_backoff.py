"""Couriers who decline a job get offers of it less and less often, by the policy's back-off."""

from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.times import MAX_DURATION_US, SECOND, duration_us, timestamp_us
from dispatcher.explain.policy_document import format_policy_document
from dispatcher.market import Market
from dispatcher.market.state.rounds import Exclusion, compute_backoff_us, next_exclusion
from dispatcher.policy import document
from gig.v1 import pb
from tests.sizes import Size, costly, full_only
from tests.support.kit import HERE, MarketHarness

COURIERS = ("bo", "cy", "di")
# Ways in which couriers refuse an offer.
WAYS = ("decline", "let pass", "give up")


def offers(reoffer_after: float | None = None, **backoff: float) -> pb.OfferPolicy:
    """Return an offer policy as it is published, with missing parts filled in."""
    chosen = policy.load("plain")
    chosen.offers.Clear()
    chosen.offers.time_to_answer.seconds = 2
    if reoffer_after is not None:
        chosen.offers.reoffer_after.FromMicroseconds(round(reoffer_after * SECOND))
    if "growth" in backoff:
        chosen.offers.backoff.growth = backoff["growth"]
    for name in ("least", "most"):
        if name in backoff:
            getattr(chosen.offers.backoff, name).FromMicroseconds(round(backoff[name] * SECOND))
    return policy.validate_policy(chosen).offers


OFFERS = st.builds(
    offers,
    st.none() | st.floats(0, 86_400),
    growth=st.floats(1.5, 10),
    least=st.floats(1, 3_600),
    most=st.floats(60, 86_400),
)


class Decliners(MarketHarness):
    """Three couriers at one place who refuse every offer, and rounds every 2 s."""

    def __init__(self, offers_: pb.OfferPolicy) -> None:
        chosen = policy.load("plain")
        chosen.offers.CopyFrom(offers_)
        super().__init__(chosen)
        for name in COURIERS:
            self.online(name, HERE)
        self.place()

    def turned_down(self, seconds: int, way: str = "decline") -> dict[str, list[int]]:
        """Return the market times of the offers to each courier, who refuses each at once."""
        end = self.now + seconds * SECOND
        while self.now <= end:
            self.round()
            if self.job().offer_id:
                self._turn_down(way)
            self.wait(2)
        made = [event.offer_made.offer for event in self.log if event.HasField("offer_made")]
        return {
            name: [timestamp_us(offer.make_time) for offer in made if offer.courier_id == name] for name in COURIERS
        }

    def _turn_down(self, way: str) -> None:
        courier_id = self.job().courier_id
        offer_id = self.job().offer_id
        if way == "let pass":
            self.wait(2)
            return
        self.answer(offer_id, courier_id, accept=way == "give up")
        if way == "give up":
            self.progress("FAILED", courier_id=courier_id)


@given(OFFERS, st.integers(1, 200))
def test_each_wait_is_longer_than_the_one_before_up_to_the_longest(rules, times) -> None:
    waits = [compute_backoff_us(rules, time) for time in range(1, times + 2)]
    longest = max(duration_us(rules.backoff.most), duration_us(rules.reoffer_after))
    assert waits[0] == duration_us(rules.reoffer_after)
    for before, after in pairwise(waits):
        assert before < after <= longest or before == after == longest
    if len(waits) > 2:
        assert waits[1] >= min(duration_us(rules.backoff.least), longest)
    assert waits[-1] <= MAX_DURATION_US


@costly()
@given(OFFERS, st.sampled_from(WAYS))
def test_the_time_between_offers_of_a_job_to_a_courier_is_the_published_wait(rules, way) -> None:
    for times in Decliners(rules).turned_down(120, way).values():
        for number, (before, after) in enumerate(pairwise(times), start=1):
            assert after - before >= compute_backoff_us(rules, number)


@pytest.mark.parametrize("reoffer_after", [None, *full_only(0.0, 1.0, 2.0, 5.0)])
def test_three_couriers_who_all_decline_get_few_offers(reoffer_after, size: Size) -> None:
    """Without growth, they would get 21 offers in 40 s."""
    found = Decliners(offers(reoffer_after)).turned_down(40)
    assert all(len(times) <= 4 for times in found.values())
    later = Decliners(offers(reoffer_after)).turned_down(size(300, 1_000))
    assert all(len(times) <= 9 for times in later.values())


def test_other_couriers_get_the_job_while_one_waits() -> None:
    harness = Decliners(offers(30.0))
    asked = []
    for _ in COURIERS:
        harness.round()
        asked.append(harness.job().courier_id)
        harness.answer(harness.job().offer_id, asked[-1], accept=False)
    assert sorted(asked) == sorted(COURIERS)


def test_other_jobs_are_offered_during_the_wait() -> None:
    harness = Decliners(offers(86_400.0))
    harness.turned_down(10)
    harness.place("other")
    harness.round()
    assert harness.job("other").courier_id in COURIERS


def test_a_withdrawn_offer_does_not_count() -> None:
    harness = Decliners(offers(5.0))
    harness.round()
    courier_id = harness.job().courier_id
    harness.do(Command(pb.GoOfflineRequest(courier_id=courier_id)))
    assert not harness.market.snapshot().exclusions


def test_every_preset_publishes_how_the_wait_grows() -> None:
    for name in policy.preset_names():
        paths = {row.path for row in document.list_parameters(policy.load(name))}
        assert {"offers.backoff.growth", "offers.backoff.least", "offers.backoff.most"} <= paths
    public = format_policy_document(policy.load("plain"))
    assert "offered to you again for at least 5 min. Each time this happens again, the wait is 2 times" in public


def test_a_snapshot_keeps_the_count() -> None:
    harness = Decliners(offers(1.0))
    harness.turned_down(30)
    saved = harness.market.snapshot()
    assert [kept.times for kept in saved.exclusions] == [3, 3, 3]
    assert Market.restore(saved).snapshot() == saved


def test_a_new_policy_keeps_the_count() -> None:
    rules = offers(1.0)
    before = Exclusion(0, 4)
    assert next_exclusion(rules, before, 100) == Exclusion(100 + compute_backoff_us(rules, 5), 5)
