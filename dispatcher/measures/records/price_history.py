"""The recent price changes, and the totals of the jobs that were priced after them. See ``recording.price_changes``."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple

from dispatcher.core.times import DAY_US
from dispatcher.measures.records.policy_parameters import StoredPolicy

# Jobs are compared with the prices of this long ago, so that a second, small change does not hide the first.
BASELINE_AGE_US = 7 * DAY_US


@dataclass(slots=True, kw_only=True)
class Prices:
    """A run of policy versions that price jobs alike.

    Attributes:
        version, since_us: The first of these versions, and when it took effect.
        description: Its description, unless that was carried over from the previous version.
        policy: The last of these versions.
        unpriced: The other parameters that these versions changed, and that affect pay.
    """

    version: int
    since_us: int
    description: str = ""
    policy: StoredPolicy
    unpriced: list[str] = field(default_factory=list)


class JobEffect(NamedTuple):
    """What recent price changes do to a job, in minor units.

    Attributes:
        versions: The ``Prices.version`` of the job's own prices and of the baseline.
        priced_pay: The job's own pay without waiting time, or None if the job cannot be compared.
        pay, fare: The job's own amounts minus those at the baseline.
    """

    versions: tuple[int, int]
    priced_pay: int | None = None
    pay: int = 0
    fare: int = 0


@dataclass(slots=True)
class Comparison:
    """The totals of completed jobs at their own prices and at the baseline, in minor units.

    Attributes:
        versions: As in JobEffect, for the most recently priced of the jobs.
        engaged_us: The time that the compared jobs took.
        courier_numbers: The first few couriers who did them.
    """

    versions: tuple[int, int] = (0, 0)
    compared: int = 0
    not_compared: int = 0
    pay: int = 0
    previous_pay: int = 0
    fares: int = 0
    previous_fares: int = 0
    engaged_us: int = 0
    courier_numbers: list[int] = field(default_factory=list)


@dataclass(slots=True)
class PriceHistory:
    """A market's recent prices, oldest first, and their effect.

    Attributes:
        client_fares: A policy with the version and the fares of each client's latest own tariff.
        latest: The jobs at the latest prices at which any was completed. With a window, all of its compared jobs.
        total: All the jobs that have ever been compared.
        time_at_change: The couriers' online and engaged time at the latest change, in microseconds.
    """

    prices: list[Prices] = field(default_factory=list)
    client_fares: dict[str, StoredPolicy] = field(default_factory=dict)
    latest: Comparison = field(default_factory=Comparison)
    total: Comparison = field(default_factory=Comparison)
    time_at_change: tuple[int, int] = (0, 0)

    def list_changes(self, now_us: int) -> list[Prices]:
        """Return the prices that replaced others in the last BASELINE_AGE_US."""
        return [prices for prices in self.prices[1:] if prices.since_us > now_us - BASELINE_AGE_US]

    def list_unpriced(self, now_us: int) -> list[str]:
        """Return the parameters that have changed along with or since those prices, and cannot be priced."""
        return sorted({name for prices in self.list_changes(now_us) for name in prices.unpriced})
