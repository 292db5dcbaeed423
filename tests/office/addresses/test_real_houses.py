"""Real houses, written in the usual ways, are found at once and never taken for another place.

The addresses and their positions come from the tags of the extracts, not from the index.
"""

import random
from collections import Counter, defaultdict
from pathlib import Path

import numpy as np
import osmium
import pytest

from geo.travel.models import scalar_great_circle_m
from office.addresses.parsing import split_note
from office.addresses.ranking import find_clear_match, rank_candidates
from tests.support.addresses import index_of
from tests.support.data import require_data

GERMAN = (
    "{street} {number}, {city}",
    "{postcode} {city}, {short} {number}",
    "{postcode} {city}, {street}{number}",
    "{street} {number}/3, {postcode} {city}",
    "{short} {number}/3/12, {city}",
    "Anna Berger, {street} {number}/Top 3, {postcode} {city}",
    "Huber Bau GmbH {short} {number} {postcode} {city}",
    "{street} {number} blaues Tor, {city}, 2x läuten",
)
AMERICAN = (
    "{number} {street}, {city}",
    "{number} {short}, {city}, MD {postcode}",
    "{number} {short} Apt 4B, {city}, MD {postcode}-1234, USA",
    "Jane Miller, {number} {short} #2, {city}, Maryland {postcode}",
    "Harbor Coffee Co {number} {short} {city} MD {postcode}",
    "{number} {short}, Baltimore, MD {postcode}, leave with the doorman",
)
SHORT = {"strasse": "str.", "straße": "str.", "Street": "St", "Avenue": "Ave", "North ": "N ", "South ": "S "}
KEYS = ("addr:street", "addr:housenumber", "addr:postcode", "addr:city")


def read_houses(extract: Path) -> dict[tuple[str, ...], list[np.ndarray]]:
    """Return the positions of each full address, by the values of KEYS."""
    houses = defaultdict(list)
    objects = osmium.FileProcessor(extract, osmium.osm.NODE | osmium.osm.WAY).with_locations()
    for item in objects.with_filter(osmium.filter.KeyFilter("addr:housenumber")):
        address = tuple(item.tags.get(key, "") for key in KEYS)
        points = [(node.lat, node.lon) for node in ([item] if item.is_node() else item.nodes) if node.location.valid()]
        if points and all(address) and address[1].isalnum():
            houses[address].append(np.mean(points, axis=0))
    return houses


@pytest.mark.full
@pytest.mark.parametrize(
    ("name", "country", "forms"),
    [("liechtenstein.osm.pbf", "LI", GERMAN), ("krems.osm.gz", "AT", GERMAN), ("baltimore.osm.pbf", "US", AMERICAN)],
)
async def test_nineteen_in_twenty_houses_are_right_at_once_and_none_is_wrong(
    pool, postgres, tmp_path, name, country, forms
) -> None:
    extract = require_data(f"osm/{name}")
    index = index_of(extract, tmp_path, pool, postgres.dsn, "real-houses")
    await index.load()
    houses = read_houses(extract)

    counts = Counter[str]()
    for turn, address in enumerate(random.Random(1).sample(sorted(houses), 140)):
        street, number, postcode, city = address
        short = street
        for word, abbreviation in SHORT.items():
            short = short.replace(word, abbreviation)
        form = forms[turn % len(forms)]
        text, _ = split_note(form.format(street=street, short=short, number=number, postcode=postcode, city=city))

        candidates = await index.search(text, None, is_finished=True)
        found = find_clear_match(rank_candidates(text, candidates, [True] * len(candidates), None, country))
        if found:
            metres = min(scalar_great_circle_m(*point, *found.candidate.point) for point in houses[address])
            assert metres <= 100, text
        counts["right" if found else "asked"] += 1

    assert counts["right"] >= 0.95 * counts.total(), counts
