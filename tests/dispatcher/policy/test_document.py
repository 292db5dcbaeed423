"""The policy in force is published as a document with every parameter."""

import pytest

from dispatcher import policy
from dispatcher.core import money
from dispatcher.explain.policy_document import format_policy_document
from dispatcher.policy.document import diff_policies, list_parameters
from gig.v1 import pb
from tests.support.floors import shift_floor


@pytest.mark.parametrize("name", policy.preset_names())
def test_every_parameter_of_every_preset_has_a_meaning(name) -> None:
    chosen = policy.load(name)
    assert [row.path for row in list_parameters(chosen) if not row.meaning] == []
    text = format_policy_document(chosen)
    for row in list_parameters(chosen):
        assert f"| `{row.path}` | {row.value} |" in text


@pytest.mark.parametrize("name", ["plain", "nyc-tlc", "prop22", "colorado", "fairwork"])
def test_the_presets_name_their_sources(name) -> None:
    chosen = policy.load(name)
    assert chosen.sources
    for row in chosen.sources:
        path = row.parameter.split(".")
        field = pb.Policy.DESCRIPTOR
        for part in path:
            assert part in field.fields_by_name, row.parameter
            field = field.fields_by_name[part].message_type or field
        assert row.parameter in format_policy_document(chosen)


def test_weights_are_listed_as_rounds_use_them() -> None:
    text = format_policy_document(policy.load("delivery"))
    assert "extra driving adds 28.2 seconds" in text
    assert "Only a person can restrict or close your account" in text


def test_the_difference_lists_exactly_the_changed_parameters() -> None:
    before = policy.load("plain")
    after = policy.load("plain")
    assert diff_policies(before, after) == []
    after.offers.time_to_answer.seconds = 60
    after.floors.append(shift_floor(2300))
    after.version = 7
    rows = diff_policies(before, after)
    assert [row[:3] for row in rows] == [
        ("offers.time_to_answer", "20 s", "1 min"),
        ("floors[0].counts", "", "online"),
        ("floors[0].settled", "", "shift"),
        ("floors[0].rates[0].per_hour", "", "$23.00"),
    ]


def test_money_has_the_units_of_its_currency() -> None:
    assert [money.format_money(1240, code) for code in ("USD", "JPY", "KWD")] == ["$12.40", "¥1,240", "KWD\u00a01.240"]
    assert money.format_money(-5, "USD") == "-$0.05"


def test_couriers_learn_that_a_job_may_be_offered_to_others_too() -> None:
    chosen = policy.load("plain")
    assert "at once. The first to accept" not in format_policy_document(chosen)
    chosen.offers.wave_size = 3
    assert "A job may be offered to up to 3 couriers at once. The first to accept" in format_policy_document(chosen)
