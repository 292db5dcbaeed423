"""The documentation of the contract is complete."""

from __future__ import annotations

from pathlib import Path

import pytest

from gig.v1 import (
    courier_service_pb2,
    job_service_pb2,
    operations_service_pb2,
    oversight_service_pb2,
    pay_service_pb2,
    rating_service_pb2,
    transparency_service_pb2,
)

ROOT = Path(__file__).parents[2]


@pytest.mark.parametrize(
    "module",
    [
        courier_service_pb2,
        job_service_pb2,
        operations_service_pb2,
        oversight_service_pb2,
        pay_service_pb2,
        rating_service_pb2,
        transparency_service_pb2,
    ],
    ids=lambda module: module.__name__,
)
def test_the_contracts_page_has_a_row_for_each_method(module) -> None:
    page = (ROOT / "docs/reference/contract.md").read_text("utf-8")
    for service in module.DESCRIPTOR.services_by_name.values():
        for method in service.methods:
            assert f"| `{service.name}/{method.name}` | " in page
