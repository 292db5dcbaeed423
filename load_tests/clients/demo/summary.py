"""The summary of a demonstration: as data, and as text for 80 columns."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from dispatcher.formatting import duration_text, plural
from dispatcher.times import SECOND, span
from gig.v1 import oversight_service_pb2 as oversight_pb
from load_tests.clients.cities.city import City
from load_tests.clients.demo.demonstration import DemoResult
from load_tests.clients.demo.pickup_delays import Delay
from load_tests.clients.demo.view import money
from load_tests.clients.live.audit import LIVE_STATES

# Share of requests without an answer from which the summary blames the machine.
MANY_UNANSWERED = 0.02
WITH_COURIER = ("assigned", "at_pickup", "picked_up")


def summary_of(result: DemoResult, city: City) -> dict[str, Any]:
    """Return the summary as data, for ``--json``."""
    market, states, placed, acks = result.market, result.states, result.placed, result.acks
    in_progress = sum(states.get(state, 0) for state in LIVE_STATES)
    completed = states.get("completed", 0)
    served = completed + sum(states.get(state, 0) for state in WITH_COURIER)
    return {
        "city": city.name,
        "requested": acks.requested,
        "placed": placed,
        "completed": completed,
        "in_hand": in_progress,
        "cancelled": states.get("cancelled", 0),
        "expired": states.get("expired", 0),
        "failed": states.get("failed", 0),
        "lost": states["lost"],
        "doubled": states["doubled"],
        "refused": sum(acks.refused.values()),
        "unanswered": acks.unanswered,
        "completed_or_in_hand_share": round((completed + in_progress) / placed, 4) if placed else None,
        "service_rate": round(served / acks.requested, 4) if acks.requested else None,
        "offers": result.couriers.offers,
        "offers_doubled": result.couriers.offers_doubled,
        "pings": result.couriers.positions,
        "wait_for_accept_mean_s": market.wait_for_accept.mean.ToMilliseconds() / 1000,
        "wait_for_pickup_mean_s": market.wait_for_pickup.mean.ToMilliseconds() / 1000,
        "wait_for_pickup_p90_s": market.wait_for_pickup.p90.ToMilliseconds() / 1000,
        "eta": {"pickup": _eta(market.pickup_time_error), "dropoff": _eta(market.dropoff_time_error)},
        "fares_minor": market.fares.minor_units,
        "pay_minor": market.pay.minor_units,
        "currency": market.pay.currency_code,
        "decisions": {row.kind: row.by_rule + row.by_solver + row.by_human for row in market.decisions},
        "automation_rate": {row.kind: round(row.automation_rate, 4) for row in market.decisions},
        "reviews_decided": market.reviews.decided,
        "opinions_refused": sum(result.feedback_refused.values()),
        "market_s": round(result.market_s, 1),
        "interrupted": result.interrupted,
        "market": market.market_id,
    }


def _eta(error: oversight_pb.TimeError) -> dict[str, float | None]:
    """Return how exact the times were that clients could expect when a courier accepted."""
    known = bool(error.count)
    return {
        "mae_s": error.mean_absolute.ToMilliseconds() / 1000 if known else None,
        "bias_s": error.bias.ToMilliseconds() / 1000 if known else None,
        "within_2min": round(error.within_two_minutes, 4) if known else None,
        "n": error.count,
    }


def lines(result: DemoResult, summary: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the summary as pairs of a heading and a sentence; the heading is empty if it is the previous one."""
    market = result.market
    yield "Jobs", f"Placed {summary['placed']:,} of {summary['requested']:,} requested"
    yield "", f"Completed {summary['completed']:,}; in progress {summary['in_hand']:,}"
    yield "", f"Cancelled {summary['cancelled']:,}; expired {summary['expired']:,}; failed {summary['failed']:,}"
    yield "", f"Lost {summary['lost']:,}; duplicated {summary['doubled']:,}"
    yield "", f"Service rate {summary['service_rate'] or 0:.1%} (completed or with a courier)"
    yield "Waits", f"Offers accepted after {_seconds(summary['wait_for_accept_mean_s'])} on average"
    yield from _delay("Rides", "request", result.delays.of("ride"))
    yield from _delay("Deliveries", "ready", result.delays.of("delivery"))
    yield from _arrival(summary["eta"]["pickup"])
    yield "Money", f"Clients paid {money(market.fares)}; couriers earned {money(market.pay)}"
    yield from _decisions(market)
    yield from _problems(result)


def _delay(kind: str, since: str, delay: Delay | None) -> Iterator[tuple[str, str]]:
    if delay is not None:
        yield "", f"{kind}: {_seconds(delay.mean_s)} from {since} to pickup (90% within {_seconds(delay.p90_s)})"


def _arrival(error: Mapping[str, float | None]) -> Iterator[tuple[str, str]]:
    if error["within_2min"] is not None:
        yield "", f"Pickups within 2 min of the expected time: {error['within_2min']:.0%}"


def _decisions(market: oversight_pb.MarketView) -> Iterator[tuple[str, str]]:
    """Yield how many decisions were made about people, and what reviewers did."""
    rows = {row.kind: row for row in market.decisions}
    total = sum(row.by_rule + row.by_solver + row.by_human for row in rows.values())
    human = sum(row.by_human for row in rows.values())
    yield "Decisions", f"{plural(total, 'decision')} about people, {human:,} by a human"
    rated = sum(row.by_rule for kind, row in rows.items() if kind in ("score", "exclusion"))
    yield "", plural(rated, "rating")
    work = market.reviews
    if work.decided:
        spent = duration_text(span(work.time_spent))
        yield (
            "",
            f"{plural(work.decided, 'review')} decided in {spent} of work (reviewer pay: {money(work.pay_per_hour)}/h)",
        )


def _problems(result: DemoResult) -> Iterator[tuple[str, str]]:
    """Yield whether the machine was too slow, and each reason why the server refused a request or a message."""
    heading = "Problems"
    if result.acks.unanswered > MANY_UNANSWERED * result.acks.requested:
        yield (
            heading,
            f"{plural(result.acks.unanswered, 'request')} got no answer in time, because this machine is busy",
        )
        yield "", "or too slow for this speed. Try a lower --speed."
        heading = ""
    for (message, reason), count in result.couriers.refusals.items():
        yield heading, f"{plural(count, message)} rejected: {reason}"
        heading = ""
    for reason, count in (*result.acks.refused.items(), *result.feedback_refused.items()):
        yield heading, f"{plural(count, 'call')} rejected: {reason}"
        heading = ""


def _seconds(seconds: float) -> str:
    return duration_text(round(seconds * SECOND))
