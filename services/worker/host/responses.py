"""Post-process responses, adding data that is not in the event log and redacting what the recipient must not see.

Both happen in a single pass, which also converts reasons to English sentences and skips fields that can never need
changes. Beforehand, ``record_accesses`` logs any privileged access to personal data.

What a courier can see always depends on the current market state, even for a retried request or a resent message.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cache
from typing import Any

from google.protobuf.descriptor import Descriptor
from google.protobuf.message import Message

from dispatcher.core.commands import Command
from dispatcher.core.messages import get_descriptor, walk_fields
from dispatcher.core.money import get_currency_digits
from dispatcher.core.roles import Role
from dispatcher.explain import privacy
from dispatcher.languages.reasons import write_sentence
from dispatcher.log.privacy.erasure import is_known
from dispatcher.market import Market, queries
from dispatcher.market.job_model.cash import list_cash_due
from gig.v1 import pb
from services.calls.call import EVERYBODY, Call
from services.worker.host.market_runtime import MarketRuntime


def get_parties(job: pb.Job) -> dict[Role, str]:
    """Return the IDs of the parties to a job, by role."""
    return {Role.CLIENT: job.client_id, Role.COURIER: job.courier_id, Role.VENDOR: job.vendor_id}


# --- Additions and redactions


@dataclass(slots=True)
class Recipient:
    """The person a response is sent to. If ``market`` is None, stop codes and client names are not added to jobs."""

    role: Role
    person_id: str = ""
    market: Market | None = None


# Mutates a message before its nested messages are visited.
Action = Callable[[Any, Recipient], None]


def finish(response: Any, recipient: Recipient) -> None:
    """Modify a response in place, adding derived data and redacting anything the recipient must not see."""
    _walk(response, response.DESCRIPTOR, recipient)


def _walk(message: Any, descriptor: Descriptor, recipient: Recipient) -> None:
    has_reason, action, fields = _plan_walk(descriptor, recipient.role)
    if has_reason:
        write_sentence(message)
    if action is not None:
        action(message, recipient)

    for name, is_repeated, inner in fields:
        if is_repeated:
            for element in getattr(message, name):
                _walk(element, inner, recipient)
        elif message.HasField(name):
            _walk(getattr(message, name), inner, recipient)


@cache
def _plan_walk(
    descriptor: Descriptor, role: Role
) -> tuple[bool, Action | None, tuple[tuple[str, bool, Descriptor], ...]]:
    """Return whether a message type has a reason, the action to run on it, and the fields to recurse into.

    Each field is a tuple of (name, is_repeated, descriptor).
    """
    by_class = _FOR_ANY_ROLE | _BY_ROLE.get(role, {})
    actions = {get_descriptor(message_class): action for message_class, action in by_class.items()}

    fields = []
    for field in descriptor.fields:
        inner = field.message_type
        if inner is None or field.name == "why":
            continue
        if inner in actions or any(
            below.message_type in actions or below.name == "why" for below in walk_fields(inner)
        ):
            fields.append((field.name, field.is_repeated, inner))

    has_reason = "why" in descriptor.fields_by_name
    return has_reason, actions.get(descriptor), tuple(fields)


def _add_digits(amount: pb.Money, _recipient: Recipient) -> None:
    """Add the currency's number of decimal places, since the log stores only the currency code."""
    amount.digits = get_currency_digits(amount.currency_code)


def _add_codes(job: pb.Job, recipient: Recipient) -> None:
    """Add the confirmation code to give the courier at each stop. Codes are not stored in the log."""
    if recipient.market is not None:
        for stop in job.stops:
            stop.code = queries.stop_code(recipient.market, job, stop)


def _finish_job(job: pb.Job, recipient: Recipient) -> None:
    _add_codes(job, recipient)
    job.cash.extend(list_cash_due(job))
    if recipient.market is not None:
        queries.finish_bill(recipient.market, job)


def _add_client(job: pb.Job, recipient: Recipient) -> None:
    """Add the client's name and phone number, which are stored in their profile rather than on the job."""
    if recipient.market is None:
        return

    profile = queries.profiles(recipient.market).get(job.client_id)
    if profile is not None:
        job.client_name = profile.display_name
        job.client_phone = profile.phone


def _finish_job_for_operator(job: pb.Job, recipient: Recipient) -> None:
    _finish_job(job, recipient)
    _add_client(job, recipient)


def _finish_job_for_courier(job: pb.Job, recipient: Recipient) -> None:
    _add_client(job, recipient)
    job.ClearField("cash")  # WatchOffers processes each message twice: when queueing it and when sending it
    job.cash.extend(list_cash_due(job))

    privacy.redact_job_for_courier(job, recipient.person_id, is_held=_holds_job(recipient, job.job_id))
    if not job.HasField("assign_time"):  # once assigned, the job itself records how it is paid
        _hide_pay_if_hourly(job, recipient)


def _finish_change_for_courier(change: pb.JobChange, recipient: Recipient) -> None:
    privacy.redact_change_for_courier(change, is_held=_holds_job(recipient, change.job_id))
    _hide_pay_if_hourly(change, recipient)


def _hide_pay_if_hourly(message: pb.Job | pb.JobChange, courier: Recipient) -> None:
    if courier.market is not None and queries.is_paid_by_hour(courier.market, courier.person_id):
        privacy.hide_pay(message)


def _finish_offer_for_courier(offer: pb.Offer, recipient: Recipient) -> None:
    if recipient.market is None or not queries.is_open_offer(recipient.market, offer.offer_id):
        privacy.redact_closed_offer(offer)


def _holds_job(courier: Recipient, job_id: str) -> bool:
    if courier.market is None:
        return False
    return privacy.holds_job(courier.person_id, queries.jobs(courier.market).get(job_id))


def _finish_job_for_client(job: pb.Job, recipient: Recipient) -> None:
    _finish_job(job, recipient)
    privacy.redact_job_for_client(job)


def _finish_job_for_vendor(job: pb.Job, recipient: Recipient) -> None:
    _add_codes(job, recipient)
    job.CopyFrom(privacy.copy_job_for_vendor(job))


def _mark_offered_pin(pin: pb.SeriesPin, recipient: Recipient) -> None:
    if recipient.market is not None:
        pin.needs_answer = not (pin.agreed or queries.is_paid_by_hour(recipient.market, pin.courier_id))


_FOR_ANY_ROLE: dict[type[Any], Action] = {pb.Money: _add_digits, pb.Job: _finish_job}
# An event count, or the gap between two sequence numbers, could reveal whether the market has made an offer.
_WITHOUT_COUNTS: dict[type[Any], Action] = {
    pb.JobSurge: lambda surge, _: surge.ClearField("sequence"),
    pb.Decision: lambda decision, _: decision.ClearField("sequence"),
    pb.StatementLine: lambda line, _: line.ClearField("sequence"),
    pb.Period: lambda period, _: period.ClearField("last_sequence"),
}
# These actions replace those in _FOR_ANY_ROLE, which is why couriers never see the confirmation codes.
_BY_ROLE: Mapping[Role, dict[type[Any], Action]] = {
    Role.CLIENT: {
        pb.Job: _finish_job_for_client,
        pb.JobSeries: lambda series, _: series.ClearField("pin"),
        pb.JobChange: lambda change, _: privacy.redact_change_for_client(change),
        **_WITHOUT_COUNTS,
    },
    Role.OPERATOR: {pb.Job: _finish_job_for_operator, pb.SeriesPin: _mark_offered_pin},
    Role.VENDOR: {pb.Job: _finish_job_for_vendor, **_WITHOUT_COUNTS},
    Role.COURIER: {
        pb.Job: _finish_job_for_courier,
        pb.JobChange: _finish_change_for_courier,
        pb.Offer: _finish_offer_for_courier,
        pb.Rating: lambda rating, _: privacy.redact_rating_for_courier(rating),
    },
}


# --- Privileged access


async def record_accesses(runtime: MarketRuntime, call: Call[Any], response: Message | None = None) -> None:
    """Log whose personal data the next response exposes, and wait until that audit record is durable."""
    people = call.take_accesses(response)
    if people and people != [EVERYBODY]:
        people = await _replace_erased(runtime, people)
    if not people:
        return

    access = pb.DataAccessed(
        reader_id=call.caller.person_id,
        role=call.caller.role,
        method=call.method,
        subject_ids=tuple(person_id for person_id in people if person_id != EVERYBODY),
    )
    await runtime.submit(Command(access), lambda _market: None)


async def _replace_erased(runtime: MarketRuntime, people: list[str]) -> list[str]:
    """Replace erased people's IDs with their pseudonyms (or drop them if unknown), unless they have since returned."""
    pseudonyms = await runtime.find_erased(people)

    for person_id in pseudonyms.keys() - runtime.being_erased:
        if await is_known(await runtime.wait_for_projections(), runtime.market_id, person_id):
            del pseudonyms[person_id]

    names = [pseudonyms.get(person_id, person_id) for person_id in people]
    return [name for name in dict.fromkeys(names) if name]
