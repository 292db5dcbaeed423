"""A repeated request is recognised by its content, without the clock reading of the device."""

from collections.abc import Iterator

from google.protobuf.descriptor import Descriptor

from gig.v1 import pb
from services.calls.call import Call
from services.calls.caller import Caller
from services.calls.contract import METHODS
from services.worker.host.idempotency import build_request_key, compute_digest
from tests.support.stream import go_online, place_request


def test_the_identity_of_a_call_is_its_caller_method_and_request_id_with_a_digest() -> None:
    request = place_request("ann", (1.0, 1.0))
    call = Call("JobService/PlaceJob", Caller("client", "ann"), request)
    identity = build_request_key(call)
    assert (identity.role, identity.caller_id, identity.method) == ("client", "ann", "JobService/PlaceJob")
    assert identity.name == (request.request_id,)
    request.spec.pickup.label = "the back door"
    other = Call(call.method, call.caller, request)
    assert build_request_key(other).digest != identity.digest


def test_another_clock_reading_does_not_make_another_request() -> None:
    def digest_at(seconds: int) -> int:
        online = go_online((1.0, 1.0))
        online.client_time.seconds = seconds
        messages = (
            pb.GoOnlineRequest(request_id="r", courier_id="bo", online=online),
            pb.ConnectRequest(number=1, go_online=online),
        )
        return sum(compute_digest(message) for message in messages)

    assert digest_at(1_700_000_000) == digest_at(1_700_000_060)


def fields_with_maps(descriptor: Descriptor, seen: set[str]) -> Iterator[str]:
    seen.add(descriptor.full_name)
    for field in descriptor.fields:
        if field.message_type is None:
            continue
        if field.message_type.GetOptions().map_entry:
            yield field.full_name
        elif field.message_type.full_name not in seen:
            yield from fields_with_maps(field.message_type, seen)


def test_no_request_holds_a_map_so_that_equal_requests_have_equal_bytes() -> None:
    seen: set[str] = set()
    assert pb.PlaceJobRequest.DESCRIPTOR in {method.input_type for method in METHODS.values()}
    assert [field for method in METHODS.values() for field in fields_with_maps(method.input_type, seen)] == []
