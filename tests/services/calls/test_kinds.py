"""A staff request is rejected if it has a field that its kind would ignore."""

from collections.abc import Iterator

import pytest
from google.protobuf.descriptor import Descriptor
from google.protobuf.json_format import ParseDict

from dispatcher.core.messages import walk_fields
from dispatcher.core.validation.json_values import AS_STRINGS
from dispatcher.market import Market
from gig.v1 import pb
from services.calls.access import PRIVILEGED
from services.calls.kinds import KINDS, find_unused_fields
from services.calls.methods import METHOD_TABLE
from services.edge.admit import validate_to_status

# The other enum fields in staff actions. Either they do not affect which fields are used, or the market's rule rejects
# the unused ones, because that depends on the job or the review.
PLAIN_VALUES = {"fault", "level", "account", "direction"}
CHECKED_BY_THE_MARKET = {"Completion.step", "DecideReviewRequest.outcome"}


def list_paths(descriptor: Descriptor) -> Iterator[tuple[str, dict]]:
    """Yield the path of each field and of each field inside it, with JSON that sets only that field."""
    for field in descriptor.fields:
        inner = field.message_type
        if inner is not None and inner.full_name not in AS_STRINGS:
            for path, content in list_paths(inner):
                yield f"{field.name}.{path}", {field.name: content}
            continue

        if inner is not None:
            value = "1s" if inner.name == "Duration" else "2030-01-01T00:00:00Z"
        else:
            value = {field.TYPE_STRING: "x", field.TYPE_BOOL: True}.get(field.type, 1)
        yield field.name, {field.name: [value] if field.is_repeated else value}


def test_every_staff_action_with_kinds_has_a_table() -> None:
    selectors = {f"{message.DESCRIPTOR.name}.{kinds.selector}" for message, kinds in KINDS.items()}
    for path, method in METHOD_TABLE.items():
        request = method.descriptor.input_type
        if not (method.access.roles <= PRIVILEGED and "request_id" in request.fields_by_name):
            continue

        for field in walk_fields(request):
            is_setting = field.containing_type.file.name.endswith("policy.proto")
            if field.enum_type and not (field.is_repeated or is_setting or field.name in PLAIN_VALUES):
                assert f"{field.containing_type.name}.{field.name}" in selectors | CHECKED_BY_THE_MARKET, path


@pytest.mark.parametrize("message_class", KINDS)
def test_each_kind_rejects_exactly_the_fields_outside_its_row(message_class) -> None:
    kinds = KINDS[message_class]
    unused_paths = {path for path, _ in list_paths(message_class.DESCRIPTOR)} - {kinds.selector}

    for value in message_class.DESCRIPTOR.fields_by_name[kinds.selector].enum_type.values[1:]:
        row = [*kinds.common, *kinds.details.get(value.name.split("_", 2)[2], ())]
        for path, content in list_paths(message_class.DESCRIPTOR):
            if path == kinds.selector:
                continue
            request = ParseDict(content | {kinds.selector: value.name}, message_class())
            rejected = [field for field, text in find_unused_fields(request) if value.name.split("_", 2)[2] in text]

            is_used = any(f"{path}.".startswith(f"{used}.") for used in row)
            assert [f"{path}.".startswith(f"{field}.") for field in rejected] == ([] if is_used else [True]), path
            if is_used:
                unused_paths.discard(path)

    assert unused_paths == set(), "no kind uses these fields"


def test_every_row_belongs_to_a_kind_that_can_be_requested() -> None:
    for name in KINDS[pb.InterveneRequest].details:
        assert Market.has_rule(pb.InterventionKind.Value(f"INTERVENTION_KIND_{name}")), name


@pytest.mark.parametrize(
    ("kind", "details", "error"),
    [
        ("REFUND", {"adjustment": {"minor_units": 100}}, "adjustment: does not apply to REFUND, which takes refund_"),
        ("COMPLETE_JOB", {"correction": {"cash_minor_units": 0}}, "correction: does not apply"),
        ("ADD_CHARGE", {"correction": {"cash_minor_units": 300}}, "correction.cash_minor_units: does not apply"),
        ("ACCEPT_REPORT", {"completion": {"cash_minor_units": 0}}, "completion.cash_minor_units: does not apply"),
        ("CANCEL_JOB", {"notice": "Come back"}, "notice: does not apply"),
        ("CANCEL_JOB", {"as_tour": True}, "as_tour: does not apply"),
        ("UNASSIGN_JOB", {"courier_ids": ["bo"]}, "courier_ids: does not apply"),
    ],
)
def test_the_edge_names_the_field(kind: str, details: dict, error: str) -> None:
    common = {"request_id": "1", "operator_id": "olu", "reason": "A test.", "job_ids": ["job"]}
    assert (
        error in validate_to_status(pb.InterveneRequest(kind=f"INTERVENTION_KIND_{kind}", **common, **details)).message
    )


def test_evidence_is_rejected_unless_the_courier_has_agreed() -> None:
    request = pb.PinSeriesRequest(assignment={"mode": "ASSIGNMENT_MODE_OFFER", "evidence": "by phone"})
    assert [field for field, _ in find_unused_fields(request)] == ["assignment.evidence"]
