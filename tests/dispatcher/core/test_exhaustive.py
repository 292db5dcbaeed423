"""A table whose keys are not complete is refused with a message that names them."""

from enum import Enum

import pytest

from dispatcher.core.exhaustive import (
    IncompleteTable,
    check_same_members,
    get_enum_numbers,
    require_exhaustive,
    require_known_keys,
)
from gig.v1 import pb


class Colour(Enum):
    RED = 1
    BLUE = 2


def test_a_complete_table_is_returned_unchanged() -> None:
    table = {"a": 1, "b": 2}
    assert require_exhaustive(table, ["a", "b", "c"], "letters", without={"c"}) is table
    assert require_known_keys(table, "abc", "letters") is table


@pytest.mark.parametrize(
    ("needed", "without", "sentence"),
    [
        ("abc", (), "The table of letters has no entry for: c; add one, or list the key as exempt."),
        ("a", (), "The table of letters has keys that do not exist: b; remove them, or correct their spelling."),
        ("ab", "d", "The table of letters has keys that do not exist: d; remove them, or correct their spelling."),
        (
            "ab",
            "b",
            "The table of letters has entries for exempt keys: b; remove the entry or the exemption.",
        ),
    ],
)
def test_an_incomplete_table_is_refused_with_its_keys(needed, without, sentence) -> None:
    with pytest.raises(IncompleteTable) as refused:
        require_exhaustive({"a": 1, "b": 2}, needed, "letters", without)
    assert str(refused.value) == sentence


def test_all_errors_are_reported_together() -> None:
    with pytest.raises(IncompleteTable, match=r"no entry for: c, d; .* do not exist: a, b;"):
        require_exhaustive({"a": 1, "b": 2}, "cd", "letters")


def test_an_unknown_key_is_refused_in_a_partial_table() -> None:
    with pytest.raises(IncompleteTable, match="The table of letters has keys that do not exist: b;"):
        require_known_keys({"a", "b"}, "a", "letters")


def test_error_messages_use_the_names_of_the_contract() -> None:
    with pytest.raises(IncompleteTable, match="no entry for: BLUE;"):
        require_exhaustive({Colour.RED: 1}, Colour, "colours")
    with pytest.raises(IncompleteTable, match="no entry for: Colour, str;"):
        require_exhaustive({}, (str, Colour), "classes")
    with pytest.raises(IncompleteTable, match="no entry for: SOLVER_GREEDY_NEAREST, SOLVER_MIN_COST_FLOW, SOL"):
        require_exhaustive({}, get_enum_numbers(pb.Solver), "solvers")


def test_an_enum_has_the_members_of_the_contract() -> None:
    both = Enum("Both", ["MIN_COST_FLOW", "GREEDY_NEAREST", "ROUTE_SEARCH"])
    check_same_members(both, pb.Solver)
    with pytest.raises(IncompleteTable, match="The table of members of Colour for the contract has no entry for"):
        check_same_members(Colour, pb.Solver)
    check_same_members(Enum("One", ["MIN_COST_FLOW"]), pb.Solver, without={"GREEDY_NEAREST", "ROUTE_SEARCH"})
