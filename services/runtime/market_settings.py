"""Resolve per-market settings by combining the global settings with the markets file."""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from pydantic import BaseModel, ConfigDict, ValidationError, create_model

from services.runtime.settings import MARKET, PATTERNS, Settings, SettingsError, describe_violation, read_toml

# The settings that a market's TOML table may contain.
PER_MARKET_SETTINGS = ("policy", "zones", "roads", "router", "time_zone", "geocoder")
_FIELDS: dict[str, Any] = {
    name: (Settings.model_fields[name].annotation, Settings.model_fields[name]) for name in PER_MARKET_SETTINGS
}
_Table: type[BaseModel] = create_model("_Table", __config__=ConfigDict(extra="forbid"), **_FIELDS)


def resolve_market_settings(settings: Settings) -> dict[str, Settings]:
    """Return the settings for each market to be served, keyed by market ID.

    Each table in the ``settings.markets`` file overrides the global settings for its market. If the ``market`` setting
    is also set, it selects markets from the file. Raises SettingsError, listing every error in the file.
    """
    if settings.markets is None:
        return {market_id: _apply_overrides(settings, market_id, {}) for market_id in settings.market}

    tables = read_toml(settings.markets, "markets")
    violations = [*_find_violations(tables)]
    if not tables:
        violations = ["the file does not define any markets: add a table for each one, for example [paris]"]

    market_ids = settings.market if "market" in settings.model_fields_set else tuple(tables)
    violations += [f"there is no table for market {name}: add [{name}]" for name in market_ids if name not in tables]
    if violations:
        raise SettingsError("; ".join(f"markets: {settings.markets}: {violation}" for violation in violations))

    by_market = {}
    for name in market_ids:
        overrides = _Table(**tables[name]).model_dump(exclude_unset=True)
        by_market[name] = _apply_overrides(settings, name, overrides)
    return by_market


def _apply_overrides(settings: Settings, market_id: str, table: Mapping[str, Any]) -> Settings:
    return settings.model_copy(update={"market": (market_id,), **table})


def _find_violations(tables: Mapping[str, Any]) -> Iterator[str]:
    """Yield a message for each error in the markets file, identifying the market and the key."""
    for name, table in tables.items():
        if not isinstance(table, dict):
            yield f"{name} must be a table with the settings of a market, for example [paris]"
            continue
        if not re.fullmatch(MARKET, name):
            yield f"[{name}]: a market ID {PATTERNS[MARKET]}"

        try:
            _Table(**table)
        except ValidationError as error:
            for violation in error.errors():
                key = ".".join(map(str, violation["loc"]))
                if violation["type"] == "extra_forbidden":
                    reason = f"a market has no such setting; use {', '.join(PER_MARKET_SETTINGS)}"
                else:
                    reason = describe_violation(violation)
                yield f"[{name}] {key}: {reason}"
