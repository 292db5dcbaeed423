"""Every JSON field is used or rejected. Only apps on a lenient server may send unknown fields, which are logged."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import Any

import pytest
from google.protobuf.descriptor import Descriptor
from prometheus_client import CollectorRegistry

from dispatcher.core.errors import NotAllowed
from dispatcher.core.roles import Role
from services.calls.caller import Caller
from services.calls.json_requests import parse
from services.calls.methods import METHOD_TABLE, Method
from services.edge import admit
from services.edge.admit import AdmissionControl, InvalidRequest, Origin
from services.edge.connect.encodings import UNARY
from services.edge.limits.limits import Limits, Quotas

UNKNOWN = {"future": {"kind": ["NEW", 1, None]}, "[an.extension]": 1, "\udfff": "text", "": None}
APPS = (Role.CLIENT, Role.COURIER, Role.VENDOR)
ALWAYS_STRICT = ("JobService/ImportJobs", "TransparencyService/EraseMyData")


def nested(descriptor: Descriptor, extra: dict[str, Any]) -> dict[str, Any]:
    """Return the JSON of a message with all messages inside it, each with the extra fields."""
    content = dict(extra)
    chosen = set[object]()
    for field in descriptor.fields:
        kind = field.message_type
        choice = field.containing_oneof or field
        if kind is not None and kind.file.package == "gig.v1" and choice not in chosen and field.name != "based_on":
            chosen.add(choice)
            content[field.json_name] = [nested(kind, extra)] if field.is_repeated else nested(kind, extra)
    return content


def server(*, strict_apps: bool) -> AdmissionControl:
    limits = Limits(Quotas(calls_per_second=100_000), CollectorRegistry())
    return AdmissionControl(None, limits, strict_apps=strict_apps)


def find_error(admission: AdmissionControl, method: Method, content: dict, *roles: Role, chosen: str = "") -> str:
    """Return the message with which the edge rejects a request as invalid, if it does."""
    caller = Caller(roles[0], "ann", roles=roles)
    try:
        with suppress(NotAllowed):
            data = json.dumps(content).encode()
            admission.admit(method, caller, Origin(role=chosen), data, None, UNARY["application/json"].read)
    except InvalidRequest as error:
        return error.status.message
    return ""


@pytest.mark.parametrize("strict_apps", [False, True])
def test_every_method_rejects_an_unknown_field_except_from_apps_on_a_lenient_server(strict_apps: bool) -> None:
    admission = server(strict_apps=strict_apps)
    for path, method in METHOD_TABLE.items():
        if method.descriptor.client_streaming:  # only available over gRPC
            continue
        for role in method.access.roles:
            is_lenient = not strict_apps and role in APPS and path not in ALWAYS_STRICT
            error = find_error(admission, method, {"dryRun": True}, role)
            assert ("dryRun: is not a field" in error) != is_lenient, (path, role)


def test_no_request_has_a_place_where_an_unknown_field_goes_unnoticed() -> None:
    for path, method in METHOD_TABLE.items():
        text = json.dumps(nested(method.descriptor.input_type, {"future": 1}))
        ignored: list[str] = []
        assert len(parse(text, method.request_class())) == min(text.count('"future"'), 100), path
        assert parse(text, method.request_class(), ignored.append) == []
        assert len(ignored) == text.count('"future"'), path


def test_ignored_fields_leave_no_trace_in_any_request() -> None:
    for path, method in METHOD_TABLE.items():
        plain = method.request_class()
        extended = method.request_class()
        assert parse(json.dumps(nested(method.descriptor.input_type, {})), plain) == [], path
        assert parse(json.dumps(nested(method.descriptor.input_type, UNKNOWN)), extended, lambda _path: None) == []
        assert extended.SerializeToString() == plain.SerializeToString(), path


@pytest.mark.parametrize("name", ["requestId", "request_id"])
def test_every_method_accepts_a_request_id(name: str) -> None:
    for path, method in METHOD_TABLE.items():
        assert parse(json.dumps({name: "once"}), method.request_class()) == [], path


def test_an_operator_who_also_drives_keeps_using_an_old_app() -> None:
    admission = server(strict_apps=False)

    def is_rejected(path: str, chosen: str = "") -> bool:
        error = find_error(admission, METHOD_TABLE[path], {"battery": 80}, Role.OPERATOR, Role.COURIER, chosen=chosen)
        return "battery" in error

    assert not is_rejected("CourierService/ReportProgress")
    assert not is_rejected("PeopleService/SetProfile", "courier")
    assert is_rejected("PeopleService/SetProfile")


def test_ignored_fields_are_logged_once_each_and_at_a_limited_rate(caplog, monkeypatch) -> None:
    admission = server(strict_apps=False)
    for now_s, name in [(1, "colour"), (2, "size"), (20, "colour"), (21, "size\n"), (22, "weight")]:
        monkeypatch.setattr(admit, "monotonic", lambda now_s=now_s: now_s)
        find_error(admission, METHOD_TABLE["JobService/PlaceJob"], {"spec": {name: "secret"}}, Role.CLIENT)

    assert [message.partition(". Fix")[0] for message in caplog.messages] == [
        "JobService/PlaceJob: ignored the unknown JSON fields ['spec.colour']",
        r"JobService/PlaceJob: ignored the unknown JSON fields ['spec.size\n']",
    ]


def test_an_unknown_value_of_an_enum_is_rejected_even_by_a_lenient_server() -> None:
    content = {"future": 1, "spec": {"proof": "PROOF_KIND_FOTO"}}
    error = find_error(server(strict_apps=False), METHOD_TABLE["JobService/PlaceJob"], content, Role.CLIENT)
    assert "spec.proof: must be one of" in error
    assert "PROOF_KIND_PHOTO" in error


@pytest.mark.parametrize(
    ("path", "content", "advice"),
    [
        ("OversightService/SetPolicy", {"policy": {"matching": {"max_reech": "1s"}}}, "did you mean max_reach?"),
        ("OversightService/SetZones", {"ValidateOnly": True}, "did you mean validate_only?"),
        ("OperationsService/Intervene", {"preveiw": True}, "did you mean preview?"),
        ("OperationsService/Intervene", {"selection": {"curierId": "bo"}}, "did you mean courier_id?"),
        ("OperationsService/Intervene", {"amount": 350}, "did you mean refund_minor_units?"),
        ("OperationsService/SettleAccount", {"amount": 350}, "did you mean minor_units?"),
        ("JobService/PlaceJob", {"pickupAfter": "2030-01-01T00:00:00Z"}, "did you mean spec.pickup_after?"),
        ("JobService/PlaceJob", {"spec": {"pickup": {"position": {"lng": 1}}}}, "which has latitude, longitude"),
        ("TransparencyService/EraseMyData", {"dryRun": True}, "which has request_id, person_id"),
    ],
)
def test_the_error_points_to_the_right_field(path: str, content: dict, advice: str) -> None:
    ((_, description),) = parse(json.dumps(content), METHOD_TABLE[path].request_class())
    assert description.endswith(advice)
