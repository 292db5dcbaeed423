"""Explain to clients and couriers the decisions about a client's change of a job."""

from __future__ import annotations

from dispatcher.decisions.sentences import NEW_FARE, NEW_PAY, joined, price
from dispatcher.formatting import duration_text, exact_km_text
from dispatcher.languages import ENGLISH, N_, Language
from dispatcher.times import micros, span
from dispatcher.wording.quantities import amount, moment, quantity
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb


def quoted(change: job_pb.JobChange, language: Language = ENGLISH) -> str:
    """Explain to the client what a change costs, and what prevents it."""
    obstacles = "; ".join(change.obstacles)
    return joined(
        price(NEW_FARE, change.after.fare, change.policy_version, language),
        _earlier(change.before.fare.total, language) + pickup(change, language),
        language.gettext("The change is not possible: {obstacles}.", obstacles=obstacles) if obstacles else "",
    )


def asked(change: job_pb.JobChange, language: Language = ENGLISH) -> str:
    """Explain to the courier how a change affects work and pay."""
    before, after = _trip(change.before, language), _trip(change.after, language)
    trip = language.gettext("The trip was {before}, and would be {after}.", before=before, after=after)
    return joined(
        language.gettext("The client asks for a change of job {job}.", job=change.job_id),
        price(NEW_PAY, change.after.pay, change.policy_version, language),
        _earlier(change.before.pay.total, language),
        trip + pickup(change, language),
        language.gettext("You decide: declining has no consequences."),
    )


def _earlier(total: types_pb.Money, language: Language) -> str:
    return language.gettext("It was {amount}.", amount=amount(total.minor_units, total.currency_code, language))


def pickup(change: job_pb.JobChange, language: Language = ENGLISH) -> str:
    """Return a sentence each about a new place and a new time of the pickup. Each begins with a space."""
    text = ""
    if change.pickup_moved_metres:
        distance = quantity(exact_km_text(change.pickup_moved_metres), language)
        text += " " + language.gettext("The pickup moves by {distance}.", distance=distance)
    if change.after.pickup_after != change.before.pickup_after:
        time = moment(micros(change.after.pickup_after), language)
        text += " " + language.gettext("The new pickup time is {time}.", time=time)
    return text


def _trip(terms: job_pb.JobTerms, language: Language) -> str:
    distance = quantity(exact_km_text(terms.trip_distance_metres), language)
    duration = duration_text(span(terms.trip_duration))
    return language.gettext("{distance} in {duration}", distance=distance, duration=duration)


def outcome(change: job_pb.JobChange, language: Language = ENGLISH) -> str:
    """Explain to the client what became of a change that the courier was asked about."""
    if change.state == job_pb.JOB_CHANGE_STATE_MADE:
        return language.gettext("The courier agreed to your change of job {job}.", job=change.job_id)
    if change.state == job_pb.JOB_CHANGE_STATE_DECLINED:
        message = N_("The courier declined your change of job {job}. The job stays as it was.")
    else:
        message = N_("The market ended your change of job {job}. The job stays as it was.")
    reason = language.gettext("Reason: {reason}", reason=change.reason) if change.reason else ""
    return joined(language.gettext(message, job=change.job_id), reason)
