"""A policy that extends another replaces choices, removes parameters, and inherits no amount in another currency."""

import re
from itertools import permutations
from typing import Any

import pytest
import tomli_w
from google.protobuf import json_format
from google.protobuf.descriptor import FieldDescriptor

from dispatcher import policy
from dispatcher.core.errors import PolicyError
from dispatcher.core.messages import load_comments, walk_fields
from dispatcher.policy.overrides import POLICY, is_amount
from load_tests.experiments.parameters import with_values

LINE = {"circuity": 1.3, "speeds_mps": [6.0]}
MODELS = {
    "straight_line": LINE,
    "planar": {"metres_per_minute": 300},
    "roads": {"network": "city"},
}


def extending(preset: str, **tables: Any) -> Any:
    return policy.parse(tomli_w.dumps({"extends": preset, **tables}), "mine")


@pytest.mark.parametrize(("first", "second"), list(permutations(MODELS, 2)))
def test_a_choice_replaces_the_inherited_one(first: str, second: str) -> None:
    before = extending("city", remove=["surge", "nudges"], travel={first: MODELS[first]})
    after = policy.apply_changes(before, tomli_w.dumps({"travel": {second: MODELS[second]}}))
    assert [one.travel.WhichOneof("model") for one in (before, after)] == [first, second]


def test_values_by_path_replace_choices_and_remove_tables_as_a_file_does() -> None:
    plain = policy.load("plain")
    mine = with_values(plain, {"travel.roads.network": "city", "surge": None, "pays.1.base": 7, "pays.0.base": 8})
    assert (mine.travel.roads.network, mine.HasField("surge")) == ("city", False)
    assert [(row.base, row.per_km) for row in mine.pays] == [(8, plain.pays[0].per_km), (7, plain.pays[1].per_km)]
    for path, value in (("currency_code", "EUR"), ("pays.0.base.x", 1), ("name.x", 1), ("matching", None)):
        with pytest.raises(PolicyError, match=path.partition(".")[0]):
            with_values(plain, {path: value})


def test_remove_leaves_out_tables_lists_and_values_before_the_file_is_applied() -> None:
    mine = extending("city", remove=["nudges", "expenses", "jobs.tip_window", "privacy"], privacy={"feed_decimals": 3})
    assert not any((mine.HasField("nudges"), mine.expenses, mine.jobs.HasField("tip_window")))
    assert [field.name for field, _ in mine.privacy.ListFields()] == ["feed_decimals"]
    assert mine.surge == policy.load("city").surge


@pytest.mark.parametrize(
    ("tables", "message"),
    [
        ({"remove": "surge"}, "remove: must be a list of names"),
        ({"remove": ["surje"]}, "remove: there is no parameter 'surje': choose from .*surge"),
        ({"remove": ["fares.base"]}, "remove the whole list"),
        ({"remove": ["matching"]}, "matching: is required, and cannot be removed"),
        ({"remove": ["fares"]}, "fares: is required, and cannot be removed"),
        ({"remove": ["currency_code"]}, "currency_code: is required, and cannot be removed"),
        ({"remove": ["surge.cap_percent"]}, "surge.cap_percent: is required, and cannot be removed"),
        ({"remove": ["travel.straight_line"]}, "travel: .*required: straight_line, planar, roads"),
        ({"travel": MODELS}, "travel.roads: cannot be combined with straight_line, planar"),
        ({"currencyCode": "EUR"}, "changes from USD to EUR"),
    ],
)
def test_an_impossible_override_is_refused_with_its_name(tables: dict[str, Any], message: str) -> None:
    with pytest.raises(PolicyError, match=message):
        extending("plain", **tables)


@pytest.mark.parametrize("preset", ["city", "nyc-tlc", "prop22", "fairwork", "mdrp"])
def test_another_currency_is_refused_until_every_listed_amount_is_stated(preset: str) -> None:
    with pytest.raises(PolicyError) as refused:
        extending(preset, currency_code="JPY")
    listed = refused.value.violations[0][1].rpartition(": ")[2].split(", ")
    sections = {path.partition(".")[0] for path in listed}
    present = json_format.MessageToDict(policy.load(preset), preserving_proto_field_name=True)
    stated = {name: present[name] for name in sections}
    assert extending(preset, currency_code="JPY", **stated).currency_code == "JPY"
    del stated["pays"]
    with pytest.raises(PolicyError, match=r"inherited amount: pays\.\w+(, pays\.\w+)*\Z"):
        extending(preset, currency_code="JPY", **stated)


def test_the_amounts_of_a_policy_are_exactly_its_int64_fields() -> None:
    """A new amount needs the type int64, and a name or a comment that says "minor units"."""
    by_name = re.compile(r"minor_units|_thousandths|amount|price|(\A|_)(fee|fare|pay|wage)\Z|per_(online_)?hour\Z")
    others = {FieldDescriptor.CPPTYPE_STRING, FieldDescriptor.CPPTYPE_MESSAGE, FieldDescriptor.CPPTYPE_ENUM}
    for field in walk_fields(POLICY):
        if field.cpp_type in others or field.type == FieldDescriptor.TYPE_BOOL:
            continue
        in_tariff = field.containing_type.name in ("Tariff", "DistanceBand", "JobFloor") and not re.search(
            "basis_points|included_|_metres", field.name
        )
        is_money = by_name.search(field.name) or "minor unit" in load_comments().get(field.full_name, "") or in_tariff
        assert is_amount(field) == bool(is_money), field.full_name
