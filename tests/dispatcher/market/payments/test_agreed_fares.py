"""The desk agrees a price with the client, and the courier's pay follows in proportion."""

import pytest

from dispatcher import policy
from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.roles import Role
from dispatcher.market import Market
from gig.v1 import pb
from services.audit.event_log import LogObserver
from tests.dispatcher.market.repricing.test_replay import read_side, reprice, sum_posted
from tests.support.kit import north, spec
from tests.support.market.changes import dropoff, quote
from tests.support.phones import PhoneBench


def build_policy(per_km: int = 200) -> pb.Policy:
    """Return a policy under which 5 km cost $10 and pay $7.50."""
    chosen = policy.load("plain")
    chosen.ClearField("cancellations")
    chosen.travel.straight_line.circuity = 1.0
    chosen.payments.taximeter = True
    del chosen.fares[:], chosen.pays[:]
    for kind in (pb.JOB_KIND_RIDE, pb.JOB_KIND_DELIVERY):
        chosen.fares.add(kind=kind, per_km=per_km)
        chosen.pays.add(kind=kind, per_km=150)
    return chosen


def start(fare: int, per_km: int = 200, role: Role = Role.OPERATOR, **order: object) -> PhoneBench:
    bench = PhoneBench(build_policy(per_km))
    bench.online()
    request = pb.QuoteJobRequest(client_id="ann", spec=spec(dropoff=north(5000), **order), agreed_fare_minor_units=fare)
    bench.do(Command(request, item_id="job", role=role, caller_id="olu"))
    bench.do(Command(pb.PlaceJobRequest(client_id="ann", quote_id="job"), caller_id="ann"))
    bench.round()
    bench.answer(bench.job().offer_id)
    bench.progress("PICKED_UP")
    return bench


def finish(bench: PhoneBench) -> PhoneBench:
    bench.drive(north(5000), 600)
    bench.progress("COMPLETED")
    return bench


@pytest.mark.parametrize("kind", [pb.JOB_KIND_RIDE, pb.JOB_KIND_DELIVERY])
@pytest.mark.parametrize(("fare", "pay"), [(400, 300), (1000, 750), (3000, 2250)])
def test_an_agreed_fare_is_charged_without_a_hold(kind: int, fare: int, pay: int) -> None:
    bench = finish(start(fare, kind=kind))
    assert (bench.balances(), bench.held(), bench.job().entered_by) == ((pay, fare), 0, "olu")
    bench.check_replays()


def test_neither_a_client_nor_a_taximeter_sets_an_agreed_fare() -> None:
    with pytest.raises(InvalidField, match="only be set by an operator"):
        start(400, role=Role.CLIENT)
    with pytest.raises(WrongState, match="agreed price"):
        start(400).do(Command(pb.RepriceRideRequest(courier_id="bo", job_id="job", meter_minor_units=900)))


def test_a_client_cannot_change_the_route_that_a_price_was_agreed_for() -> None:
    with pytest.raises(WrongState, match="ask the dispatch desk"):
        quote(start(3000), to=dropoff(north(20_000)))


@pytest.mark.parametrize(("metres", "fare"), [(1000, 200), (4000, 400), (7000, 800)])
def test_a_discount_carries_over_to_another_destination(metres: int, fare: int) -> None:
    bench = start(400)
    bench.drive(north(metres), 600)
    bench.do(Command(pb.RepriceRideRequest(courier_id="bo", job_id="job", ends_here=True), live=bench.phone()))
    assert bench.job().fare.total.minor_units == fare


@pytest.mark.parametrize("fare", [1000, 3000])
@pytest.mark.parametrize("per_km", [200, 300])
def test_a_policy_preview_keeps_the_agreed_fare(fare: int, per_km: int) -> None:
    preview = reprice(finish(start(fare)).log, build_policy(per_km))
    assert preview.repriced_jobs == 1
    assert read_side(preview, "after") == sum_posted(finish(start(fare, per_km)).log)


def test_the_audit_does_not_mistake_an_agreed_fare_for_personalised_pay() -> None:
    observer = LogObserver(Market.new())
    for event in start(3000).log:
        observer.add(event)
    assert observer.finish().offers["excluded"].to_list() == ["agreed price"]
