"""Pay floors for tests."""

from dispatcher.pricing import floors
from gig.v1 import pb
from tests.support.policies import steady_policy


def with_fixed_rates(preset: str) -> pb.Policy:
    """Return a preset with its rates of January 2025 on every day, in one row."""
    chosen = steady_policy(preset)
    for floor in chosen.floors:
        amounts = {name: getattr(rate, name) for name, rate in floors.get_rates_on(floor, "2025-01-01").items()}
        del floor.rates[:]
        floor.rates.add(**amounts)
    return chosen


def shift_floor(per_hour: int) -> pb.PayFloor:
    """Return a floor for the time online of each shift."""
    return pb.PayFloor(counts=floors.ONLINE, settled=floors.SHIFT, rates=[{"per_hour": per_hour}])


def add_floors(chosen: pb.Policy, preset: str) -> None:
    """Add the floors and the pay period of a preset to a policy, with fixed rates."""
    other = with_fixed_rates(preset)
    chosen.floors.extend(other.floors)
    chosen.pay_period.MergeFrom(other.pay_period)


def shift_floor_toml(per_hour: int) -> str:
    """Return the line of a policy file that sets ``shift_floor``."""
    rates = f"[{{ per_hour = {per_hour} }}]"
    return f'floors = [{{ counts = "COUNTED_WORK_ONLINE", settled = "SETTLED_BY_SHIFT", rates = {rates} }}]'


def complete_new_rates(warning: str, amount: int) -> str:
    """Return the line of TOML that a warning about rates proposes, with its blanks filled in."""
    line = warning[warning.index("new_rates =") :]
    return line.replace("AMOUNT", str(amount)).replace("YYYY-MM-DD", "2999-12-31")
