"""Read amounts of money from options."""

from __future__ import annotations

from contextlib import suppress
from decimal import Decimal

from dispatcher import money
from dispatcher.currencies import minor_units_in
from services.cli.failures import USAGE, fail

# The contract's limit for amounts that people enter, in minor units.
LARGEST = 1_000_000_000


def minor_units(option: str, amount: str, currency: str) -> int:
    """Return an amount such as "12.50" in minor units. End the command if it is invalid, 0 or too large."""
    with suppress(ArithmeticError):
        units = Decimal(amount) * minor_units_in(currency)
        if abs(units) > LARGEST:
            fail(f"{option}: must be at most {money.text(LARGEST, currency)}", USAGE)
        if not units:  # in a refund, the contract reads 0 as everything
            fail(f"{option}: must not be 0", USAGE)
        if units == int(units):
            return int(units)
    fail(f"{option}: {amount!r} is not an amount in {currency}", USAGE)
