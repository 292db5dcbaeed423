"""Metrics of a worker's markets."""

from prometheus_client import CollectorRegistry

from gig.v1 import pb
from services.cluster.replica import ReplicaMetrics


def test_a_market_is_counted_in_every_state() -> None:
    presence = pb.Presence()
    registry = CollectorRegistry()
    registry.register(ReplicaMetrics(presence, dict))
    for state, name in {pb.MARKET_STATE_LOADING: "loading", pb.MARKET_STATE_GIVEN_UP: "given_up"}.items():
        presence.markets.add(market_id=name, state=state)
        assert registry.get_sample_value("gig_market_replicas", {"market": name, "state": name}) == 1
