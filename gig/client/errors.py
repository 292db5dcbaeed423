"""Client exceptions, which carry the error details sent by the server."""

from collections.abc import Mapping, Sequence

import grpc
from google.rpc import error_details_pb2, status_pb2

from gig.v1 import pb

# The metadata key for a serialised google.rpc.Status.
_DETAILS_KEY = "grpc-status-details-bin"
# If the server's error details are missing, these codes came from gRPC or a proxy and indicate a lost connection.
_LOST_CONNECTION = frozenset({grpc.StatusCode.ABORTED, grpc.StatusCode.INTERNAL, grpc.StatusCode.UNKNOWN})


class CallError(Exception):
    """Base class for failed requests and rejected courier messages.

    Most apps only need to handle these classes::

        CallError
        ├── InvalidRequest     a field is missing or out of range; see ``fields``
        ├── NotFound           the job, offer, courier or decision does not exist
        ├── WrongState         not possible in the current state, such as after an offer has timed out
        ├── RequestReused      the request ID was already used for a different request
        ├── NotAuthenticated   the token is missing, invalid or expired
        ├── NotAllowed         your role does not permit this, or the data belongs to someone else
        ├── LimitReached       too many requests; see ``retry_s``
        └── Unavailable        the request timed out because the server or network is down

    Any request can raise InvalidRequest, NotAuthenticated, NotAllowed, LimitReached or Unavailable, and any request
    with a ``request_id`` can raise RequestReused. Each method documents only the errors specific to it.

    Attributes:
        code: The gRPC status code.
        message: A human-readable description of the problem.
        reason: A stable, machine-readable identifier such as TOO_MANY_CALLS. Empty if the server did not send one.
        fields: Validation errors, keyed by field name.
        retry_s: How many seconds to wait before retrying, or None if the server did not specify a delay.
        method: The method that was called, for example PlaceJob.
        candidates: For ADDRESS_UNCLEAR, the possible matches for the address reported in ``fields``.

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
        candidates: Sequence[pb.Place] = (),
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
    """A field is missing or out of range. See ``fields`` for details."""


class NaiveTime(InvalidRequest, ValueError):
    """A datetime is ambiguous because it has no time zone. Raised before the request is sent."""

    def __init__(self, parameter: str) -> None:
        text = "has no time zone: set tzinfo, for example to datetime.UTC or ZoneInfo('Europe/Paris')"
        super().__init__(
            grpc.StatusCode.INVALID_ARGUMENT, f"{parameter}: {text}", reason="NAIVE_TIME", fields={parameter: text}
        )


class NotFound(CallError):
    """The job, offer, courier or decision does not exist."""


class WrongState(CallError):
    """The request is valid but not possible right now. Fetch the current state to find out why."""


class RequestReused(CallError):
    """The request ID was already used for a different request. Use a new ID."""


class NotAuthenticated(CallError):
    """The token is missing, invalid or expired. Get a new one."""


class NotAllowed(CallError):
    """Your role cannot call this method, or the request concerns someone else's data."""


class LimitReached(CallError):
    """A limit was reached. Retry after ``retry_s`` seconds or, if that is None, follow the advice in ``message``."""


class Unavailable(CallError):
    """The request timed out because the server or network is down. It is safe to retry the same request."""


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
    """Convert a gRPC error to a CallError."""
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
    """Convert a google.rpc.Status to a CallError."""
    error_info = error_details_pb2.ErrorInfo()
    retry_info = error_details_pb2.RetryInfo()
    bad_request = error_details_pb2.BadRequest()
    addresses = pb.AddressCandidates()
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
