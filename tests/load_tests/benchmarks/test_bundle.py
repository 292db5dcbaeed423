"""The reference costs of `gig bench bundle` belong to the rounds that it generates."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest
from typer.testing import CliRunner

from load_tests.benchmarks import bundle, generated_rounds
from load_tests.benchmarks.bundle import REFERENCES, reference_cost
from load_tests.benchmarks.command import bench


@pytest.mark.parametrize("orders", sorted({orders for orders, _ in bundle.ROUNDS}))
def test_the_first_round_of_each_size_is_still_that_of_its_reference(orders) -> None:
    assert reference_cost(1, orders) == REFERENCES[orders][0].cost
    assert reference_cost(len(REFERENCES[orders]) + 1, orders) is None


@pytest.mark.parametrize("weight", ["pickup_time", "detour", "unmatched"])
def test_a_changed_round_is_not_compared(monkeypatch, weight) -> None:
    monkeypatch.setattr(
        generated_rounds, "DELIVERY_WEIGHTS", replace(generated_rounds.DELIVERY_WEIGHTS, **{weight: 0.9})
    )
    with pytest.raises(RuntimeError, match="50 orders with seed 1 has changed"):
        reference_cost(1, 50)


def test_the_command_prints_a_row_for_each_size(monkeypatch) -> None:
    monkeypatch.setattr(bundle, "ROUNDS", bundle.ROUNDS[:1])
    done = CliRunner().invoke(bench, ["bundle", "--rounds", "1", "--no-safety-stop"])
    assert re.search(r"50 × 25 +270 .* 1 of 1", done.stdout)
