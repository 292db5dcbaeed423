"""Metadata for each RPC method: who can call it and how the edge handles it.

The metadata comes from the method options defined in proto/gig/v1/options.proto. Every method must specify its allowed
roles, or the server will not start.
"""

from collections.abc import Iterable, Mapping

from google.protobuf.descriptor import MethodDescriptor
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.core.messages import value_name
from dispatcher.core.roles import Role
from gig.v1 import pb
from services.calls.access import About, Rule
from services.calls.caller import Caller
from services.calls.contract import METHODS, get_method_path
from services.runtime.overload import Overload, Shed

# Under overload, methods that start with these verbs count as reads, unless they are listed below.
_READ_VERBS = ("Get", "List", "Explain", "Export", "Preview", "Compare", "ReverseGeocode")
_SHED_AS: Mapping[str, Shed | None] = {
    **dict.fromkeys(("GetAvailability", "QuoteJob", "SearchAddresses"), Shed.QUOTES),
    **dict.fromkeys(("PlaceJob", "ImportJobs", "CreateSeries"), Shed.ORDERS),
    # A courier's app cannot work without these.
    **dict.fromkeys(("GetCourier", "GetPolicy"), None),
}


class Method:
    """An API method and its options.

    Attributes:
        path: Service/Method.
        access: Who may call the method, and for whose data.
        serving: The options that control how the edge handles requests, such as their cost and bulkhead.
        uses_capacity: Whether requests count towards the server's capacity. Streams have a separate limit.
    """

    def __init__(self, descriptor: MethodDescriptor) -> None:
        options = descriptor.GetOptions().Extensions
        self.descriptor = descriptor
        self.path = get_method_path(descriptor)
        self.request_class: type[Message] = GetMessageClass(descriptor.input_type)
        self.access = _parse_rule(options[pb.access], self.path)
        self.serving: pb.MethodServing = options[pb.serving]

        self.is_stream = descriptor.client_streaming or descriptor.server_streaming
        self.uses_capacity = not (self.is_stream or self.serving.finishes_work)
        is_read = descriptor.name.startswith(_READ_VERBS) and self.uses_capacity
        self._shed_as = _SHED_AS.get(descriptor.name, Shed.READS if is_read else None)

    def is_shed(self, caller: Caller, overload: Overload) -> bool:
        """Return whether to reject a request because of overload. Operators need their reads to deal with it."""
        if self._shed_as is None or (self._shed_as is Shed.READS and Role.OPERATOR in caller.roles):
            return False
        return overload.sheds(self._shed_as)

    def get_bulkhead(self, role: Role) -> str:
        """Return the name of the bulkhead (queue) for this role's requests, or an empty string if there is none."""
        if role == Role.COURIER and self.serving.couriers_bulkhead:
            return self.serving.couriers_bulkhead
        return self.serving.bulkhead


def _parse_rule(access: pb.MethodAccess, path: str) -> Rule:
    return Rule(
        path,
        own={role: access.own_field or f"{role}_id" for role in _parse_roles(access.own)},
        looked_up=_parse_roles(access.looked_up),
        all=_parse_roles(access.any),
        about=About[value_name(pb.About, access.about).upper()] if access.about else None,
    )


def _parse_roles(numbers: Iterable[int]) -> frozenset[Role]:
    return frozenset(Role(value_name(pb.Role, number)) for number in numbers)


METHOD_TABLE: Mapping[str, Method] = require_exhaustive(
    {method.path: method for method in map(Method, METHODS.values()) if method.access.roles},
    METHODS,
    "methods with the option `access`",
)
# The search's cost and bulkhead also apply to each address in requests to other methods.
SEARCH = METHOD_TABLE["JobService/SearchAddresses"].serving


def get_access_rule(path: str) -> Rule:
    """Return the access rule for a "Service/Method" path, raising KeyError if it is unknown."""
    return METHOD_TABLE[path].access
