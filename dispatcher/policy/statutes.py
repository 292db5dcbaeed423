"""Minimum pay laws and their rates by date and location, loaded from ``statutes.toml``."""

import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from dispatcher.policy.durations import convert_durations, to_api_duration


@dataclass(frozen=True, slots=True, kw_only=True)
class Statute:
    """A minimum pay law. See the comments in ``statutes.toml`` for a description of the fields."""

    name: str
    currency_code: str
    omits: str
    overstates: str = ""
    floors: Sequence[dict[str, Any]] = ()
    pay_period: dict[str, str] | None = None
    former_rates: Sequence[dict[str, Any]] = ()

    def cities_with_rates(self) -> list[str]:
        """Return the cities that have their own rates."""
        return sorted({rate["place"] for floor in self.floors for rate in floor["rates"] if "place" in rate})

    def find_only_kind(self) -> str:
        """Return the only kind of job that a market under this law can take, or "" if it can take any.

        A floor that is settled per shift or pay period counts all jobs, so it cannot cover one kind among several.
        """
        kinds = (floor["kind"] for floor in self.floors if "kind" in floor and floor["settled"] != "SETTLED_BY_JOB")
        return next(kinds, "")

    def tables(self, city: str = "") -> dict[str, Any]:
        """Return the law as policy tables, using the rates for ``city`` if one is given."""
        caveat = f"The built-in law {self.name} is a dated scenario, and does not ensure compliance."
        caveat += f" It omits {self.omits}."
        if self.overstates:
            caveat += f" It errs upwards: {self.overstates}."

        floors = [floor | {"rates": _select_rates(city, floor["rates"]), "caveat": caveat} for floor in self.floors]
        tables = {"currency_code": self.currency_code, "floors": floors, "pay_period": self.pay_period}
        return convert_durations(tables, to_api_duration)


def _select_rates(city: str, rates: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return a city's rates plus the state's, omitting each wage that starts while a higher one applies."""
    city_rates = [rate for rate in rates if rate.get("place") == city]
    state_rates = [rate for rate in rates if "place" not in rate]
    return [
        *(rate for rate in city_rates if not _is_below(rate, state_rates)),
        *(rate for rate in state_rates if not _is_below(rate, city_rates)),
    ]


def _is_below(rate: dict[str, Any], others: list[dict[str, Any]]) -> bool:
    """Return whether ``others`` have a higher wage by the rate's first day. Minimum wages never fall."""
    wages = (other.get("per_hour", 0) for other in others if other["first_day"] <= rate["first_day"])
    return "per_hour" in rate and rate["per_hour"] < max(wages, default=0)


@cache
def statutes() -> dict[str, Statute]:
    """Return all known statutes, keyed by name."""
    tables = tomllib.loads(Path(__file__).with_suffix(".toml").read_text("utf-8-sig"))
    return {name: Statute(name=name, **table) for name, table in tables.items()}


def is_statutory(floor: dict[str, Any]) -> bool:
    """Return whether a policy's floor, given as a table, was copied from a statute."""
    rates = [rate for law in statutes().values() for table in law.floors for rate in table["rates"]]
    rates += (rate for law in statutes().values() for rate in law.former_rates)
    return any(rate in rates for rate in floor.get("rates", ()))
