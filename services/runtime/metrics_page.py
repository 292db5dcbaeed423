"""The metrics of a process, as the page /metrics shows them."""

from __future__ import annotations

from prometheus_client import CollectorRegistry, ProcessCollector
from prometheus_client.exposition import choose_encoder


def process_registry() -> CollectorRegistry:
    """Return a registry that has the CPU time, memory and open files of this process."""
    registry = CollectorRegistry()
    ProcessCollector(registry=registry)
    return registry


def metrics_page(registry: CollectorRegistry, accept: str) -> tuple[bytes, str]:
    """Return the metrics in the format that the header Accept asks for, and its content type."""
    try:
        encode, content_type = choose_encoder(accept)
    except (TypeError, ValueError):  # the version in the header is not a number
        encode, content_type = choose_encoder("")
    return encode(registry), content_type
