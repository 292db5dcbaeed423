"""List the API's services and methods from the protobuf descriptors."""

from __future__ import annotations

import re
from collections.abc import Mapping

from google.protobuf.descriptor import MethodDescriptor, ServiceDescriptor

from dispatcher.core.validation.structure import get_field_rules
from gig.v1 import (
    access_service_pb2 as access_pb,
)
from gig.v1 import (
    courier_service_pb2 as courier_pb,
)
from gig.v1 import (
    job_service_pb2 as job_service_pb,
)
from gig.v1 import (
    log_service_pb2 as log_pb,
)
from gig.v1 import (
    operations_service_pb2 as operations_pb,
)
from gig.v1 import (
    oversight_service_pb2 as oversight_pb,
)
from gig.v1 import (
    page_service_pb2 as page_pb,
)
from gig.v1 import (
    pay_service_pb2 as pay_pb,
)
from gig.v1 import (
    people_service_pb2 as people_pb,
)
from gig.v1 import (
    rating_service_pb2 as rating_pb,
)
from gig.v1 import (
    transparency_service_pb2 as transparency_pb,
)
from gig.v1 import (
    webhook_service_pb2 as webhook_pb,
)

SERVICES: Mapping[str, ServiceDescriptor] = {
    name: service
    for module in (
        job_service_pb,
        courier_pb,
        rating_pb,
        pay_pb,
        log_pb,
        transparency_pb,
        oversight_pb,
        operations_pb,
        access_pb,
        people_pb,
        page_pb,
        webhook_pb,
    )
    for name, service in module.DESCRIPTOR.services_by_name.items()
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

_LATITUDES = get_field_rules(courier_pb.LocationBatch.DESCRIPTOR.fields_by_name["latitudes"])
assert _LATITUDES is not None, "the contract limits the length of every list"
# The maximum number of positions in a location batch.
MAX_BATCH: int = _LATITUDES.repeated.max_items
