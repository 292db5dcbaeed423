"""Price each job under the prices before the recent changes too, so that demand and supply do not blur the effect."""

from dispatcher.core.price_lists import read_prices
from dispatcher.core.stops import has_handover
from dispatcher.ledger import journal
from dispatcher.measures.accumulators import MIN_GROUP
from dispatcher.measures.records.couriers import CourierRecord
from dispatcher.measures.records.jobs import LiveJob
from dispatcher.measures.records.price_history import Comparison, JobEffect, Prices
from dispatcher.measures.records.records import Records
from dispatcher.policy.price_parameters import classify_pay_changes, with_prices
from dispatcher.pricing.prices import TOP_UP, WAITING
from dispatcher.pricing.repricing import PricingContext, reprice_job
from gig.v1 import pb


def note_prices(records: Records, policy: pb.Policy) -> None:
    """Add a new policy to the price history. Call ``count_couriers_time`` first."""
    history = records.price_history
    new = Prices(version=policy.version, since_us=records.now_us, policy=read_prices(policy))
    if not history.prices or history.prices[-1].policy.currency_code != policy.currency_code:
        history.prices = [new]
        return

    last = history.prices[-1]
    has_changed, unpriced = classify_pay_changes(last.policy, policy)
    history.unpriced_us |= dict.fromkeys(unpriced, records.now_us)
    if not has_changed:
        last.policy = new.policy
        return

    if policy.description != last.policy.description:
        new.description = policy.description
    history.add(new, records.prices_as_of_us)
    history.time_at_change = records.work.sum_time()
    for courier in records.couriers.values():
        courier.time_at_price_change = courier.time.sum_time()


def note_client_tariff(records: Records, tariff: pb.ClientTariff) -> None:
    records.price_history.client_fares[tariff.client_id] = pb.Policy(
        version=tariff.version, fares=read_prices(tariff).fares
    )


def find_effect(records: Records, job: pb.Job) -> JobEffect | None:
    """Return what the recent price changes do to a job, or None if it was not priced after any of them."""
    history = records.price_history
    changes = records.list_price_changes()
    own = next((prices for prices in reversed(changes) if prices.version <= job.policy_version), None)
    if own is None:
        return None

    baseline = history.prices[0]
    versions = own.version, baseline.version
    tariff = history.client_fares.get(job.client_id) if job.tariff_version else pb.Policy()
    if has_handover(job) or tariff is None or tariff.version != job.tariff_version:
        return JobEffect(versions)

    context = PricingContext(records.areas.zones, records.policy.zone, tariff.fares)
    previous = reprice_job(job, own.policy, with_prices(own.policy, baseline.policy), context)
    if previous is None:
        return JobEffect(versions)

    priced_pay = sum(line.minor_units for line in job.pay.lines if line.kind != WAITING)
    pay = job.pay.total.minor_units - previous.pay.total.minor_units
    return JobEffect(versions, priced_pay, pay, job.fare.total.minor_units - previous.fare.total.minor_units)


def compare_job(
    records: Records, courier: CourierRecord, job: LiveJob, effect: JobEffect, postings: pb.Postings
) -> None:
    """Add a completed job to the market's comparisons and to its courier's. Held money counts as earned."""
    legs = [leg for leg in postings.legs if not leg.held and leg.line not in journal.PASSED_ON]
    fare = -sum(leg.minor_units for leg in legs if leg.account == journal.CLIENT)
    pay_legs = [leg for leg in legs if leg.account == journal.COURIER and leg.line != TOP_UP]
    pay = sum(leg.minor_units for leg in pay_legs)

    if courier.is_hourly and not pay_legs:
        effect = effect._replace(pay=0)
    elif effect.priced_pay != sum(leg.minor_units for leg in pay_legs if leg.line != WAITING):
        effect = JobEffect(effect.versions)  # the offer did not pay the tariff

    # On a server, jobs at newer prices replace the earlier ones, which would dilute a large change after a small one.
    history = records.price_history
    if not history.latest.versions[0] or (records.is_weekly and effect.versions > history.latest.versions):
        history.latest = history.latest.restart(history.time_at_change, effect.versions)
    if courier.price_change is None or (records.is_weekly and effect.versions > courier.price_change.versions):
        courier.price_change = (courier.price_change or Comparison()).restart(
            courier.time_at_price_change, effect.versions
        )

    for totals in (history.total, history.latest, courier.price_change):
        if not records.is_weekly or effect.versions[1] == totals.versions[1]:
            totals.pay_difference += effect.pay
        if records.is_weekly and totals is not history.total and effect.versions < totals.versions:
            continue

        totals.versions = max(totals.versions, effect.versions)
        if effect.priced_pay is None:
            totals.not_compared += 1
            continue

        totals.compared += 1
        totals.pay += pay
        totals.previous_pay += pay - effect.pay
        totals.fares += fare
        totals.previous_fares += fare - effect.fare
        totals.engaged_us += job.to_pickup_us + job.at_pickup_us + job.on_job_us
        if len(totals.courier_numbers) < MIN_GROUP and courier.number not in totals.courier_numbers:
            totals.courier_numbers.append(courier.number)
