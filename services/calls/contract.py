"""The services and methods of the contract, read from its descriptors."""

from __future__ import annotations

import re
from collections.abc import Mapping

from google.protobuf.descriptor import MethodDescriptor, ServiceDescriptor

from dispatcher.core.validation.structure import rules_of
from gig.v1 import (
    access_service_pb2,
    courier_service_pb2,
    job_service_pb2,
    log_service_pb2,
    operations_service_pb2,
    oversight_service_pb2,
    page_service_pb2,
    pay_service_pb2,
    people_service_pb2,
    rating_service_pb2,
    transparency_service_pb2,
    webhook_service_pb2,
)

SERVICES: Mapping[str, ServiceDescriptor] = {
    name: service
    for module in (
        job_service_pb2,
        courier_service_pb2,
        rating_service_pb2,
        pay_service_pb2,
        log_service_pb2,
        transparency_service_pb2,
        oversight_service_pb2,
        operations_service_pb2,
        access_service_pb2,
        people_service_pb2,
        page_service_pb2,
        webhook_service_pb2,
    )
    for name, service in module.DESCRIPTOR.services_by_name.items()
}


def path_of(method: MethodDescriptor) -> str:
    """Return ``Service/Method``, the key of a method in tables."""
    return f"{method.containing_service.name}/{method.name}"


def python_name(method: MethodDescriptor) -> str:
    """Return the name of the Python function for a method: ``place_job`` for ``PlaceJob``."""
    return re.sub(r"(?<!^)(?=[A-Z])", "_", method.name).lower()


METHODS: Mapping[str, MethodDescriptor] = {
    path_of(method): method for service in SERVICES.values() for method in service.methods
}

_LATITUDES = rules_of(courier_service_pb2.LocationBatch.DESCRIPTOR.fields_by_name["latitudes"])
assert _LATITUDES is not None, "the contract limits the length of every list"
# The largest number of positions in a location batch.
MAX_BATCH: int = _LATITUDES.repeated.max_items
