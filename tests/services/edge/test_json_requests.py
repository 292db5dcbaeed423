"""JSON requests may have unknown fields at any depth, except in a policy or an operator's action."""

from __future__ import annotations

import json
from typing import Any

import pytest
from google.protobuf.descriptor import Descriptor
from google.protobuf.message_factory import GetMessageClass

from gig.v1.job_service_pb2 import PlaceJobRequest
from gig.v1.oversight_service_pb2 import SetPolicyRequest
from services.calls.contract import METHODS
from services.edge.connect.encodings import parse

UNKNOWN = {"future": {"kind": ["NEW", 1, None]}, "[an.extension]": 1, "\udfff": "text", "": None}


def nested(descriptor: Descriptor, extra: dict[str, Any]) -> dict[str, Any]:
    """Return the JSON of a message with all messages inside it, each with the extra fields."""
    content = dict(extra)
    chosen = set[object]()
    for field in descriptor.fields:
        kind = field.message_type
        choice = field.containing_oneof or field
        if kind is not None and kind.file.package == "gig.v1" and kind.name != "Policy" and choice not in chosen:
            chosen.add(choice)
            content[field.json_name] = [nested(kind, extra)] if field.is_repeated else nested(kind, extra)
    return content


def test_unknown_fields_leave_no_trace_in_any_request() -> None:
    for name, method in METHODS.items():
        plain, extended = (GetMessageClass(method.input_type)() for _ in range(2))
        assert parse(json.dumps(nested(method.input_type, {})), plain) == [], name
        assert parse(json.dumps(nested(method.input_type, UNKNOWN)), extended) == [], name
        assert extended.SerializeToString() == plain.SerializeToString(), name


def test_an_unknown_value_of_an_enum_is_refused_with_its_field() -> None:
    ((field, description),) = parse('{"future": 1, "spec": {"proof": "PROOF_KIND_FOTO"}}', PlaceJobRequest())
    assert (field, "PROOF_KIND_PHOTO" in description) == ("spec.proof", True)


def test_an_unknown_field_of_a_policy_is_refused() -> None:
    assert parse('{"future": 1, "policy": {"matching": {"max_reech": "1s"}}}', SetPolicyRequest()) == [
        ("policy.matching.max_reech", "is not a field of MatchingPolicy; did you mean max_reach?")
    ]


@pytest.mark.parametrize(
    ("method", "content", "refused"),
    [
        ("OperationsService/Intervene", {"preveiw": True}, ["preveiw"]),
        ("OperationsService/Intervene", {"selection": {"curierId": "bo"}}, ["selection.curierId"]),
        ("OperationsService/Intervene", {"dryRun": True}, ["dryRun"]),
        ("OperationsService/Intervene", {"minorUnits": 100}, ["minorUnits"]),
        ("OperationsService/Intervene", {"amount": 100, "refundMinorUnits": None}, ["amount"]),
        ("OperationsService/SettleAccount", {"minor_unit": 100}, ["minor_unit"]),
        ("OversightService/SetZones", {"ValidateOnly": True}, ["ValidateOnly"]),
        ("JobService/CancelJob", {"reasons": []}, []),
        ("AccessService/SignOut", {"operatorId": "", "future": 1}, []),
    ],
)
def test_a_misspelt_field_stops_only_the_action_of_an_operator(method, content, refused) -> None:
    request = GetMessageClass(METHODS[method].input_type)()
    assert [field for field, _ in parse(json.dumps({"operatorId": "olu"} | content), request)] == refused


@pytest.mark.parametrize("key", ["operatorId", "operator_id"])
def test_an_operators_action_has_no_place_where_an_unknown_field_is_ignored(key: str) -> None:
    actions = [method.input_type for method in METHODS.values() if "operator_id" in method.input_type.fields_by_name]
    assert actions

    for action in actions:
        text = json.dumps({key: "olu"} | nested(action, {"future": 1}))
        violations = parse(text, GetMessageClass(action)())
        assert len(violations) == text.count('"future"'), action.name


@pytest.mark.parametrize(("method", "hint"), [("Intervene", "refund_minor_units"), ("SettleAccount", "minor_units")])
def test_the_error_for_an_amount_suggests_the_field_for_money(method: str, hint: str) -> None:
    request = GetMessageClass(METHODS[f"OperationsService/{method}"].input_type)()
    ((_, description),) = parse('{"operatorId": "olu", "amount": 350}', request)
    assert description.endswith(f"did you mean {hint}?")
