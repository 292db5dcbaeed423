"""A client's own tariff sets the fares of their new jobs, and nobody's pay."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import InvalidField
from dispatcher.explain.decisions import explain
from dispatcher.ledger.ledger_check import check_ledger
from dispatcher.market import Market, queries
from gig.v1 import pb
from tests.support.kit import MarketHarness, north, place_at, spec

FLAT = pb.Tariff(kind=pb.JOB_KIND_RIDE, base=450, waiting_per_minute=10)


def set_tariff(harness: MarketHarness, *fares: pb.Tariff, clear: bool = True) -> None:
    request = pb.SetClientTariffRequest(
        operator_id="olu", reason="contract", client_id="ann", fares=fares, clear_fares=clear
    )
    harness.do(Command(request))


def test_it_sets_only_the_fare_of_this_client_and_kind_and_the_decision_says_so() -> None:
    harness = MarketHarness()
    set_tariff(harness, FLAT)
    set_tariff(harness, FLAT)
    other = harness.place("other", "cy")
    own = harness.place()
    sentence = explain(harness.log[-1], own.price_decision_id, "ann", queries.policy(harness.market)).sentence
    assert sentence.endswith("Your custom rates apply (version 1).")
    assert (own.fare.total.minor_units, own.pay) == (450, other.pay)
    assert other.fare.total.minor_units > 450
    parcels = [harness.place(name, name, kind=pb.JOB_KIND_DELIVERY) for name in ("ann", "cy")]
    assert (parcels[0].fare, parcels[0].tariff_version) == (parcels[1].fare, 0)


def test_a_quoted_job_keeps_its_tariff_for_waiting_after_a_reset_and_a_restart() -> None:
    harness = MarketHarness()
    set_tariff(harness, FLAT)
    harness.do(Command(pb.QuoteJobRequest(client_id="ann", spec=spec()), item_id="job"))
    set_tariff(harness)
    harness.market = Market.restore(harness.market.snapshot())
    harness.do(Command(pb.PlaceJobRequest(quote_id="job", client_id="ann")))
    harness.online()
    harness.round()
    harness.answer(harness.job().offer_id)
    harness.progress("ARRIVED")
    harness.wait(300)
    harness.progress("PICKED_UP")
    harness.progress("COMPLETED")
    assert harness.job().money.fare_minor_units == 450 + 5 * 10
    assert check_ledger(harness.log)[1] == []
    assert harness.place("next").fare == harness.place("other", "cy").fare


def test_a_change_is_priced_by_the_tariff_of_its_job() -> None:
    harness = MarketHarness()
    set_tariff(harness, FLAT)
    harness.place()
    set_tariff(harness)
    farther = pb.Dropoff(place=place_at(north(9000)))
    harness.do(Command(pb.QuoteChangeRequest(client_id="ann", job_id="job", dropoff=farther)))
    change = harness.job().change
    assert (change.after.fare.total.minor_units, change.tariff_version) == (450, 1)
    assert change.after.pay.total.minor_units > change.before.pay.total.minor_units


def test_two_tariffs_for_one_kind_are_refused() -> None:
    with pytest.raises(InvalidField, match=r"fares\[1\].kind"):
        set_tariff(MarketHarness(), FLAT, FLAT)
