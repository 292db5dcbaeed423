"""Assert an error's stable reason instead of its English message."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import grpc
import pytest

from dispatcher.core.errors import DispatchError
from gig.client.errors import CallError, parse_error_status, parse_rpc_error
from services.calls.errors import FailedCall


def get_reason(error: Any) -> str:
    """Return the reason of an error raised by the market, the edge, a gRPC stub or the Python client."""
    if isinstance(error, grpc.RpcError):
        return parse_rpc_error(error).reason
    if isinstance(error, FailedCall):
        return parse_error_status(error.status).reason
    return str(error.reason)


@contextmanager
def raises_reason(reason: str, *, match: str | None = None) -> Iterator[pytest.ExceptionInfo[Any]]:
    """Assert that the block fails with this reason. Pass ``match`` only if the wording itself is under test."""
    with pytest.raises((DispatchError, FailedCall, grpc.RpcError, CallError), match=match) as raised:
        yield raised

    actual = get_reason(raised.value)
    assert actual == reason, f"expected {reason}, got {actual or 'no reason'}: {raised.value}"
