"""Compressed requests are refused unread: half a megabyte cannot take half a gigabyte of memory."""

from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest
from grpc_health.v1 import health

from load_tests.load_generator.processes.server import ServerProcess
from services.calls.contract import METHODS
from services.edge.grpc.standard_services import SERVICE_NAMES
from tests.support import raw_calls

STREAMING = (
    {raw_calls.path(method): (method.client_streaming, method.server_streaming) for method in METHODS.values()}
    | {
        f"/{health.SERVICE_NAME}/Check": (False, False),
        f"/{health.SERVICE_NAME}/Watch": (False, True),
    }
    | {f"/{name}/ServerReflectionInfo": (True, True) for name in SERVICE_NAMES}
)
MIB = 1 << 20
HUGE = 64 * MIB
ALLOWED_MIB = 32
UNREAD = (("grpc.max_send_message_length", -1),)


def peak_mib(pid: int) -> float:
    """Return the largest memory use of the process so far, in MiB. psutil knows only the present use."""
    lines = Path(f"/proc/{pid}/status").read_text("utf-8").splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmHWM:")) / 1024


@pytest.fixture(params=[grpc.Compression.Gzip, grpc.Compression.Deflate], ids=["gzip", "deflate"])
def packed(request: pytest.FixtureRequest, server: ServerProcess) -> Iterator[grpc.Channel]:
    """Open a channel that compresses each message. Its caller has no token."""
    with grpc.insecure_channel(server.target, UNREAD, request.param) as channel:
        yield channel


def answer(channel: grpc.Channel, path: str, message: bytes) -> grpc.StatusCode:
    """Send one serialised message to the method, and return the status."""
    client_streaming, server_streaming = STREAMING[path]
    if client_streaming:
        answers = channel.stream_stream(path)(iter([message]), timeout=30)
    elif server_streaming:
        answers = channel.unary_stream(path)(message, timeout=30)
    else:
        answers = channel.unary_unary(path).future(message, timeout=30)
    return answers.code()


def test_every_method_refuses_a_compressed_message(packed: grpc.Channel) -> None:
    message = b"\0" * 1000
    assert {path: answer(packed, path, message) for path in STREAMING} == dict.fromkeys(
        STREAMING, grpc.StatusCode.UNIMPLEMENTED
    )


@pytest.mark.parametrize("path", ["/gig.v1.JobService/PlaceJob", "/gig.v1.CourierService/Connect"])
def test_a_compression_bomb_takes_no_memory(server: ServerProcess, packed: grpc.Channel, path: str) -> None:
    before = peak_mib(server.pid)
    message = b"\0" * HUGE
    assert answer(packed, path, message) is grpc.StatusCode.UNIMPLEMENTED
    assert peak_mib(server.pid) - before < ALLOWED_MIB


def test_a_refused_compressed_message_is_accepted_uncompressed(server: ServerProcess) -> None:
    path = f"/{health.SERVICE_NAME}/Check"
    with grpc.insecure_channel(server.target) as channel:
        call = channel.unary_unary(path)
        assert call(b"") == b"\x08\x01"
        with pytest.raises(grpc.RpcError) as refused:
            call(b"\x0a\x00" * 500, compression=grpc.Compression.Gzip)
        assert "gzip" in refused.value.details()
        assert call(b"") == b"\x08\x01"
