"""The documentation of the contract is complete."""

import re
from pathlib import Path

from dispatcher.core.messages import load_comments
from dispatcher.core.roles import Role
from gig.v1 import pb
from services.calls.contract import METHODS
from services.calls.methods import METHOD_TABLE

ROOT = Path(__file__).parents[2]


def test_each_method_says_what_it_does() -> None:
    assert [path for path, method in METHODS.items() if method.full_name not in load_comments()] == []


def test_no_log_and_no_app_needs_a_file_that_the_check_for_breaking_changes_leaves_out() -> None:
    (excluded,) = re.findall(r"--exclude-path (\S+)", (ROOT / "Makefile").read_text())
    services = {method.containing_service for method in METHODS.values()}
    files = [pb.Event.DESCRIPTOR.file, *(service.file for service in services if service.name != "PageService")]

    while files:
        file = files.pop()
        assert file.name not in excluded.split(",")
        files.extend(file.dependencies)


def test_a_role_that_must_name_itself_has_a_field_for_it() -> None:
    for path, method in METHOD_TABLE.items():
        request = pb.Hello.DESCRIPTOR if path == "CourierService/Connect" else method.descriptor.input_type
        assert method.access.subjects <= set(request.fields_by_name), path


def test_only_public_data_is_open_to_clients_couriers_and_vendors_without_naming_themselves() -> None:
    assert {
        path for path, method in METHOD_TABLE.items() if method.access.all & {Role.CLIENT, Role.COURIER, Role.VENDOR}
    } == {
        "JobService/ReverseGeocode",
        "JobService/SearchAddresses",
        "LogService/GetCheckpoint",
        "OversightService/GetPolicy",
        "OversightService/GetZones",
        "PageService/GetJobNumbers",
        "PageService/GetMapZones",
        "TransparencyService/GetReport",
    }


def test_only_operators_intervene_and_invite() -> None:
    of_operators = (path for path in METHODS if path.startswith(("OperationsService/", "AccessService/")))
    assert {path for path in of_operators if METHOD_TABLE[path].access.roles != {Role.OPERATOR}} == {
        "OperationsService/GetClientTariff",
        *(f"AccessService/{name}" for name in ("CreateKey", "ListDevices", "SignOut")),  # for people's own keys
    }
