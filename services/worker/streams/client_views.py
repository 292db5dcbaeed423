"""Wire together what shows jobs to their clients, for a serving worker and for a standby."""

from collections.abc import Callable

from dispatcher.market import Market
from dispatcher.market.queries.tracking import JobCouriers
from services.ingest.known_positions import KnownPositions
from services.runtime.clock import MarketClock
from services.runtime.failures import Failures
from services.runtime.metrics import MarketMetrics
from services.worker.streams.eta_scores import EtaScores
from services.worker.streams.watches import CourierViews, JobWatches


def build_client_views(
    market: Callable[[], Market],
    positions: KnownPositions,
    clock: MarketClock,
    failures: Failures,
    metrics: MarketMetrics,
) -> tuple[CourierViews, JobWatches]:
    """Return the views of each job's courier, and the watches that send them."""
    scores = EtaScores(metrics.observe_eta_error)
    views = CourierViews(JobCouriers(market, positions.index, positions.trail.get_sightings), clock, failures, scores)
    return views, JobWatches(market, views, clock, scores)
