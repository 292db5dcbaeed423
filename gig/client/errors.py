"""The errors of calls, with the details that the server sends."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import grpc
from google.rpc import error_details_pb2, status_pb2

from gig.v1.job_service_pb2 import AddressCandidates
from gig.v1.types_pb2 import Place

# The metadata that holds a google.rpc.Status.
_DETAILS_KEY = "grpc-status-details-bin"
# Without the server's details, these codes come from gRPC or a proxy, and mean that the connection was lost.
_LOST_CONNECTION = frozenset({grpc.StatusCode.ABORTED, grpc.StatusCode.INTERNAL, grpc.StatusCode.UNKNOWN})


class CallError(Exception):
    """A call failed, or the server refused a message of a courier.

    These classes are enough for most apps::

        CallError
        ├── InvalidRequest     a field is missing or outside its bounds: see ``fields``
        ├── NotFound           the job, offer, courier or decision does not exist
        ├── WrongState         not possible now, for example because an offer has timed out
        ├── RequestReused      the request id was used with other content
        ├── NotAuthenticated   the token is missing, invalid or expired
        ├── NotAllowed         the role may not do this, or it is about somebody else
        ├── LimitReached       too many calls: see ``retry_s``
        └── Unavailable        no response in time: the server or the network is away

    Any call can raise InvalidRequest, NotAuthenticated, NotAllowed, LimitReached or Unavailable, and any call with a
    ``request_id`` can raise RequestReused. Each method lists only the causes that are particular to it.

    Attributes:
        code: The status code of gRPC.
        message: What is wrong, for people.
        reason: A stable name of the cause, such as TOO_MANY_CALLS. Empty if the server sent none.
        fields: The violations of a request, by field.
        retry_s: The seconds after which the call can succeed. None if the server names no time.
        method: The method that was called, for example PlaceJob.
        candidates: For ADDRESS_UNCLEAR, the places that the address in ``fields`` may mean.

    Example::

        try:
            job = rider.place(quote)
        except Unavailable:
            print("No connection. Try again later.")
        except CallError as error:
            print(error.message)
    """

    def __init__(
        self,
        code: grpc.StatusCode,
        message: str,
        *,
        reason: str = "",
        fields: Mapping[str, str] | None = None,
        retry_s: float | None = None,
        method: str = "",
        candidates: Sequence[Place] = (),
    ) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.reason = reason
        self.method = method
        self.fields: Mapping[str, str] = fields or {}
        self.retry_s = retry_s
        self.candidates = list(candidates)


class InvalidRequest(CallError):
    """A field is missing or outside its bounds. ``fields`` names each."""


class NaiveTime(InvalidRequest, ValueError):
    """A datetime has no time zone, so it could mean many moments. The client sends nothing."""

    def __init__(self, parameter: str) -> None:
        text = "has no time zone: set tzinfo, for example to datetime.UTC or ZoneInfo('Europe/Paris')"
        super().__init__(
            grpc.StatusCode.INVALID_ARGUMENT, f"{parameter}: {text}", reason="NAIVE_TIME", fields={parameter: text}
        )


class NotFound(CallError):
    """The job, offer, courier or decision does not exist."""


class WrongState(CallError):
    """The call is correct but not possible now. Fetch the current state."""


class RequestReused(CallError):
    """The request id was used with other content. Choose a new one."""


class NotAuthenticated(CallError):
    """The token is missing, invalid or expired. Get a new one."""


class NotAllowed(CallError):
    """The role may not call the method, or the call is about somebody else."""


class LimitReached(CallError):
    """A limit is reached. Wait for ``retry_s`` seconds. If that is None, ``message`` says what to do."""


class Unavailable(CallError):
    """No response came in time, because the server or the network is away. The same call can be repeated."""


_ERROR_CLASSES: Mapping[grpc.StatusCode, type[CallError]] = {
    grpc.StatusCode.INVALID_ARGUMENT: InvalidRequest,
    grpc.StatusCode.NOT_FOUND: NotFound,
    grpc.StatusCode.FAILED_PRECONDITION: WrongState,
    grpc.StatusCode.ALREADY_EXISTS: RequestReused,
    grpc.StatusCode.UNAUTHENTICATED: NotAuthenticated,
    grpc.StatusCode.PERMISSION_DENIED: NotAllowed,
    grpc.StatusCode.RESOURCE_EXHAUSTED: LimitReached,
    grpc.StatusCode.UNAVAILABLE: Unavailable,
    grpc.StatusCode.CANCELLED: Unavailable,
    grpc.StatusCode.DEADLINE_EXCEEDED: Unavailable,
}
_CODES = {code.value[0]: code for code in grpc.StatusCode}


def parse_rpc_error(failure: grpc.aio.AioRpcError, method: str = "") -> CallError:
    """Return the error of a failed call."""
    for key, value in failure.trailing_metadata() or ():
        if key == _DETAILS_KEY:
            return parse_error_status(status_pb2.Status.FromString(value), method)

    code = failure.code()
    message = failure.details() or ""
    if code in _LOST_CONNECTION:
        return Unavailable(grpc.StatusCode.UNAVAILABLE, f"the connection was lost: {message}", method=method)

    error_class = _ERROR_CLASSES.get(code, CallError)
    return error_class(code, message, method=method)


def parse_error_status(status: status_pb2.Status, method: str = "") -> CallError:
    """Return the error that a google.rpc.Status describes."""
    error_info = error_details_pb2.ErrorInfo()
    retry_info = error_details_pb2.RetryInfo()
    bad_request = error_details_pb2.BadRequest()
    addresses = AddressCandidates()
    retry_s = None
    for detail in status.details:
        detail.Unpack(error_info)
        detail.Unpack(bad_request)
        detail.Unpack(addresses)
        if detail.Unpack(retry_info):
            retry_s = retry_info.retry_delay.ToMicroseconds() / 1e6

    code = _CODES.get(status.code, grpc.StatusCode.UNKNOWN)
    error_class = _ERROR_CLASSES.get(code, CallError)
    return error_class(
        code,
        status.message,
        reason=error_info.reason,
        fields={violation.field: violation.description for violation in bad_request.field_violations},
        retry_s=retry_s,
        method=method,
        candidates=addresses.places,
    )
