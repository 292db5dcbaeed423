"""Render the event log's reason codes as sentences, translated with ``dispatcher.explain.wording.CATALOGUE``."""

from collections.abc import Callable
from string import Formatter
from typing import Any

from google.protobuf.message import Message

from dispatcher.core.exhaustive import get_enum_numbers, require_exhaustive
from dispatcher.core.formatting import format_duration, format_exact_duration
from dispatcher.core.messages import copy_message, find_fields_towards
from dispatcher.core.reasons import TEXT_FIELDS, Value, Why, get_why
from dispatcher.languages import quantities
from dispatcher.languages.language import ENGLISH, N_, Language
from gig.v1 import pb

# A reason's values fill its sentence's placeholders by position. Logs store those values, so never reorder them.
SENTENCES = require_exhaustive(
    {
        # Tariffs and surge.
        pb.REASON_CODE_BASE: N_("base"),
        pb.REASON_CODE_DISTANCE: N_("{distance} × {rate}/km"),
        pb.REASON_CODE_TIME: N_("{duration} × {rate}/min"),
        pb.REASON_CODE_ONE_STOP: N_("1 stop × {rate}"),
        pb.REASON_CODE_STOPS: N_("{count} stops × {rate}"),
        pb.REASON_CODE_DISTANCE_BAND: N_("trip of {distance} or more"),
        pb.REASON_CODE_ZONES: N_("from {from_zone} to {to_zone}"),
        pb.REASON_CODE_ANYWHERE: N_("anywhere"),
        pb.REASON_CODE_PARCELS: N_("extra parcels: {count} × {rate} ({included} included)"),
        pb.REASON_CODE_WEIGHT: N_("{count} kg extra × {rate}/kg ({included} kg included)"),
        pb.REASON_CODE_URGENT: N_("urgent: due within {duration}"),
        pb.REASON_CODE_PERSONS: N_("extra passengers: {count} × {rate} ({included} included)"),
        pb.REASON_CODE_PERCENTAGE: N_("{share} of the amounts above"),
        pb.REASON_CODE_EXTRA: "{name}",
        pb.REASON_CODE_EXTRA_WITH_RULE: "{name} ({rule})",
        pb.REASON_CODE_DISCOUNT: N_("{share} discount"),
        pb.REASON_CODE_SHARE_WITHOUT_TAX: N_("{share} of {amount} ({rule}), without tax"),
        pb.REASON_CODE_FLAT: N_("flat price {rule}"),
        pb.REASON_CODE_NAMED_TARIFF: N_("{rule}, tariff “{name}”"),
        pb.REASON_CODE_MINIMUM: N_("minimum {amount}"),
        pb.REASON_CODE_WAITING: N_("{duration} of waiting × {rate}/min"),
        pb.REASON_CODE_WAITING_AFTER_FREE_TIME: N_("{duration} of waiting after the first {free} × {rate}/min"),
        pb.REASON_CODE_LONGER_DETOUR: N_(
            "longer trip to the new pickup: {distance} × {per_km}/km + {duration} × {per_minute}/min"
        ),
        pb.REASON_CODE_SHORTER_DETOUR: N_(
            "shorter trip to the new pickup: {distance} × {per_km}/km + {duration} × {per_minute}/min"
        ),
        pb.REASON_CODE_CARRIED_OVER: N_("from the previous price"),
        pb.REASON_CODE_CALLED_OFF: N_("the delivery was cancelled after pickup"),
        pb.REASON_CODE_METER: N_("the meter showed {amount} (estimate: {estimate})"),
        pb.REASON_CODE_CORRECTED_FARE: N_("an operator set the fare to {amount} (estimate: {estimate})"),
        pb.REASON_CODE_RECORDED: N_("as recorded in the trace"),
        pb.REASON_CODE_PAID_IN_CAR: N_("paid in the car for a ride that ended early"),
        pb.REASON_CODE_ADDITIVE_SURGE: N_("{share} of {amount}"),
        pb.REASON_CODE_MULTIPLICATIVE_SURGE: N_("{share} of the {amount} fare"),
        pb.REASON_CODE_SHARE_OF_SURGE: N_("{share} of the {amount} surge charge"),
        pb.REASON_CODE_DEMAND: N_("demand"),
        pb.REASON_CODE_ZONE_OVERRIDE: N_("set by an operator for this zone"),
        pb.REASON_CODE_EMERGENCY_CAP: N_("emergency cap: {name}"),
        # Other pay.
        pb.REASON_CODE_ADJUSTMENT: N_("adjustment by an operator"),
        pb.REASON_CODE_CORRECTION: N_("correction by an operator"),
        pb.REASON_CODE_WAGES: N_("{duration} × {rate}/h"),
        pb.REASON_CODE_CORRECTED_WAGES: N_("{duration} × {rate}/h, minus {amount} already credited"),
        pb.REASON_CODE_LONG_SHIFT: N_("the shift has lasted {duration}"),
        pb.REASON_CODE_BREAK: N_("the courier started a break"),
        pb.REASON_CODE_HELD: N_("held for review"),
        pb.REASON_CODE_RELEASED: N_("released after review"),
        pb.REASON_CODE_REVIEW_COMPENSATION: N_("compensation awarded in review {name}"),
        pb.REASON_CODE_REVERSED_ON_APPEAL: N_("paid back after an appeal, in review {name}"),
        pb.REASON_CODE_REVIEW_PAY: N_("review {name}"),
        pb.REASON_CODE_TIP: N_("tip from the client"),
        pb.REASON_CODE_PLATFORM_COMPENSATION: N_("compensation from the platform"),
        pb.REASON_CODE_SENT_IN_VAIN: N_("compensation for being sent to stops that another courier served"),
        pb.REASON_CODE_REPLACED_TOP_UP: N_("replaced by your pay for the finished job"),
        pb.REASON_CODE_SETTLED_FLOOR: N_("keeps your corrected pay at the guaranteed minimum"),
        pb.REASON_CODE_SHARE_OF_FEE: N_("{share} of the client's {amount} cancellation fee"),
        pb.REASON_CODE_EXPENSE: "{word}",
        pb.REASON_CODE_EXPENSE_REFUNDED: N_("{word}, reimbursed by the client"),
        pb.REASON_CODE_FLOOR_ONLINE: N_("hourly guarantee: {rule} online"),
        pb.REASON_CODE_FLOOR_ENGAGED: N_("guaranteed pay for time on jobs: {rule}"),
        pb.REASON_CODE_FLOOR_TRIP: N_("trip guarantee: {rule}"),
        pb.REASON_CODE_FOR_HOURS: "{rate}/h × {duration}",
        pb.REASON_CODE_FOR_MILES: N_("{rate}/mile × {miles} miles (estimated)"),
        pb.REASON_CODE_FOR_KM: N_("{rate}/km × {distance} (estimated)"),
        pb.REASON_CODE_FOR_MINUTES: "{rate}/min × {duration}",
        pb.REASON_CODE_TIMES_SHARE: "{share} × {rule}",
        pb.REASON_CODE_SUM: "{rule} + {other}",
        pb.REASON_CODE_BY_UTILISATION: N_("({rule}) / {share} utilisation"),
        pb.REASON_CODE_HOURLY_FLOOR: N_("hourly guarantee: {rate}/h × {duration} online"),
        pb.REASON_CODE_ENGAGED_FLOOR: N_(
            "guaranteed pay for time on jobs: {share} × {per_hour}/h × {duration} + {per_mile}/mile × {miles} miles"
        ),
        pb.REASON_CODE_JOB_FLOOR: N_(
            "trip guarantee: ({per_mile}/mile × {miles} miles + {per_minute}/min × {duration}) / {share} utilisation"
        ),
        # Partial and capped price lines.
        pb.REASON_CODE_LATE_WORK: N_("{amount} for work reported late, minus {paid} already paid"),
        pb.REASON_CODE_SHARE_OF_LINE: N_("{share} of {amount} ({rule})"),
        pb.REASON_CODE_PART_OF_LINE: N_("{part} of {whole} × {amount} ({rule})"),
        pb.REASON_CODE_PART_OF_STOPS: N_("{part} of {whole} stops × {amount} ({rule})"),
        pb.REASON_CODE_LESS_EARNED: N_("{rule} − {amount} earned"),
        pb.REASON_CODE_AT_LEAST: N_("{rule}, at least {amount}"),
        pb.REASON_CODE_AT_MOST: N_("{rule}, at most {amount}"),
        pb.REASON_CODE_DOWN_TO_MINIMUM: N_("{rule}, but not below the {amount} minimum"),
        pb.REASON_CODE_LEAST_AFTER_PICKUP: N_("at least {amount} after pickup"),
        # Who is at fault, and who decided.
        pb.REASON_CODE_NOT_ACCEPTED_YET: N_("no courier had accepted the job yet"),
        pb.REASON_CODE_WITHIN_GRACE: N_("the client cancelled within {duration} of the job being accepted"),
        pb.REASON_CODE_FREE_CANCELLATIONS_USED: N_(
            "the client had no free cancellations left (limit: {count} in {duration})"
        ),
        pb.REASON_CODE_RESERVED_PICKUP_NEAR: N_("a courier had reserved the job and it was close to pickup time"),
        pb.REASON_CODE_AT_PICKUP: N_("the courier was already at the pickup"),
        pb.REASON_CODE_EN_ROUTE: N_("the courier had been on the way for {duration}"),
        pb.REASON_CODE_NO_SHOW: N_("the courier waited {duration} at the pickup, but the client didn't show up"),
        pb.REASON_CODE_COURIER_LATE: N_("the courier was {duration} later than the client had been told"),
        pb.REASON_CODE_COURIER_RUNNING_LATE: N_("the courier was running {duration} late"),
        pb.REASON_CODE_COURIER_NOT_SEEN: N_("the courier's location hadn't updated for {duration}"),
        pb.REASON_CODE_ARRIVAL_UNCONFIRMED: N_("GPS didn't show the driver waiting at the pickup"),
        pb.REASON_CODE_CONTACT_LOST: N_(
            "the courier made the pickup, but their phone has been unreachable since {name} ({duration})"
        ),
        pb.REASON_CODE_SILENT: N_("the courier's phone was unreachable"),
        pb.REASON_CODE_WENT_OFFLINE: N_("the courier went offline after accepting the job"),
        pb.REASON_CODE_RESTRICTED: N_("the courier's account was restricted or closed after they accepted the job"),
        pb.REASON_CODE_GAVE_UP: N_("the courier gave up the job after accepting it"),
        pb.REASON_CODE_NOT_COMPLETED: N_("the courier could not complete the job"),
        pb.REASON_CODE_NO_ROOM: N_("the courier's vehicle no longer has room for the job"),
        pb.REASON_CODE_NOBODY_THERE: N_("nobody was at the door"),
        pb.REASON_CODE_OPERATOR_DECIDED: N_("this was an operator's decision"),
        pb.REASON_CODE_POSTPONED: N_("the pickup was postponed"),
        pb.REASON_CODE_AGREED_WITH_OPERATOR: N_("the courier arranged this with an operator"),
        # Constraint violations. Every code after the first ends with the name of the violated constraint.
        pb.REASON_CODE_VIOLATION: "{job}: {rule}",
        pb.REASON_CODE_BREAKS_VEHICLE: N_("the job needs a different type of vehicle"),
        pb.REASON_CODE_BREAKS_ZONE: N_("the courier's vehicle isn't allowed in a zone on the route"),
        pb.REASON_CODE_BREAKS_CAPACITY_PERSONS: N_("not enough seats ({amount} short)"),
        pb.REASON_CODE_BREAKS_CAPACITY_PARCELS: N_("not enough room for parcels ({amount} too many)"),
        pb.REASON_CODE_BREAKS_CAPACITY_WEIGHT_G: N_("the load is {amount} g too heavy"),
        pb.REASON_CODE_BREAKS_CAPACITY_WHEELCHAIRS: N_("not enough wheelchair spaces ({amount} short)"),
        pb.REASON_CODE_BREAKS_SKILLS: N_("the courier is missing {amount} of the required skills"),
        pb.REASON_CODE_BREAKS_REACH: N_("the pickup is {duration} too far away"),
        pb.REASON_CODE_BREAKS_EXCLUDED: N_(
            "the courier is blocked from this client's jobs, or recently declined this job"
        ),
        pb.REASON_CODE_BREAKS_SHIFT_END: N_("the pickup is {duration} after the end of the shift"),
        pb.REASON_CODE_BREAKS_RESERVED: N_("the courier would be {duration} late for a reserved job"),
        pb.REASON_CODE_BREAKS_LATEST: N_("{duration} after the latest allowed time"),
        pb.REASON_CODE_BREAKS_PROMISE: N_("{duration} after the promised time"),
        pb.REASON_CODE_BREAKS_RIDE: N_("the ride takes {duration} longer than allowed"),
        pb.REASON_CODE_BREAKS_PICKUP_BEFORE_DROPOFF: N_("{duration} before the job's previous stop"),
        pb.REASON_CODE_BREAKS_MISSING_STOP: N_("the plan leaves out a required stop"),
        # Ratings and standing.
        pb.REASON_CODE_SAFETY_TAG: N_("tagged '{name}', so it only counts once a reviewer has checked it"),
        pb.REASON_CODE_TAG: N_("tagged '{name}', which was outside the rated person's control"),
        pb.REASON_CODE_RETALIATION: N_(
            "possible retaliation (a {stars}-star rating in response to a {others}-star rating)"
        ),
        pb.REASON_CODE_OUTAGE: N_("the service was down for {duration} during the job"),
        pb.REASON_CODE_LATE_PREPARATION: N_("the courier waited {duration} at the pickup for the goods"),
        pb.REASON_CODE_LATE_ASSIGNMENT: N_("it took {duration} to find a courier"),
        pb.REASON_CODE_JOB_UNFINISHED: N_("the job was not completed"),
        pb.REASON_CODE_NO_RULE_APPLIES: N_("the account no longer breaks any rules"),
    },
    get_enum_numbers(pb.ReasonCode),
    "sentences of reasons",
)

# Shown in place of a code or value that was introduced in a newer version.
UNKNOWN = "?"

# Each sentence's placeholder names, in order.
_PLACEHOLDERS = {
    code: [name for _text, name, _format, _conversion in Formatter().parse(message) if name]
    for code, message in SENTENCES.items()
}

# Value formatters, keyed by the name of the oneof field that is set.
_FORMATS: dict[str, Callable[[Value, Language], str]] = require_exhaustive(
    {
        "minor_units": lambda value, language: quantities.format_amount(
            value.minor_units, value.currency_code, language
        ),
        "thousandths": lambda value, language: quantities.format_rate(value.thousandths, value.currency_code, language),
        "seconds": lambda value, _: format_exact_duration(value.seconds),
        "duration_us": lambda value, _: format_duration(value.duration_us),
        "metres": lambda value, language: quantities.format_exact_km(value.metres, language),
        "miles": lambda value, language: quantities.format_number(
            round(value.miles, 3), language, quantities.ALL_DIGITS
        ),
        "basis_points": lambda value, language: quantities.format_percent(value.basis_points / 100, language),
        "count": lambda value, language: quantities.format_number(value.count, language, "d"),
        "name": lambda value, _: value.name,
        "word": lambda value, language: language.gettext(value.word),
        "job_id": lambda value, _: value.job_id,
        "reason": lambda value, language: format_reason(value.reason, language),
    },
    (field.name for field in Value.DESCRIPTOR.oneofs_by_name["value"].fields),
    "formats of the values of reasons",
)


def format_reason(why: Why, language: Language = ENGLISH) -> str:
    """Render a reason as text. Strings are returned unchanged; codes and values from newer versions become "?"."""
    if isinstance(why, str):
        return why

    names = _PLACEHOLDERS.get(why.code, [])
    texts = dict.fromkeys(names, UNKNOWN)
    for name, value in zip(names, why.values, strict=False):
        kind = value.WhichOneof("value")
        if name == "duration" and kind == "count":
            # For constraint violations and excluded ratings, logs store the seconds in the ``count`` field.
            texts[name] = format_exact_duration(value.count)
        elif kind:
            texts[name] = _FORMATS[kind](value, language)

    return language.gettext(SENTENCES.get(why.code, UNKNOWN), **texts)


def format_record_reason(record: Any, language: Language = ENGLISH) -> str:
    """Render a record's reason as text."""
    return format_reason(get_why(record), language)


def write_sentence(record: Any, language: Language = ENGLISH) -> None:
    """Replace a record's structured reason with its rendered sentence."""
    text_field = TEXT_FIELDS[record.DESCRIPTOR.name]
    if not isinstance(record.why, pb.Reason):  # a repeated field of reasons
        getattr(record, text_field).extend(format_reason(why, language) for why in record.why)
    elif record.why.code:
        setattr(record, text_field, format_reason(record.why, language))

    record.ClearField("why")


def write_sentences(record: Any, language: Language = ENGLISH) -> None:
    """Recursively replace every structured reason in a message with its rendered sentence."""
    for name, is_repeated in find_fields_towards(record.DESCRIPTOR, "gig.v1.Reason"):
        if name == "why":
            write_sentence(record, language)
        elif is_repeated:
            for part in getattr(record, name):
                write_sentences(part, language)
        elif record.HasField(name):
            write_sentences(getattr(record, name), language)


def copy_with_sentences[Record: Message](record: Record) -> Record:
    """Return a copy of a message with its structured reasons rendered as English sentences."""
    copy = copy_message(record)
    write_sentences(copy)
    return copy
