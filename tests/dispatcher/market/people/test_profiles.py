"""Profiles survive snapshots and retention, leave with an erasure, and never reach researchers."""

import pytest

from dispatcher.core.commands import Command
from dispatcher.core.errors import NotAllowed
from dispatcher.core.messages import copy_message
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.log.privacy.old_positions import remove_coordinates, rewrite_places
from dispatcher.log.privacy.pseudonyms import Pseudonyms
from dispatcher.market import Market, queries
from dispatcher.market.state.feature import TouchedRecords
from gig.v1 import pb
from tests.support.kit import HERE, MarketHarness, place_at


def with_profiles() -> MarketHarness:
    harness = MarketHarness()
    for person in ("ann", "bo"):
        change = pb.SetProfileRequest(
            person_id=person, display_name=f"Name of {person}", phone="0199001234", place=place_at(HERE)
        )
        change.employment_status = pb.EMPLOYMENT_STATUS_MEMBER
        change.hourly_wage = 1450
        change.vehicle.plate = "K 4711"
        change.vehicle.colour = "white"
        change.vehicle.make_and_model = "Toyota Corolla"
        harness.do(Command(change, caller_id="olu"))
        harness.do(Command(pb.SetProfileRequest(person_id=person, shares_phone=True), caller_id=person, role="courier"))
    return harness


def test_a_renamed_snapshot_equals_the_erased_log_and_keeps_other_profiles() -> None:
    harness = with_profiles()
    erased = Erased("ann", "erased-0123456789abcdef", frozenset())
    market = Market.restore(harness.market.snapshot())
    market.rename_person(erased, TouchedRecords())
    assert (
        market.snapshot()
        == Market.replay(redact_record(copy_message(event), erased) for event in harness.log).snapshot()
    )
    assert list(queries.profiles(market).values()) == [queries.profile(harness.market, "bo")]


def test_an_erasure_leaves_only_the_employment_status_and_the_wage_under_the_pseudonym() -> None:
    event = redact_record(copy_message(with_profiles().log[-1]), Erased("bo", "erased-0123456789abcdef", frozenset()))
    left = pb.Profile(
        person_id="erased-0123456789abcdef", employment_status=pb.EMPLOYMENT_STATUS_MEMBER, hourly_wage=1450
    )
    left.past_wages.add(until_time=event.time)
    assert event.profile_set.profile == left


def test_a_status_alone_is_a_profile_and_stays_until_a_change_names_it() -> None:
    harness = MarketHarness()
    for change, status in (
        ({"employment_status": pb.EMPLOYMENT_STATUS_EMPLOYEE}, pb.EMPLOYMENT_STATUS_EMPLOYEE),
        ({"phone": ""}, pb.EMPLOYMENT_STATUS_EMPLOYEE),
        ({"employment_status": pb.EMPLOYMENT_STATUS_UNSPECIFIED}, pb.EMPLOYMENT_STATUS_UNSPECIFIED),
    ):
        harness.do(Command(pb.SetProfileRequest(person_id="bo", **change), caller_id="olu"))
        assert queries.profile(harness.market, "bo").employment_status == status


def test_retention_keeps_a_usual_pickup_and_a_log_for_research_has_no_name_phone_or_place() -> None:
    event = copy_message(with_profiles().log[-1])
    rewrite_places(event, remove_coordinates)
    assert event.profile_set.profile.place == place_at(HERE)
    shown = Pseudonyms(b"k" * 16).rewrite(event).profile_set.profile
    assert (shown.display_name, shown.phone, shown.HasField("place")) == ("(removed)", "(removed)", False)
    assert {text for _, text in shown.vehicle.ListFields()} == {"(removed)"}


def test_only_a_courier_shares_their_phone_and_an_operator_who_changes_the_number_ends_that() -> None:
    harness = with_profiles()
    with pytest.raises(NotAllowed, match="shares_phone"):
        harness.do(Command(pb.SetProfileRequest(person_id="cy", shares_phone=True), caller_id="olu"))
    for phone, is_shared in (("0199001234", True), ("0199005678", False)):
        harness.do(Command(pb.SetProfileRequest(person_id="bo", phone=phone), caller_id="olu"))
        assert queries.profile(harness.market, "bo").shares_phone == is_shared


def test_only_operators_set_and_clear_a_wage() -> None:
    harness = MarketHarness()
    expected = pb.Profile(person_id="bo")
    for change, wage in (({"hourly_wage": 1450}, 1450), ({"hourly_wage": 0}, 0), ({"clear_hourly_wage": True}, None)):
        request = pb.SetProfileRequest(person_id="bo", **change)
        with pytest.raises(NotAllowed, match="hourly_wage"):
            harness.do(Command(request, caller_id="bo", role="courier"))
        harness.do(Command(request, caller_id="olu"))
        old_wage = expected.hourly_wage if expected.HasField("hourly_wage") else None
        past_wages = [*expected.past_wages, {"hourly_wage": old_wage, "until_time": harness.log[-1].time}]
        expected = pb.Profile(person_id="bo", hourly_wage=wage, past_wages=past_wages)
        assert queries.profile(harness.market, "bo") == expected
