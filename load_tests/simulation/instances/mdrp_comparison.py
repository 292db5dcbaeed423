"""Compare an MDRP replay with the optimum and with published results for the same number of orders."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from load_tests.simulation.instances.mdrp import Delivery


class Minutes(NamedTuple):
    """The two metrics used in the literature to compare dispatchers, for one order or averaged over many."""

    click_to_door_min: float
    ready_to_pickup_min: float


class Published(NamedTuple):
    """A day's published means, for the heuristic of Reyes et al. (2018) and for the optimum in hindsight."""

    reyes: Minutes
    optimum: Minutes


# Table 4 of Reyes et al., "The Meal Delivery Routing Problem", version of 1 March 2018.
OPTIMA = {
    "0o50t100s1p100": Published(reyes=Minutes(31.19, 2.52), optimum=Minutes(29.81, 1.46)),
    "0o50t100s1p125": Published(reyes=Minutes(34.67, 2.27), optimum=Minutes(33.40, 1.23)),
    "0o50t100s2p100": Published(reyes=Minutes(29.79, 1.22), optimum=Minutes(28.96, 0.64)),
    "0o50t100s2p125": Published(reyes=Minutes(34.18, 1.85), optimum=Minutes(32.60, 0.53)),
    "0o50t75s1p100": Published(reyes=Minutes(28.40, 1.65), optimum=Minutes(27.49, 0.96)),
    "0o50t75s1p125": Published(reyes=Minutes(31.62, 1.19), optimum=Minutes(31.10, 0.78)),
    "0o50t75s2p100": Published(reyes=Minutes(27.29, 0.58), optimum=Minutes(26.83, 0.30)),
    "0o50t75s2p125": Published(reyes=Minutes(31.19, 0.70), optimum=Minutes(30.52, 0.24)),
    "0r50t100s1p100": Published(reyes=Minutes(32.46, 2.14), optimum=Minutes(30.76, 1.13)),
    "0r50t100s1p125": Published(reyes=Minutes(36.75, 2.16), optimum=Minutes(34.66, 0.97)),
    "0r50t100s2p100": Published(reyes=Minutes(31.21, 1.11), optimum=Minutes(29.93, 0.43)),
    "0r50t100s2p125": Published(reyes=Minutes(35.60, 1.22), optimum=Minutes(33.86, 0.26)),
    "0r50t75s1p100": Published(reyes=Minutes(29.57, 1.04), optimum=Minutes(28.47, 0.67)),
    "0r50t75s1p125": Published(reyes=Minutes(33.71, 1.19), optimum=Minutes(32.45, 0.55)),
    "0r50t75s2p100": Published(reyes=Minutes(29.03, 0.64), optimum=Minutes(27.95, 0.21)),
    "0r50t75s2p125": Published(reyes=Minutes(33.41, 0.84), optimum=Minutes(32.00, 0.16)),
}


def compute_order_times(deliveries: Sequence[Delivery]) -> list[Minutes]:
    """Return the click-to-door and ready-to-pickup times for each delivered order."""
    return [
        Minutes(dropoff - order.placement, delivery.pickup - order.ready)
        for delivery in deliveries
        for order, dropoff in zip(delivery.orders, delivery.dropoffs, strict=True)
    ]


def average_fastest(times: Sequence[Minutes], count: int) -> dict[str, float | None]:
    """Average the times of the ``count`` orders with the shortest click-to-door times, or all if there are fewer.

    A solver can lower its means by leaving the hardest orders undelivered, so for a fair comparison, pass the number of
    orders that it delivered as ``count``. The means are None if there are no orders.
    """
    # Ties stay in delivery order, so that the selection does not favour short ready-to-pickup times.
    fastest = sorted(times, key=lambda order: order.click_to_door_min)[: max(count, 0)]

    means: dict[str, float | None] = {}
    for name in Minutes._fields:
        total = sum(getattr(order, name) for order in fastest)
        means[name] = round(total / len(fastest), 3) if fastest else None
    return {"orders": len(fastest), **means}


def find_worse_columns(ours: Mapping[str, float | None], theirs: Mapping[str, float]) -> list[str]:
    """Return the columns of ``theirs`` for which our value is missing or more than 1 % higher."""
    columns = []
    for name, their_value in theirs.items():
        our_value = ours[name]
        if our_value is None or our_value > 1.01 * their_value:
            columns.append(name)
    return columns


def compute_gap_closed_pct(published: Published, means: Mapping[str, float | None]) -> dict[str, float | None]:
    """Return how much of the gap between Reyes et al. (0 %) and the optimum (100 %) each mean closes."""
    percentages: dict[str, float | None] = {}
    for name, reyes, optimum in zip(Minutes._fields, published.reyes, published.optimum, strict=True):
        mean = means[name]
        if mean is None:
            percentages[name] = None
        else:
            percentages[name] = round(100 * (reyes - mean) / (reyes - optimum), 1)
    return percentages
