"""A text fits a house only if it names that house."""

from __future__ import annotations

import pytest

from services.addresses.ranking import HOUSE, Candidate, find_clear_match, match_candidate, rank_candidates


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
