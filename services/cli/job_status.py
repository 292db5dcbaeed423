"""Sentences for operators about the reservation of a job and about a change that waits for its courier."""

from __future__ import annotations

from dispatcher import money
from dispatcher.formatting import moment_text
from dispatcher.times import micros
from gig.v1 import job_pb2 as job_pb

_RESERVATIONS = {
    job_pb.RESERVATION_STATE_OFFERED: "Courier {courier} can reserve {job} until {next}.",
    job_pb.RESERVATION_STATE_AGREED: "Courier {courier} has reserved {job}, and is asked to confirm at {next}.",
    job_pb.RESERVATION_STATE_CONFIRMING: "Courier {courier} has reserved {job}, and must confirm by {next}.",
    job_pb.RESERVATION_STATE_CONFIRMED: "Courier {courier} has reserved {job}, and has confirmed it.",
}


def sentences_about(job: job_pb.Job) -> list[str]:
    """Return a sentence each about the reservation and the pending change of a job, if it has them."""
    reservation, change, found = job.reservation, job.change, []
    if text := _RESERVATIONS.get(reservation.state):
        name = f"job {job.job_id} (pickup at {moment_text(micros(job.spec.pickup_after))})"
        found.append(
            text.format(courier=reservation.courier_id, job=name, next=moment_text(micros(reservation.next_time)))
        )
    if change.state == job_pb.JOB_CHANGE_STATE_ASKED:
        totals = change.before.pay.total, change.after.pay.total
        before, after = (money.text(total.minor_units, total.currency_code) for total in totals)
        found.append(
            f"Courier {change.courier_id} can answer a change of job {job.job_id} until "
            f"{moment_text(micros(change.expire_time))}: pay {after} instead of {before}."
        )
    return found
