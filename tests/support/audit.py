"""A toy platform for the audit's tests. It shares no code with the market or the practice plugins."""

from datetime import UTC, datetime, timedelta

import numpy as np
import polars as pl

COURIERS = 30
RIVALS = 8
CONFOUNDERS = ("noise", "surge", "vans", "policy change", "zone surcharge", "client rate", "longest idle", "minimum")


def simulate(*features: str, seed: int = 1, count: int = 900) -> tuple[pl.DataFrame, pl.DataFrame]:
    """Return the offers and candidates of a platform with these practices and confounders.

    The first third of the couriers work early and mostly in the north, so that every confounder correlates with them.
    """
    rng = np.random.default_rng(seed)
    ratings = rng.uniform(3.5, 5, COURIERS)
    eagerness = rng.uniform(0.3, 0.95, COURIERS)
    accepted = np.full(COURIERS, 1.2)
    answered = np.full(COURIERS, 2.0)
    declined_s = np.full(COURIERS, -np.inf)
    offers = []
    candidates = []

    for index in range(count):
        now_s = 25 * index
        is_late = index > count / 2
        near = rng.choice(np.arange(10 if is_late else 0, COURIERS), RIVALS, replace=False)
        pickup_s = rng.uniform(30, 500, RIVALS)
        idle_s = rng.exponential(100 * ratings[near] ** 2)
        rates = accepted / answered

        cost = pickup_s - ("longest idle" in features) * 0.1 * idle_s
        cost -= ("priority_by_rating" in features) * 60 * (ratings[near] > 4.3)
        cost -= ("rating only" in features) * 1e6 * ratings[near]
        cost -= ("priority_by_acceptance" in features) * 60 * (rates[near] > 0.65)
        cost += ("decline_penalty" in features) * 1e4 * (now_s - declined_s[near] < 180)
        courier = int(near[cost.argmin()])

        is_north = rng.random() < (0.8 if courier < 10 else 0.1)
        metres = rng.lognormal(8, 0.6)
        surge = int(rng.choice([100, 150, 200])) if "surge" in features and is_north else 100
        surcharge = 600 * ("zone surcharge" in features and is_north)
        fare = (400 + 0.3 * metres) * surge / 100
        pay = 0.75 * fare
        pay -= ("rising_take_rate" in features) * 0.04 * np.log2(fare / 1300) * fare
        top_up = max(700 - pay, 0) * ("minimum" in features)
        pay += top_up + surcharge
        pay *= 1.25 if "vans" in features and courier % 3 == 0 else 1
        pay *= 0.85 if "policy change" in features and is_late else 1
        pay *= 1.2 if "client rate" in features and is_north else 1
        pay *= 0.9 if "personalised_pay" in features and courier % 2 else 1
        pay *= 1 - 0.3 * (rates[courier] - 0.6) if "pay_by_acceptance" in features else 1
        pay *= rng.lognormal(0, 0.05) if "noise" in features else 1

        accepts = rng.random() < eagerness[courier]
        answered[courier] += 1
        accepted[courier] += accepts
        if not accepts:
            declined_s[courier] = now_s

        offers.append(
            {
                "offer_id": index,
                "courier_id": courier,
                "client_id": "airport" if is_north else None,
                "make_time": datetime(2026, 3, 4, 8, tzinfo=UTC) + timedelta(seconds=now_s),
                "outcome": "accepted" if accepts else "declined",
                "pay_minor_units": round(pay),
                "fare_minor_units": round(fare + surcharge / 0.75),
                "surcharge_minor_units": surcharge,
                "surge_percent": surge,
                "trip_distance_metres": metres,
                "trip_duration_s": metres / rng.uniform(5, 7),
                "vehicle": "van" if courier % 3 == 0 else "car",
                "policy_version": 1 + is_late,
            }
        )
        candidates += zip([index] * RIVALS, near.tolist(), pickup_s, idle_s, ratings[near], strict=True)

    columns = ["offer_id", "courier_id", "pickup_s", "idle_s", "rating"]
    return pl.DataFrame(offers), pl.DataFrame(candidates, columns, orient="row")
