"""Build the market overview returned by OversightService/GetMarket."""

from collections.abc import Mapping

from google.protobuf.duration_pb2 import Duration

from dispatcher.core.times import SECOND, duration, timestamp
from dispatcher.measures import Measures
from dispatcher.measures.accumulators import Histogram
from dispatcher.measures.catalogue.automation.decisions import Decisions
from dispatcher.measures.catalogue.automation.etas import ExpectedTimes, TimeErrors
from dispatcher.measures.catalogue.automation.review_work import ReviewWork
from dispatcher.measures.catalogue.market import ClientWaits, Rounds
from dispatcher.pricing.tariffs import saturate
from gig.v1 import pb
from services.worker.host.market_runtime import MarketRuntime


def build_market_view(runtime: MarketRuntime) -> pb.MarketView:
    measures = runtime.measures
    now = runtime.clock.now()
    records = measures.records
    view = pb.MarketView(
        market_id=runtime.market_id,
        time=timestamp(now),
        time_zone=records.policy.time_zone,
        sequence=records.sequence,
        policy_version=records.policy.version,
        jobs=_to_state_counts(measures.count_jobs_by_state()),
        couriers=_to_state_counts(records.count_couriers_by_state()),
        clock_speed=runtime.clock.speed,
        is_rebuilding_measures=measures.is_provisional,
    )
    if not measures.is_provisional:
        view.MergeFrom(_build_totals(runtime))

    last = measures[Rounds].last
    if last is not None:
        view.last_round.CopyFrom(
            pb.LastRound(
                sequence=last.sequence,
                time=timestamp(last.time_us),
                jobs=last.jobs,
                couriers=last.couriers,
                offers=last.offers,
                held=last.held,
                bundled=last.bundled,
            )
        )
    return view


def _build_totals(runtime: MarketRuntime) -> pb.MarketView:
    measures = runtime.measures
    records = measures.records
    waits = measures[ClientWaits]
    return pb.MarketView(
        offers=_to_state_counts(dict(records.offers.outcomes) | {"open": len(records.offers.open)}),
        wait_for_accept=_to_distribution(waits.accept),
        wait_for_pickup=_to_distribution(waits.pickup),
        fares=_to_money(runtime, records.money.fares),
        pay=_to_money(runtime, records.money.pay_without_tips()),
        jobs_placed=sum(records.jobs_placed.values()),
        decisions=_count_decisions(measures),
        reviews=_summarise_reviews(runtime),
        pickup_time_error=_to_time_error(measures[ExpectedTimes].pickup),
        dropoff_time_error=_to_time_error(measures[ExpectedTimes].dropoff),
    )


def _summarise_reviews(runtime: MarketRuntime) -> pb.ReviewWork:
    work = runtime.measures[ReviewWork]
    hours = work.seconds / 3600
    return pb.ReviewWork(
        opened=work.opened,
        decided=work.decided,
        opinions=work.opinions,
        overturned=work.overturned,
        time_spent=_to_duration(work.seconds),
        pay=_to_money(runtime, work.pay_minor),
        pay_per_hour=_to_money(runtime, round(work.pay_minor / hours) if hours else 0),
    )


def _to_money(runtime: MarketRuntime, minor_units: int) -> pb.Money:
    return pb.Money(minor_units=saturate(minor_units), currency_code=runtime.measures.records.policy.currency)


def _count_decisions(measures: Measures) -> list[pb.DecisionCount]:
    decisions = measures[Decisions]
    totals = decisions.counts
    return [
        pb.DecisionCount(
            kind=kind,
            by_rule=totals[f"{kind}/rule"],
            by_solver=totals[f"{kind}/solver"],
            by_human=totals[f"{kind}/human"],
            automation_rate=rate,
        )
        for kind, rate in decisions.compute_automation_rates().items()
    ]


def _to_state_counts(counts: Mapping[str, int]) -> list[pb.StateCount]:
    return [pb.StateCount(state=state, count=count) for state, count in sorted(counts.items())]


def _to_distribution(histogram: Histogram) -> pb.Distribution:
    return pb.Distribution(
        count=histogram.count,
        mean=_to_duration(histogram.mean),
        p50=_to_duration(histogram.quantile(0.5)),
        p90=_to_duration(histogram.quantile(0.9)),
    )


def _to_time_error(errors: TimeErrors) -> pb.TimeError:
    return pb.TimeError(
        count=errors.absolute.count,
        mean_absolute=_to_duration(errors.mean_absolute_s or 0),
        bias=_to_duration(errors.bias_s or 0),
        within_two_minutes=errors.exact_share or 0,
    )


def _to_duration(seconds: float) -> Duration:
    return duration(round(seconds * SECOND))
