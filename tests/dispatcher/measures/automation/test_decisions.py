"""Every decision about a person is counted, with its decider and whether it has a reason."""

from collections import Counter

import pytest

from dispatcher.core.commands import Command
from dispatcher.measures import Reading
from dispatcher.measures.catalogue.automation.decisions import Decisions, automation_rate, decisions
from dispatcher.measures.report import compute_reading
from gig.v1 import pb
from tests.dispatcher.measures.recomputed import Day
from tests.support.kit import MarketHarness
from tests.support.market import changes
from tests.support.market.scheduling import HOUR, MINUTE, confirm, reserved, scheduling, until_pickup
from tests.support.measures.days import generate_day


def compute_coverage(reading: Reading) -> float:
    return reading[Decisions].explained.total() / reading[Decisions].counts.total()


def expected(day: Day) -> Counter[str]:
    counts: Counter[str] = Counter()
    quoted = {body.job.job_id for _, body in day.bodies("job_quoted")}
    counts["price/rule"] = len(quoted | day.jobs.keys())
    counts["price/rule"] += sum(
        bool(body.decision_id) for _, body in day.bodies("job_cancelled") + day.bodies("job_failed")
    )
    counts["offer/solver"] = len(day.bodies("offer_made"))
    priced = [body.job for _, body in day.bodies("job_quoted") + day.bodies("job_placed")]
    counts["surge/rule"] = len({job.job_id for job in priced if job.surge_decision_id})

    for _, body in day.bodies("job_rated"):
        counts["exclusion/rule" if body.rating.cause else "score/rule"] += 1
    for _, body in day.bodies("rating_revised"):
        counts["exclusion/human" if body.rating.cause else "score/human"] += 1
    for _, body in day.bodies("standing_changed"):
        counts["standing/human" if body.change.decided_by else "standing/rule"] += 1
    for _, body in day.bodies("review_decided"):
        upheld = body.review.outcome == pb.REVIEW_OUTCOME_UPHELD
        if body.review.kind == pb.REVIEW_KIND_CONTEST:
            counts["contest/human"] += 1
        elif body.review.kind == pb.REVIEW_KIND_RATING and upheld:
            counts["exclusion/human"] += 1

    return +counts


def test_decisions_by_kind_and_decider(day: Day, reading: Reading) -> None:
    counts = expected(day)
    assert decisions(reading) == counts
    for kind in {name.split("/")[0] for name in counts}:
        total = sum(count for name, count in counts.items() if name.startswith(kind))
        assert automation_rate(reading)[kind] == pytest.approx(1 - counts[f"{kind}/human"] / total)


def test_surge_is_a_decision_only_when_it_raises_a_price() -> None:
    diary = generate_day(0)
    reading = compute_reading(diary.log)
    surged = sum(job.surge_fare > 0 for job in diary.jobs.values())
    assert 0 < surged < len(diary.jobs)
    assert decisions(reading)["surge/rule"] == reading[Decisions].explained["surge"] == surged


def test_every_decision_of_a_busy_market_has_a_reason(reading: Reading) -> None:
    assert compute_coverage(reading) == 1.0


def test_a_rating_without_its_decision_lowers_the_coverage() -> None:
    harness = MarketHarness()
    harness.online()
    harness.serve()
    harness.do(Command(pb.RateJobRequest(job_id="job", rater=1, rater_id="ann", stars=5)))
    harness.wait(7 * 86_400)
    assert compute_coverage(compute_reading(harness.log)) == 1.0
    harness.log[-1].job_rated.rating.ClearField("decision_id")
    assert compute_coverage(compute_reading(harness.log)) == pytest.approx(2 / 3)


def test_the_price_and_the_outcome_of_a_change_are_decisions() -> None:
    harness = changes.riding()
    change = changes.quote(harness, to=changes.dropoff((40.77, -73.96)))
    changes.accept(harness, change)
    changes.answer(harness, change)
    reading = compute_reading(harness.log)
    assert (decisions(reading)["change/rule"], compute_coverage(reading)) == (2, 1.0)


@pytest.mark.parametrize("confirms", [True, False])
def test_a_reservation_its_outcome_and_a_cancellation_are_decisions(confirms: bool) -> None:
    harness = MarketHarness(scheduling())
    harness.online()
    reserved(harness)
    until_pickup(harness, HOUR)
    if confirms:
        confirm(harness)
    until_pickup(harness, 10 * MINUTE)
    harness.do(Command(pb.CancelJobRequest(job_id="job", client_id="ann")))
    reading = compute_reading(harness.log)
    assert decisions(reading) == {"offer/solver": 1, "offer/rule": 1, "price/rule": 2}
    assert compute_coverage(reading) == 1.0
