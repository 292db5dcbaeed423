"""Clients and couriers may omit their own ID wherever a method requires it."""

from contextlib import suppress

import pytest
from prometheus_client import CollectorRegistry

from dispatcher.core.errors import NotAllowed
from dispatcher.core.roles import Role
from dispatcher.core.validation.structure import get_field_rules
from gig.v1 import pb
from services.calls.caller import Caller, sort_by_precedence
from services.calls.methods import METHOD_TABLE
from services.edge.admit import NO_ORIGIN, AdmissionControl, InvalidRequest, Origin, read_binary
from services.edge.connect.encodings import _read_json
from services.edge.limits.limits import Limits, Quotas
from tests.support.reasons import raises_reason

PATHS = [path for path, method in METHOD_TABLE.items() if method.access.own and not method.descriptor.client_streaming]
BO = Caller(Role.COURIER, "bo")


@pytest.fixture
def admission() -> AdmissionControl:
    return AdmissionControl(None, Limits(Quotas(calls_per_second=10_000), CollectorRegistry()))


def find_defaults(admission: AdmissionControl, path: str, roles: list[Role], chosen: str = "") -> dict[str, str]:
    """Return the fields that the edge fills in when Ann sends an empty request, even if it then rejects it."""
    method = METHOD_TABLE[path]
    request = method.request_class()
    ordered = sort_by_precedence(roles)
    caller = Caller(ordered[0], "ann", roles=ordered)
    with suppress(InvalidRequest, NotAllowed):
        admission.admit(method, caller, Origin(role=chosen), b"", None, lambda *_arguments: request)
    return {field.name: value for field, value in request.ListFields()}


@pytest.mark.parametrize("path", PATHS)
def test_only_the_required_id_of_a_client_or_courier_defaults_to_the_caller(admission, path: str) -> None:
    method = METHOD_TABLE[path]
    fields = method.descriptor.input_type.fields_by_name
    for role in Role:
        name = method.access.own.get(role)
        has_default = role in (Role.CLIENT, Role.COURIER) and name and not get_field_rules(fields[name]).ignore
        assert find_defaults(admission, path, [role]) == ({name: "ann"} if has_default else {}), role


def test_an_operator_who_is_also_a_client_gets_the_default_only_as_a_client(admission) -> None:
    roles = [Role.OPERATOR, Role.CLIENT]
    assert find_defaults(admission, "JobService/PlaceJob", roles) == {}
    assert find_defaults(admission, "JobService/PlaceJob", roles, chosen="client") == {"client_id": "ann"}
    assert find_defaults(admission, "JobService/CancelJob", roles) == {"client_id": "ann"}


@pytest.mark.parametrize(("data", "read"), [(b"", read_binary), (b"{}", _read_json)])
def test_a_request_without_an_id_is_admitted_in_both_encodings(admission, data: bytes, read) -> None:
    call = admission.admit(METHOD_TABLE["CourierService/WatchOffers"], BO, NO_ORIGIN, data, None, read)
    assert call.request.courier_id == "bo"


def test_a_hello_may_omit_the_id_but_not_give_another(admission) -> None:
    def admit(hello: pb.Hello) -> pb.Hello:
        data = pb.ConnectRequest(hello=hello).SerializeToString()
        return admission.admit_hello(METHOD_TABLE["CourierService/Connect"], BO, NO_ORIGIN, data).request

    assert admit(pb.Hello()).courier_id == "bo"
    with raises_reason("NOT_YOURS"):
        admit(pb.Hello(courier_id="cy"))
