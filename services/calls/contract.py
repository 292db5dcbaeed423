"""List the API's services and methods from the protobuf descriptors."""

import re
from collections.abc import Mapping

from google.protobuf.descriptor import MethodDescriptor, ServiceDescriptor

from dispatcher.core.validation.structure import get_field_rules
from gig.v1 import pb

SERVICES: Mapping[str, ServiceDescriptor] = {
    name: pb.DESCRIPTOR.pool.FindServiceByName(f"gig.v1.{name}")
    for name in (
        "JobService",
        "CourierService",
        "RatingService",
        "PayService",
        "LogService",
        "TransparencyService",
        "OversightService",
        "OperationsService",
        "AccessService",
        "PeopleService",
        "PageService",
        "WebhookService",
    )
}


def get_method_path(method: MethodDescriptor) -> str:
    """Return ``Service/Method``, the key for a method in lookup tables."""
    return f"{method.containing_service.name}/{method.name}"


def to_python_name(method: MethodDescriptor) -> str:
    """Return a method's Python function name, such as ``place_job`` for ``PlaceJob``."""
    return re.sub(r"(?<!^)(?=[A-Z])", "_", method.name).lower()


METHODS: Mapping[str, MethodDescriptor] = {
    get_method_path(method): method for service in SERVICES.values() for method in service.methods
}

_LATITUDES = get_field_rules(pb.LocationBatch.DESCRIPTOR.fields_by_name["latitudes"])
assert _LATITUDES is not None, "the contract limits the length of every list"
# The maximum number of positions in a location batch.
MAX_BATCH: int = _LATITUDES.repeated.max_items
