"""A text fits a house only if it names that house."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from office.addresses.parsing import split_note
from office.addresses.ranking import (
    HOUSE,
    STREET,
    Candidate,
    find_clear_match,
    match_candidate,
    rank_candidates,
)


@pytest.mark.parametrize(
    ("street", "own", "other"),
    [
        ("West 42nd Street", "12 W 42nd St, York", "42 W 12th St, York"),
        ("Rue du 8 Mai", "Rue du 8 Mai 12, York", "8 rue du 12 Mai"),
        ("Avenue D", "12 Ave D", "12 Avenue L"),
        ("Court Road", "12 Court Rd, York", "12 York Road"),
        ("Mill Road", "12-14 Mill Road", "12-140 Mill Road"),
        ("Mill Road", "Ann Lee, Mill Road 12, York", "Old Mill Road 12, York"),
        ("Mill Road", "12 Mill Road, York, ring twice", "12 Mill Road East, York"),
        ("Mill Road", "Leeds Bakery, 12 Mill Road, York", "York Bakery, 12 Mill Road, Leeds"),
        ("Mill Road", "12 Mill Road, York, PA", "12 Mill Road, New York"),
        ("Mill Road", "Mill Road 12 blue house, York", "York Mill Road 12, Leeds"),
        ("Mill Road", "Dock 3, Mill Road 12, York", "Dock 12, Mill Road 3, York"),
        ("Mill Road", "Mill Road 12/3, York", "Mill Road 3/12, York"),
    ],
)
def test_another_address_with_similar_terms_does_not_fit(street, own, other) -> None:
    house = Candidate(kind=HOUSE, names=[street], house_number="12", area="York", context="", point=(0.0, 0.0))
    assert (match_candidate(own, house).fits, match_candidate(other, house).fits) == (True, False)


@pytest.mark.parametrize(
    ("written", "house", "note"), [("46/3", "46/3", ""), ("46/3/12", "46/3", "46/3/12"), ("46/4", "46", "46/4")]
)
def test_a_number_after_a_slash_is_a_door_unless_the_map_has_it_as_a_house(written, house, note) -> None:
    houses = [
        Candidate(kind=HOUSE, names=["Ring"], house_number=number, area="Krems", context="", point=(north, 0.0))
        for north, number in enumerate(["3", "46", "46/3"])
    ]
    found = find_clear_match(rank_candidates(f"Ring {written}, Krems", houses, [True] * 3, None))
    assert (found.candidate.house_number, found.note) == (house, note)


POSTCODES = st.integers(1000, 99_999).map(str) | st.just("01067")
NUMBERS = st.builds("{}{}".format, st.integers(1, 999), st.sampled_from(["", "a", "b"]))


def find_house(text: str, street: str, numbers: list[str], area: str) -> tuple[int, str, str]:
    """Return the kind, house number and note of the clear match among a street and its houses."""
    candidates = [
        Candidate(
            kind=HOUSE if number else STREET, names=[street], house_number=number, area=area, context="", point=(0, 0)
        )
        for number in ["", *numbers]
    ]
    address, note = split_note(text)
    found = find_clear_match(rank_candidates(address, candidates, [True] * len(candidates), None))
    assert found is not None
    return found.candidate.kind, found.candidate.house_number, note + found.note


@given(
    prefix=st.sampled_from(["", "FL-", "fl-", "D-", "FL ", "FL", "CH "]),
    postcode=POSTCODES,
    city=st.sampled_from([" Triesen, ", " Triesen ", ", Triesen, ", ", ", " "]),
    street=st.sampled_from(["Im Sand", "Landstraße", "Alter Weg", "Obere Au", "Rue du Pré"]),
    space=st.sampled_from(["", " "]),
    number=NUMBERS | st.just(""),
    is_on_map=st.booleans(),
    map_has_postcode=st.booleans(),
)
def test_a_leading_postcode_is_never_the_house_number(
    prefix, postcode, city, street, space, number, is_on_map, map_has_postcode
) -> None:
    is_house = is_on_map and bool(number)
    # Without a city or the map's postcode, the text could be an American address.
    area = f"{postcode} Triesen" if map_has_postcode or "Triesen" not in city else "Triesen"
    text = f"{prefix}{postcode}{city}{street}{space}{number}"
    assert find_house(text, street, [number] if is_house else [], area) == (HOUSE if is_house else STREET, number, "")


@given(
    number=st.integers(1000, 20_000).map(str),
    form=st.sampled_from(["{} Main Street", "{}, Main St", "{} Main St, York", "{} Main St York PA 21201"]),
    is_on_map=st.booleans(),
)
def test_a_long_number_before_the_street_is_the_house_number(number, form, is_on_map) -> None:
    found = find_house(form.format(number), "Main Street", [number] if is_on_map else [], "21201 York")
    assert found == (HOUSE if is_on_map else STREET, number, "")


@given(
    number=st.integers(1000, 9999).map(str),
    form=st.sampled_from(["Main Street {}", "Main St {} York", "Main Street {}, 21201 York"]),
    is_on_map=st.booleans(),
)
def test_a_number_after_the_street_that_is_too_short_for_a_postcode_is_the_house(number, form, is_on_map) -> None:
    found = find_house(form.format(number), "Main Street", [number] if is_on_map else [], "21201 York")
    assert found == (HOUSE if is_on_map else STREET, number, "")


@pytest.mark.parametrize(("written", "area"), [("9490", "9495 Triesen"), ("9490", "Triesen"), ("2134", "02134 Boston")])
def test_a_number_after_the_street_that_could_be_a_postcode_is_not_the_house(written, area) -> None:
    street = Candidate(kind=STREET, names=["Mill Road"], house_number="", area=area, context="", point=(0, 0))
    assert match_candidate(f"Mill Road {written}", street).candidate.house_number == ""


@given(
    prefix=st.sampled_from(["FL", "FL ", "FL-", "fl", "fl ", "Fl "]),
    form=st.sampled_from(["{house}, {code} Triesen", "{house} {code} Triesen", "{code} Triesen, {house}"]),
    space=st.sampled_from(["", " "]),
    number=NUMBERS,
)
def test_fl_before_a_postcode_is_the_country_anywhere_in_the_text(prefix, form, space, number) -> None:
    text = form.format(house=f"Im Sand{space}{number}", code=f"{prefix}9495")
    assert find_house(text, "Im Sand", [number], "9495 Triesen") == (HOUSE, number, "")


@pytest.mark.parametrize("city", ["New York 10001", "New York NY 10001-1234", "10001 New York"])
@pytest.mark.parametrize("is_on_map", [False, True])
def test_a_house_number_can_equal_the_postcode(city, is_on_map) -> None:
    found = find_house(f"10001 Main Street, {city}", "Main Street", ["10001"] * is_on_map, "10001 New York")
    assert found == (HOUSE if is_on_map else STREET, "10001", "")
