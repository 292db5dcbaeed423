"""A short log with many kinds of events, for tests that damage it or compare its copies."""

from dispatcher.core.commands import Command
from gig.v1 import pb
from tests.support.kit import MarketHarness


def valid_day() -> MarketHarness:
    """Return a day with two couriers, six jobs in different states, ratings, a tip, a block and a review."""
    harness = MarketHarness()
    harness.online("bo")
    harness.online("cy")

    for number in range(3):
        harness.wait(60)
        holder = f"done-{number}"
        harness.place(holder, f"client-{number}")
        harness.round()
        courier = harness.job(holder).courier_id
        harness.answer(harness.job(holder).offer_id, courier)
        for step in ("ARRIVED", "PICKED_UP"):
            harness.wait(30)
            harness.progress(step, holder, courier)
        harness.wait(400)
        harness.progress("COMPLETED", holder, courier)
        rating = pb.RateJobRequest(job_id=holder, rater=1, rater_id=f"client-{number}", stars=4)
        if number:
            harness.rate_openly(rating)
        else:
            harness.do(Command(rating))  # stays hidden

    harness.do(
        Command(
            pb.SetBlockRequest(client_id="client-1", courier_id="bo", blocked=True, operator_id="olu", reason="asked")
        )
    )
    harness.do(Command(pb.OpenReviewRequest(operator_id="olu", subject_id="bo", statement="a complaint")))

    harness.place("held", "ann")
    harness.round()
    courier = harness.job("held").courier_id
    harness.answer(harness.job("held").offer_id, courier)

    harness.place("offered", "eve")
    harness.round()
    harness.place("waits", "fay")
    harness.place("cancelled", "gus")
    harness.do(Command(pb.CancelJobRequest(job_id="cancelled", client_id="gus")))
    return harness
