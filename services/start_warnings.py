"""Warnings at the start: new markets beside others, and ignored settings."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from dispatcher.market import Market, queries
from dispatcher.messages import copied
from services.runtime.settings import Settings
from services.worker.market_host import MarketConfig


def new_beside_others(served: Sequence[str], existing: Sequence[str]) -> Iterator[str]:
    """Yield a warning for each new market if the database has others that are not served. ``existing``: ids before."""
    others = [market_id for market_id in existing if market_id not in served]
    for market_id in served if others else ():
        if market_id not in existing:
            yield (
                f"market {market_id!r} is new and empty. The database also has {', '.join(map(repr, others))}. To "
                "serve one of these, set --market."
            )


def ignored_settings(settings: Settings, config: MarketConfig, market: Market) -> Iterator[str]:
    """Yield a warning for each explicit setting of a new market that differs from the existing market."""
    explicit, in_force = settings.model_fields_set, queries.policy(market)
    configured = copied(config.policy)
    configured.version = in_force.version
    if "policy" in explicit and configured != in_force:
        yield (
            f"policy {settings.policy!r} is ignored: market {market.market_id!r} exists, and its policy "
            f"{in_force.name!r}, version {in_force.version}, stays in force. To change it, run gig policy publish."
        )
    if "zones" in explicit and config.zones_geojson != queries.zones_geojson(market):
        zones = len(queries.zones(market).zones)
        yield (
            f"zones {settings.zones} are ignored: market {market.market_id!r} exists, and its {zones} zones stay in "
            "force. To change them, call OversightService/SetZones."
        )
