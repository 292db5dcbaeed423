"""Optional RPC tracing. OpenTelemetry is imported only if a collector is configured in the environment."""

import logging
import os

from services.calls.worker import MarketCalls
from services.runtime.extras import install_advice

log = logging.getLogger(__name__)

# The OpenTelemetry environment variables that configure a collector.
ENDPOINTS = ("OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")


def add_tracing(market_calls: MarketCalls, component: str, market_id: str = "") -> MarketCalls:
    """Wrap ``market_calls`` to record a span for each RPC, or return it unchanged if no collector is configured.

    Args:
        market_calls: The RPC handler: the router at an edge, or a market's handler at a worker.
        component: "edge" or "worker", which determines the tracer's name.
        market_id: The market to record on every span, if the handler serves only one.
    """
    if not any(os.environ.get(name) for name in ENDPOINTS):
        return market_calls

    try:
        from services.calls.spans import TracedWorker, get_tracer
    except ModuleNotFoundError as error:
        log.warning("tracing is disabled: %s is missing. %s", error.name, install_advice("tracing"))
        return market_calls
    return TracedWorker(market_calls, get_tracer(component), market_id)
