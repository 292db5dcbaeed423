"""Summarise a replayed MDRP day with the indicators of the literature."""

from __future__ import annotations

from collections import defaultdict
from typing import Any

import numpy as np

from dispatcher.measures import Measures
from geo.units import Bools, Floats
from load_tests.simulation.instances.log_summary import log_summary
from load_tests.simulation.instances.mdrp_day import Day, Delivery


def summarise(day: Day) -> dict[str, Any]:
    """Return the indicators. Times in minutes, pay in dollars.

    ``utilisation``: minutes of driving and service, divided by minutes of all shifts. ``share_on_guarantee``: the share
    of couriers whose orders earned less than the guaranteed pay.
    """
    deliveries, rules = day.deliveries, day.instance.parameters
    measures = Measures()
    for event in day.events:
        measures.fold(event)
    served = [
        (order, d.pickup, dropoff) for d in deliveries for order, dropoff in zip(d.orders, d.dropoffs, strict=True)
    ]
    click_to_door = np.array([dropoff - order.placement for order, _, dropoff in served])
    ready_to_door = np.array([dropoff - order.ready for order, _, dropoff in served])
    ready_to_pickup = np.array([pickup - order.ready for order, pickup, _ in served])
    working: dict[str, float] = defaultdict(float)
    count: dict[str, int] = defaultdict(int)
    for delivery in deliveries:
        working[delivery.courier] += _minutes_at_work(day, delivery)
        count[delivery.courier] += len(delivery.orders)
    shifts = {shift.name: shift.off - shift.on for shift in day.instance.shifts}
    on_guarantee = sum(
        count[name] * rules.pay_per_order < rules.guaranteed_pay_per_hour * minutes / 60
        for name, minutes in shifts.items()
    )
    return {
        "instance": day.instance.name,
        "policy": day.policy.name,
        "orders": len(day.instance.orders),
        "delivered": len(served),
        "undelivered_share": _ratio(len(day.instance.orders) - len(served), len(day.instance.orders)),
        "orders_per_bundle": _ratio(len(served), len(deliveries)),
        "click_to_door_mean_min": _mean(click_to_door),
        "click_to_door_p90_min": _p90(click_to_door),
        "ready_to_door_mean_min": _mean(ready_to_door),
        "ready_to_pickup_mean_min": _mean(ready_to_pickup),
        "ready_to_pickup_p90_min": _p90(ready_to_pickup),
        "over_target_share": _mean(click_to_door > rules.target_click_to_door),
        "courier_pay": measures.records.money.pay_without_tips() / 100,
        "pay_per_order": _ratio(measures.records.money.pay_without_tips() / 100, len(served)),
        "share_on_guarantee": _ratio(on_guarantee, len(shifts)),
        "utilisation": _ratio(sum(working.values()), sum(shifts.values())),
        **log_summary(day.events, day.round_s),
    }


def _minutes_at_work(day: Day, delivery: Delivery) -> float:
    """Return minutes of driving and service, without waiting for the kitchen."""
    rules = day.instance.parameters
    after_pickup = delivery.dropoffs[-1] + rules.dropoff_service / 2 - delivery.pickup
    return delivery.minutes_to_restaurant + rules.pickup_service / 2 + after_pickup


def _mean(values: Floats | Bools) -> float | None:
    return round(float(values.mean()), 3) if values.size else None


def _p90(values: Floats) -> float | None:
    return round(float(np.percentile(values, 90)), 3) if values.size else None


def _ratio(numerator: float, denominator: float) -> float | None:
    return round(numerator / denominator, 4) if denominator else None
