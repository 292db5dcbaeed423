"""Tables about demand and matching: jobs, stops, offers, rounds and surge."""

from __future__ import annotations

from functools import partial

from dispatcher.tables.columns import MARKET_ID, Column, Table, Type, field_column
from gig.v1 import events_pb2 as events_pb
from gig.v1 import job_pb2 as job_pb

_job = partial(field_column, job_pb.Job)
_event = partial(field_column, events_pb.Event)
DIGITS_TEXT = "Digits after the decimal point of the currency: 2 for USD, 0 for JPY."

JOBS = Table(
    "jobs",
    "One ride or delivery, as it is now, including quotes that nobody accepted.",
    "place_time",
    job_pb.Job,
    (
        MARKET_ID,
        _job("job_id", "job_id", "The job."),
        _job("kind", "spec.kind", "ride or delivery."),
        _job("state", "state", "The present state, such as queued or completed."),
        _job("client_id", "client_id", "The client."),
        _job("courier_id", "courier_id", "The courier who accepted the job or has an open offer for it."),
        _job("vendor_id", "spec.vendor_id", "The shop or restaurant that hands over the goods."),
        _job("pickup_latitude", "spec.pickup.position.latitude", "Degrees (WGS 84)."),
        _job("pickup_longitude", "spec.pickup.position.longitude", "Degrees (WGS 84)."),
        _job("dropoff_latitude", "spec.dropoff.position.latitude", "Degrees (WGS 84)."),
        _job("dropoff_longitude", "spec.dropoff.position.longitude", "Degrees (WGS 84)."),
        _job("quote_expire_time", "quote_expire_time", "End of the quote. Empty for jobs without a quote."),
        _job("place_time", "place_time", "When the client placed the job. Empty for quotes."),
        _job("pickup_after", "spec.pickup_after", "The earliest pickup that the client asked for."),
        _job("promise_time", "promise_time", "The latest arrival that was promised."),
        _job("queue_time", "queue_time", "When the job last began to wait for a courier."),
        _job("assign_time", "assign_time", "When the last courier accepted the job."),
        _job("arrive_time", "arrive_time", "When the courier arrived at the pickup."),
        _job("pickup_time", "pickup_time", "When the courier left the pickup with the person or the goods."),
        _job("end_time", "end_time", "When the job ended, for any reason."),
        _job("ended_by", "ended_by", "client, courier, operator, or rule for a rule of the policy."),
        _job("fault", "fault", "Who was at fault for a cancelled or failed job."),
        _job("offers_made", "offers_made", "Number of offers."),
        _job("trip_distance_metres", "trip_distance_metres", "Expected distance from pickup to drop-off."),
        _job("trip_duration_s", "trip_duration", "Expected duration of the trip in seconds."),
        _job("currency_code", "fare.total.currency_code", "ISO 4217."),
        _job("currency_digits", "fare.total.digits", DIGITS_TEXT),
        _job("fare_minor_units", "fare.total.minor_units", "The client's price."),
        _job("pay_minor_units", "pay.total.minor_units", "The courier's pay, as offered or as settled."),
        _job("charged_minor_units", "money.fare_minor_units", "The charged fare, before refunds. No tips or expenses."),
        _job("earned_minor_units", "money.pay_minor_units", "The pay, without tips, expenses and adjustments."),
        _job("tax_minor_units", "money.tax_minor_units", "Tax included in the charged fare, before refunds."),
        _job(
            "platform_minor_units", "money.platform_minor_units", "The charged fare less pay and tax; can be negative."
        ),
        _job("tip_minor_units", "money.tip_minor_units", "Tips."),
        _job("expenses_minor_units", "money.expenses_minor_units", "Expenses such as tolls, paid by the client."),
        _job("surge_percent", "surge.multiplier_percent", "Surge multiplier of the price. Empty without surge."),
        _job("surge_cell", "surge.cell", "H3 cell of the pickup. Empty without surge."),
        _job("policy_version", "policy_version", "The policy that priced the job."),
        _job("sequence", "sequence", "Number of the last event that changed the job."),
        _job("refunded_minor_units", "money.refunded_minor_units", "What the client got back in refunds."),
    ),
)
STOPS = Table(
    "stops",
    "One stop of a job: its pickup, a stop on the way, or its drop-off.",
    "place_time",
    job_pb.Job,
    (
        MARKET_ID,
        _job("job_id", "job_id", "The job."),
        Column("stop", Type.TEXT, "pickup, between or dropoff."),
        _job("courier_id", "courier_id", "The courier."),
        Column("latitude", Type.NUMBER, "Degrees (WGS 84)."),
        Column("longitude", Type.NUMBER, "Degrees (WGS 84)."),
        _job("place_time", "place_time", "When the client placed the job."),
        Column("earliest_time", Type.TIME, "The earliest time that the client asked for. Empty for drop-offs."),
        Column("promise_time", Type.TIME, "The latest arrival that was promised. Empty for pickups."),
        Column("arrive_time", Type.TIME, "When the courier arrived. Empty for drop-offs."),
        Column("done_time", Type.TIME, "When the courier left the stop or gave it up."),
        Column("number", Type.INTEGER, "1, 2, ... for stops between pickup and drop-off; 0 for these two."),
        Column("failed", Type.BOOLEAN, "Whether the courier could not serve a stop between pickup and drop-off."),
    ),
)
_MADE = "offer_made.offer"
OFFERS = Table(
    "offers",
    "One job in an offer to a courier. An offer of two jobs has two rows with the same offer_id.",
    "make_time",
    events_pb.Event,
    (
        MARKET_ID,
        _event("offer_id", f"{_MADE}.offer_id", "The offer."),
        _event("job_id", f"{_MADE}.jobs.job_id", "The job."),
        _event("courier_id", f"{_MADE}.courier_id", "The courier who got the offer."),
        _event("make_time", f"{_MADE}.make_time", "When the market made the offer."),
        _event("expire_time", f"{_MADE}.expire_time", "When the offer expires without an answer."),
        _event("pay_minor_units", f"{_MADE}.jobs.pay.total.minor_units", "The offered pay for this job."),
        _event("currency_code", f"{_MADE}.jobs.pay.total.currency_code", "ISO 4217."),
        _event("currency_digits", f"{_MADE}.jobs.pay.total.digits", DIGITS_TEXT),
        _event("trip_distance_metres", f"{_MADE}.jobs.trip_distance_metres", "Distance from pickup to drop-off."),
        _event("trip_duration_s", f"{_MADE}.jobs.trip_duration", "Duration of the trip in seconds."),
        _event("pickup_distance_metres", f"{_MADE}.pickup_distance_metres", "Distance to the offer's first pickup."),
        _event("pickup_duration_s", f"{_MADE}.pickup_duration", "Seconds to the first pickup of the offer."),
        _event("couriers_considered", f"{_MADE}.reason.couriers_considered", "Couriers online in the round."),
        _event("couriers_eligible", f"{_MADE}.reason.couriers_eligible", "Couriers who were compared."),
        _event("cost", f"{_MADE}.reason.cost", "Cost of this pair, in thousandths of a second of pickup time."),
        _event("round_sequence", f"{_MADE}.round_sequence", "The round that chose this pair (`rounds.sequence`)."),
        _event("policy_version", f"{_MADE}.policy_version", "The policy of the round."),
        Column("outcome", Type.TEXT, "accepted, declined, timed_out, withdrawn or taken. Empty for open offers."),
        Column("answer_time", Type.TIME, "When the offer was answered, expired or was withdrawn."),
    ),
)
# No table of its own: how the offers were answered.
ANSWERS = Table(
    "answers",
    "The answer to an offer.",
    "answer_time",
    events_pb.Event,
    (
        MARKET_ID,
        _event("offer_id", "offer_answered.offer_id", "The offer."),
        _event("outcome", "offer_answered.outcome", "The outcome."),
        _event("answer_time", "time", "When it was answered."),
    ),
)
_ROUND = "round_settled"
ROUNDS = Table(
    "rounds",
    "One matching round.",
    "time",
    events_pb.Event,
    (
        MARKET_ID,
        _event("sequence", "sequence", "Number of the round's event."),
        _event("time", "time", "When the result was known."),
        _event("as_of", f"{_ROUND}.as_of", "The moment for which the round was solved."),
        _event("status", f"{_ROUND}.status", "solved, or fallback if a simple rule had to solve the round."),
        _event("jobs", f"{_ROUND}.jobs", "Waiting jobs."),
        _event("couriers", f"{_ROUND}.couriers", "Available couriers."),
        _event("held", f"{_ROUND}.held", "Jobs that wait for a better courier."),
        _event("bundled", f"{_ROUND}.bundled", "Jobs that share their courier with another job of the round."),
        _event("overtaken", f"{_ROUND}.overtaken", "Chosen pairs that were no longer possible at the end."),
        _event("policy_version", f"{_ROUND}.policy_version", "The policy of the round."),
    ),
)
SURGE_TICKS = Table(
    "surge_ticks",
    "Demand, supply and surge of one H3 cell at one moment. Cells without demand, supply and surge have no row.",
    "time",
    events_pb.Event,
    (
        MARKET_ID,
        _event("sequence", "sequence", "Number of the event."),
        _event("time", "time", "When surge was computed."),
        Column("cell", Type.TEXT, "H3 cell."),
        Column("demand", Type.INTEGER, "Recent jobs in the cell."),
        Column("supply", Type.INTEGER, "Couriers in the cell."),
        Column("multiplier_percent", Type.INTEGER, "Surge multiplier; 100 is none."),
    ),
)
