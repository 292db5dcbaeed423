"""A stored policy loses its deprecated matching parameters when it is read, and keeps their effect."""

import pytest

from dispatcher.core.price_lists import read_prices
from gig.v1 import pb


@pytest.mark.parametrize(
    ("min_fraction", "expected"),
    [(0.17, {"adaptive_reach": {"min_couriers": 40}}), (1, {})],
    ids=["pickup limits on", "pickup limits off"],
)
def test_only_the_effect_of_deprecated_parameters_remains(min_fraction: float, expected: dict) -> None:
    reach = {"min_fraction": min_fraction, "available_share": 0.38, "min_couriers": 40}
    stored = pb.Policy(matching={"adaptive_reach": reach, "plan_open_windows": True})

    assert read_prices(stored) == pb.Policy(matching=expected)
    assert stored.matching.adaptive_reach.min_fraction == min_fraction


def test_a_policy_without_matching_parameters_gains_none() -> None:
    assert not read_prices(pb.Policy()).HasField("matching")
