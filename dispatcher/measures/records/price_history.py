"""The recent price changes, and the totals of the jobs that were priced after them. See ``recording.price_changes``."""

from dataclasses import dataclass, field
from typing import NamedTuple

from dispatcher.core.times import DAY_US
from dispatcher.measures.records.policy_parameters import StoredPolicy

# A change is compared with the prices of this long before it, so that a second, small change does not hide the first.
# The comparison also lasts this long.
BASELINE_AGE_US = 7 * DAY_US


@dataclass(slots=True, kw_only=True)
class Prices:
    """A run of policy versions that price jobs alike.

    Attributes:
        version, since_us: The first of these versions, and when it took effect.
        description: Its description, unless that was carried over from the previous version.
        policy: The last of these versions.
    """

    version: int
    since_us: int
    description: str = ""
    policy: StoredPolicy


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
        start_time: The online and engaged time at the price change, in microseconds.
        engaged_us: The time that the compared jobs took.
        courier_numbers: The first few couriers who did them.
        pay_difference: The effect on the pay of all jobs with this baseline, including those at earlier prices.
    """

    start_time: tuple[int, int] = (0, 0)
    versions: tuple[int, int] = (0, 0)
    compared: int = 0
    not_compared: int = 0
    pay: int = 0
    previous_pay: int = 0
    fares: int = 0
    previous_fares: int = 0
    engaged_us: int = 0
    courier_numbers: list[int] = field(default_factory=list)
    pay_difference: int = 0

    def restart(self, start_time: tuple[int, int], versions: tuple[int, int]) -> Comparison:
        """Return an empty comparison for newer prices, which remembers the difference made since the same baseline."""
        return Comparison(start_time, versions, pay_difference=self.pay_difference * (versions[1] == self.versions[1]))


@dataclass(slots=True)
class PriceHistory:
    """A market's baseline prices, followed by those that have replaced them, and their effect.

    Attributes:
        unpriced_us: When each parameter last changed that affects pay in a way that cannot be priced.
        client_fares: A policy with the version and the fares of each client's latest own tariff.
        latest: The jobs at the latest prices at which any was completed. With a window, all of its compared jobs.
        total: All the jobs that have ever been compared.
        time_at_change: The couriers' online and engaged time at the latest change, in microseconds.
    """

    prices: list[Prices] = field(default_factory=list)
    unpriced_us: dict[str, int] = field(default_factory=dict)
    client_fares: dict[str, StoredPolicy] = field(default_factory=dict)
    latest: Comparison = field(default_factory=Comparison)
    total: Comparison = field(default_factory=Comparison)
    time_at_change: tuple[int, int] = (0, 0)

    def list_changes(self, as_of_us: int) -> list[Prices]:
        """Return the prices that have replaced the baseline, or nothing if the last change is no longer recent."""
        is_recent = bool(self.prices) and self.prices[-1].since_us > as_of_us - BASELINE_AGE_US
        return self.prices[1:] if is_recent else []

    def list_unpriced(self, as_of_us: int) -> list[str]:
        """Return the parameters that cannot be priced, and have changed recently or since the baseline."""
        since_us = min([as_of_us, *(prices.since_us for prices in self.list_changes(as_of_us)[-1:])]) - BASELINE_AGE_US
        return sorted(name for name, changed_us in self.unpriced_us.items() if changed_us > since_us)

    def add(self, new: Prices, as_of_us: int) -> None:
        """Add new prices. The baseline becomes the prices that were in force BASELINE_AGE_US before ``as_of_us``."""
        self.prices.append(new)
        while self.prices[1].since_us <= as_of_us - BASELINE_AGE_US:
            del self.prices[0]
