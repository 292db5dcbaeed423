"""Analytics table definitions. To stay backwards compatible, never rename anything and only append new columns."""

from functools import partial

from gig.v1 import pb
from services.analysis.tables.columns import MARKET_ID, Column, Table, Type, field_column

# --- Demand and matching

_job = partial(field_column, pb.Job)
_event = partial(field_column, pb.Event)
DIGITS_TEXT = "Digits after the decimal point of the currency: 2 for USD, 0 for JPY."

JOBS = Table(
    "jobs",
    "One ride or delivery, as it is now, including quotes that nobody accepted.",
    "place_time",
    pb.Job,
    (
        MARKET_ID,
        _job("job_id", "job_id", "The job."),
        _job("kind", "kind", "ride or delivery."),
        _job("state", "state", "The present state, such as queued or completed."),
        _job("client_id", "client_id", "The client."),
        _job("courier_id", "courier_id", "The courier who accepted the job or has an open offer for it."),
        _job("vendor_id", "vendor_id", "The shop or restaurant that hands over the goods."),
        Column("pickup_latitude", Type.NUMBER, "Degrees (WGS 84)."),
        Column("pickup_longitude", Type.NUMBER, "Degrees (WGS 84)."),
        Column("dropoff_latitude", Type.NUMBER, "Degrees (WGS 84)."),
        Column("dropoff_longitude", Type.NUMBER, "Degrees (WGS 84)."),
        _job("quote_expire_time", "quote_expire_time", "End of the quote. Empty for jobs without a quote."),
        _job("place_time", "place_time", "When the client placed the job. Empty for quotes."),
        Column("pickup_after", Type.TIME, "The earliest pickup that the client asked for."),
        _job("promise_time", "promise_time", "The latest arrival that was promised."),
        _job("queue_time", "queue_time", "When the job last began to wait for a courier."),
        _job("assign_time", "assign_time", "When the last courier accepted the job."),
        Column("arrive_time", Type.TIME, "When the courier arrived at the pickup."),
        Column("pickup_time", Type.TIME, "When the courier left the pickup with the person or the goods."),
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
        _job(
            "trip_source", "trip_source", "On roads, what measured the trip: router, table, straight_line or off_map."
        ),
        _job("outcome", "outcome", "After the pickup: delivered, returned, failed, or taken_back if it was reversed."),
    ),
)

STOPS = Table(
    "stops",
    "One stop of a job, unless a change has removed it.",
    "place_time",
    pb.Job,
    (
        MARKET_ID,
        _job("job_id", "job_id", "The job."),
        Column("stop", Type.TEXT, "pickup, between, dropoff, second_attempt, return or handover."),
        _job("courier_id", "courier_id", "The courier."),
        Column("latitude", Type.NUMBER, "Degrees (WGS 84)."),
        Column("longitude", Type.NUMBER, "Degrees (WGS 84)."),
        _job("place_time", "place_time", "When the client placed the job."),
        Column("earliest_time", Type.TIME, "The earliest time that the client asked for."),
        Column("promise_time", Type.TIME, "The latest arrival that was promised. Empty for pickups."),
        Column("arrive_time", Type.TIME, "When the courier arrived."),
        Column("done_time", Type.TIME, "When the courier left the stop or gave it up."),
        Column("number", Type.INTEGER, "0 for pickup and drop-off. For other stops, how many come before them."),
        Column("failed", Type.BOOLEAN, "Whether the courier could not serve the stop."),
    ),
)

_OFFER = "offer_made.offer"
OFFERS = Table(
    "offers",
    "One job in an offer to a courier. An offer of two jobs has two rows with the same offer_id.",
    "make_time",
    pb.Event,
    (
        MARKET_ID,
        _event("offer_id", f"{_OFFER}.offer_id", "The offer."),
        _event("job_id", f"{_OFFER}.jobs.job_id", "The job."),
        _event("courier_id", f"{_OFFER}.courier_id", "The courier who got the offer."),
        _event("make_time", f"{_OFFER}.make_time", "When the market made the offer."),
        _event("expire_time", f"{_OFFER}.expire_time", "When the offer expires without an answer."),
        _event("pay_minor_units", f"{_OFFER}.jobs.pay.total.minor_units", "The offered pay for this job."),
        _event("currency_code", f"{_OFFER}.jobs.pay.total.currency_code", "ISO 4217."),
        _event("currency_digits", f"{_OFFER}.jobs.pay.total.digits", DIGITS_TEXT),
        _event("trip_distance_metres", f"{_OFFER}.jobs.trip_distance_metres", "Distance from pickup to drop-off."),
        _event("trip_duration_s", f"{_OFFER}.jobs.trip_duration", "Duration of the trip in seconds."),
        _event("pickup_distance_metres", f"{_OFFER}.pickup_distance_metres", "Distance to the offer's first pickup."),
        _event("pickup_duration_s", f"{_OFFER}.pickup_duration", "Seconds to the first pickup of the offer."),
        _event("couriers_considered", f"{_OFFER}.reason.couriers_considered", "Couriers online in the round."),
        _event("couriers_eligible", f"{_OFFER}.reason.couriers_eligible", "Couriers who were compared."),
        _event("cost", f"{_OFFER}.reason.cost", "Cost of this pair, in thousandths of a second of pickup time."),
        _event("round_sequence", f"{_OFFER}.round_sequence", "The round that chose this pair (`rounds.sequence`)."),
        _event("policy_version", f"{_OFFER}.policy_version", "The policy of the round."),
        Column("outcome", Type.TEXT, "accepted, declined, timed_out, withdrawn or taken. Empty for open offers."),
        Column("answer_time", Type.TIME, "When the offer was answered, expired or was withdrawn."),
    ),
)

# Answers to offers. These are merged into OFFERS rather than written as a separate table.
ANSWERS = Table(
    "answers",
    "The answer to an offer.",
    "answer_time",
    pb.Event,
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
    pb.Event,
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
    "Demand, supply and surge of one H3 cell and kind of job at one moment. There is no row without any of them.",
    "time",
    pb.Event,
    (
        MARKET_ID,
        _event("sequence", "sequence", "Number of the event."),
        _event("time", "time", "When surge was computed."),
        Column("cell", Type.TEXT, "H3 cell."),
        Column("demand", Type.INTEGER, "Recent jobs in the cell."),
        Column("supply", Type.INTEGER, "Couriers in the cell."),
        Column("multiplier_percent", Type.INTEGER, "Surge multiplier; 100 is none."),
        Column("kind", Type.TEXT, "ride or delivery. Empty in older logs, which count both together."),
    ),
)


# --- Money

_SEQUENCE = _event("sequence", "sequence", "Number of the event that moved the money.")
_TIME = Column("time", Type.TIME, "When the event happened, also if a courier reported it later.")
_AMOUNT = (
    Column("currency_code", Type.TEXT, "ISO 4217."),
    Column("currency_digits", Type.INTEGER, DIGITS_TEXT),
    Column("job_id", Type.TEXT, "The job, if the amount belongs to one."),
    Column("review_id", Type.TEXT, "The review, if the amount belongs to one."),
)

PAY_LINES = Table(
    "pay_lines",
    "One amount that a courier or a reviewer got. The lines of a person sum to their pay.",
    "time",
    pb.Event,
    (
        MARKET_ID,
        _SEQUENCE,
        _TIME,
        Column("worker_id", Type.TEXT, "The courier or reviewer.", person=True),
        Column("line", Type.TEXT, "base, distance, time, waiting, surge, tip, top_up and others."),
        Column("minor_units", Type.INTEGER, "The amount in the smallest unit of the currency."),
        *_AMOUNT,
        Column("rule", Type.TEXT, "The calculation."),
    ),
)

LEDGER_ENTRIES = Table(
    "ledger_entries",
    "One side of a money movement. The entries of one event sum to zero.",
    "time",
    pb.Event,
    (
        MARKET_ID,
        _SEQUENCE,
        Column("entry", Type.INTEGER, "Number of the entry in the event: 1, 2, ..."),
        _TIME,
        Column("event", Type.TEXT, "Kind of the event, such as job_completed."),
        Column("account", Type.TEXT, "client, courier, reviewer, platform, tax, courier_cash or client_cash."),
        Column("holder_id", Type.TEXT, "The person who holds the account.", person=True),
        Column("line", Type.TEXT, "What the amount is for: base, tip, tax, settlement and others."),
        Column("minor_units", Type.INTEGER, "What the account gets, in the smallest unit; negative if it pays."),
        *_AMOUNT,
    ),
)


# --- Working time, ratings and decisions

_rating = partial(field_column, pb.Rating)
_review = partial(field_column, pb.Review)
# Shift phases, numbered from 1. Phase 0 means offline.
PHASES_OF_SHIFT = ("waiting_for_jobs", "en_route_to_pickup", "waiting_at_pickup", "on_job")
_COURIER = Column("courier_id", Type.TEXT, "The courier.", person=True)

SHIFTS = Table(
    "shifts",
    "The time of a courier from going online to going offline.",
    "start_time",
    pb.Courier,
    (
        MARKET_ID,
        _COURIER,
        Column("shift", Type.INTEGER, "Number of the event that began the shift."),
        Column("start_time", Type.TIME, "When the courier went online."),
        Column("end_time", Type.TIME, "When the courier went offline. Empty during the shift."),
        *(
            Column(f"{phase}_s", Type.NUMBER, f"Seconds in the phase {phase}. A phase counts once it has ended.")
            for phase in PHASES_OF_SHIFT
        ),
    ),
)

PHASES = Table(
    "phases",
    "A period of a shift in which the courier did one thing, as corrected by accepted late reports. Waiting "
    "leaves out contact gaps and the server's downtime, unless the courier earns a wage.",
    "start_time",
    pb.Courier,
    (
        MARKET_ID,
        _COURIER,
        Column("shift", Type.INTEGER, "The shift (`shifts.shift`)."),
        Column("sequence", Type.INTEGER, "Number of the event that began the phase. Its parts share that number."),
        Column("phase", Type.TEXT, f"{', '.join(PHASES_OF_SHIFT[:-1])} or {PHASES_OF_SHIFT[-1]}."),
        Column("start_time", Type.TIME, "Start of the phase."),
        Column("end_time", Type.TIME, "End of the phase. Empty for the current phase."),
    ),
)

RATINGS = Table(
    "ratings",
    "One rating, as it counts now.",
    "rate_time",
    pb.Rating,
    (
        MARKET_ID,
        _rating("job_id", "job_id", "The rated job."),
        _rating("rater", "rater", "The side that rated: client or courier."),
        _rating("rater_id", "rater_id", "Who rated."),
        _rating("rated_id", "rated_id", "Who was rated."),
        _rating("rate_time", "rate_time", "When the rating was given."),
        _rating("stars", "stars", "1 to 5."),
        _rating("counted_stars", "counted_stars", "The stars that count, corrected for the rater's leniency."),
        _rating("excluded_because", "cause", "Why the rating does not count. Empty if it counts."),
        _rating("score_before", "score_before", "Score of the rated person before the rating."),
        _rating("score_after", "score_after", "Score of the rated person after the rating."),
        _rating("policy_version", "policy_version", "The policy that weighted the rating."),
    ),
)

DECISIONS = Table(
    "decisions",
    "One decision about one person. A decision about several people has a row for each of them.",
    "time",
    pb.Event,
    (
        MARKET_ID,
        _event("sequence", "sequence", "Number of the event that explains the decision."),
        _event("time", "time", "When it was made."),
        Column("person_id", Type.TEXT, "The person whom it concerns.", person=True),
        Column("decision_id", Type.TEXT, "The decision."),
        Column(
            "kind", Type.TEXT, "offer, price, surge, score, standing, exclusion, contest, flag, intervention or change."
        ),
        Column("job_id", Type.TEXT, "The job, if it is about one."),
    ),
)

REVIEWS = Table(
    "reviews",
    "One question to human reviewers, with the outcome.",
    "open_time",
    pb.Review,
    (
        MARKET_ID,
        _review("review_id", "review_id", "The review."),
        _review("kind", "kind", "standing, contest, rating or progress."),
        _review("subject_id", "subject_id", "The person under review."),
        _review("decision_id", "decision_id", "The decision under review."),
        _review("decision_kind", "decision_kind", "Its kind."),
        _review("job_id", "job_id", "The job, if it is about one."),
        _review("open_time", "open_time", "When the review began."),
        _review("answer_by_time", "answer_by_time", "When the answer is due."),
        _review("decide_time", "decide_time", "When it was decided. Empty while it is open."),
        _review("outcome", "outcome", "upheld or overturned."),
        _review("opinions_needed", "opinions_needed", "Number of reviewers who had to decide."),
        _review("policy_version", "policy_version", "The policy that applied."),
    ),
)

_ACTED = "operator_acted"
INTERVENTIONS = Table(
    "interventions",
    "One intervention of an operator, such as a cancellation, a refund or a pause of a zone.",
    "time",
    pb.Event,
    (
        MARKET_ID,
        _event("sequence", "sequence", "Number of the event."),
        _event("time", "time", "When the operator acted."),
        _event("kind", f"{_ACTED}.intervention.kind", "What the operator did, such as cancel_job."),
        _event("operator_id", f"{_ACTED}.operator_id", "The operator."),
        _event("job_id", f"{_ACTED}.intervention.job_ids", "The job, or the first of several."),
        _event("client_id", f"{_ACTED}.intervention.client_id", "The client whom it concerns."),
        _event("courier_id", f"{_ACTED}.intervention.courier_id", "The courier whom it concerns."),
        _event("decision_id", f"{_ACTED}.decision_id", "The decision in the lists of these people."),
    ),
)


# --- All tables

CATALOGUE = (
    JOBS,
    STOPS,
    OFFERS,
    ROUNDS,
    SURGE_TICKS,
    PAY_LINES,
    LEDGER_ENTRIES,
    SHIFTS,
    PHASES,
    RATINGS,
    DECISIONS,
    REVIEWS,
    INTERVENTIONS,
)
