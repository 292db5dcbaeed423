"""The index finds what people mean, names positions, and follows its file."""

import asyncio
import random
import string
import unicodedata

import osmium
import pytest

from dispatcher.core.errors import MarketUnavailable
from gig.client import place
from gig.v1 import pb
from office.addresses.ranking import HOUSE, Candidate, find_clear_match, rank_candidates
from services.local.roads import get_addresses_path
from services.routing.street_names import split_words
from tests.support.addresses import ALDOSA, BIXES, beside, index_of, write_villages
from tests.support.data import require_data


async def matches(index, text: str) -> list:
    found = await index.search(text, None, is_finished=True)
    return rank_candidates(text, found, [True] * len(found), None, "AD")


@pytest.mark.parametrize(
    ("texts", "north", "east"),
    [
        (["Carrer Major 5, Aldosa", "5 c/ major aldosa", "AD100 Major 5", "Carrer Mjaor nº 5, AD100 Aldosa"], 0.2, 1),
        (["Carrer Major 7", "7 CARRER MAJOR", "carrer de major, 7, AD 100"], 0.2, 2),
        (["Carrer Major 7a", "7 A Carrer Major"], 0.2, 3),
        (["Carrer Major 10", "cafe nuria", "Núria Cafè, Carrer Major 8, Aldosa"], -0.2, 4),
        (["Av. St Julia 12", "12 avingdua sant julià"], 2.2, 1),
        (["Hauptstr. 12", "hauptstrasse 12", "Hauptstrase 12"], 3.2, 1),
        (["12 W 42nd St", "12 west 42 street"], 4.2, 1),
        (["14 Mill Road"], 5.2, 2),
        (["улица ленина 12", "Улица Ленена 12", "Ulitsa Lenina 12"], 6.2, 1),
        (["Goethe Str. 5", "Göthestr.5", "Goethe-Strasse Nr. 5, D-99999 Aldosa", "Goethestr5, AD100"], 7, 1),
        (["Koenigsbruecker Strasse 4", "Konigsbruckerstr. 4, Aldosa, Andorre", "Königsbrücker Str 4 Andorra"], 8, 1),
        (["Bergweg 12", "Berg Weg 14", "Bergweg 10 - 14", "Bergweg 10-12"], 9, 1),
        (["8 rue du 8 Mai 1945", "R. du 8 mai 1945 n° 8"], 10, 1),
        (["Hospital Vell"], -4, 4),
    ],
)
async def test_each_way_to_write_an_address_has_the_same_clear_match(villages, texts, north, east) -> None:
    for text in texts:
        found = find_clear_match(await matches(villages, text))
        assert found is not None, text
        assert not found.candidate.lacks_house, text
        assert found.candidate.point == pytest.approx(beside(ALDOSA, north, east)), text


@pytest.mark.parametrize(
    "text",
    [
        "Carrer Major 5",
        "Carrer Major",
        "Carrer Major 9",
        "Carrer Major 7, Bixes",
        "Carrer Major 7, Paris",
        "Hospi",
        "Carrer Major 7, 99999",
        "Carrer Major 7, AD200",
        "Carrer Major 5, AD200 Aldosa",
        "Goethestraße 5, AD200",
        "Goethestraße 5, France",
        "Paris, Goethestraße 5",
        "Burgweg 12",
        "Bergweg 11",
        "Goethestraße 5d",
        "3 Rue du 8 Mai 1945",
    ],
)
async def test_a_text_that_fits_several_places_or_none_fully_has_only_candidates(villages, text) -> None:
    found = await matches(villages, text)
    assert found
    clear = find_clear_match(found)
    assert clear is None or clear.candidate.lacks_house
    on_a_clear_street = "Carrer Major 7, Bixes", "Carrer Major 7, AD200", "Bergweg 11", "Goethestraße 5d", "3 Rue"
    assert (clear is not None) == text.startswith(on_a_clear_street)


async def test_a_house_far_away_is_not_clear_if_a_nearer_street_has_the_same_name(villages) -> None:
    found = await villages.search("Carrer Major 7", None, is_finished=True)
    assert find_clear_match(rank_candidates("Carrer Major 7", found, [True] * len(found), ALDOSA))
    assert not find_clear_match(rank_candidates("Carrer Major 7", found, [True] * len(found), BIXES))


def test_a_postcode_that_the_map_lacks_does_not_choose_the_city_without_postcodes() -> None:
    found = [
        Candidate(kind=HOUSE, names=["Mill Rd"], house_number="5", area=area, context="", point=at)
        for area, at in (("AD100 Aldosa", ALDOSA), ("Bixes", BIXES))
    ]
    assert find_clear_match(rank_candidates("Mill Rd 5, AD100", found, [True, True], None)).candidate.point == ALDOSA
    assert not find_clear_match(rank_candidates("Mill Rd 5, AD101", found, [True, True], None))


async def test_an_index_with_other_terms_is_built_again_from_its_file(pool, postgres, tmp_path, monkeypatch) -> None:
    index = index_of(write_villages(tmp_path / "map.osm", "Muehlenbaecker"), tmp_path, pool, postgres.dsn)
    with monkeypatch.context() as earlier:
        earlier.setattr("office.addresses.index.TERMS_VERSION", 1)
        earlier.setattr("office.addresses.index.to_terms", split_words)
        await index.load()
    assert not await matches(index, "Mühlenbäcker")
    await index.load()
    assert find_clear_match(await matches(index, "Mühlenbäcker"))


async def test_the_service_area_decides_between_equal_matches(villages) -> None:
    found = await villages.search("Carrer Major 5", None, is_finished=True)
    in_bixes = [candidate.point[0] > 42.53 for candidate in found]
    best = rank_candidates("Carrer Major 5", found, in_bixes, ALDOSA)
    assert find_clear_match(best) == best[0]
    assert best[0].candidate.point == beside(BIXES, 0.2, 1)


async def test_a_search_finds_unfinished_words_and_lists_each_street_once_the_nearest_first(rider) -> None:
    for village, order in ((ALDOSA, ["AD100 Aldosa", "AD200 Bixes"]), (BIXES, ["AD200 Bixes", "AD100 Aldosa"])):
        found = await rider.search_addresses("carrer maj", near=village)
        streets = [one.area for one in found if one.name == "Carrer Major"]
        assert [area.split()[-1] for area in streets] == [area.split()[-1] for area in order]
    assert len(await rider.search_addresses("carrer maj", limit=1)) == 1


@pytest.mark.parametrize("text", ["'", "a:* & !b | (", "\\' --", "%", "ﷺ" * 200, "x" * 200, "1 " * 100, "℀ ½ 😀"])
async def test_no_text_makes_a_search_fail(rider, text) -> None:
    await rider.search_addresses(text)


async def test_a_position_is_named_by_its_house_or_else_its_street(rider) -> None:
    assert (await rider.reverse_geocode(beside(BIXES, 0, 1))).place.label == "Carrer Major 5, AD200 Bixes"
    assert (await rider.reverse_geocode(beside(ALDOSA, 3, 6))).place.label == "Hauptstraße, Aldosa"
    assert await rider.reverse_geocode((90, 180)) is None


@pytest.mark.parametrize(
    ("point", "label"),
    [
        (beside(BIXES, 0, 1), "Carrer Major, Bixes"),  # at a house
        (beside(ALDOSA, -0.2, 4), "Carrer Major, Aldosa"),  # at a café
        (beside(ALDOSA, -14, 4), "Aldosa"),  # in the fields
    ],
)
async def test_a_rounded_position_is_named_by_its_street_or_city_and_never_by_a_house(rider, point, label) -> None:
    request = pb.ReverseGeocodeRequest(position=place(*point).position, rough=True)
    address = (await rider.call(request)).address
    assert (address.place.label, address.area) == (label, label.split(", ")[-1])


async def test_a_river_names_no_position_but_can_be_searched(rider) -> None:
    for east in (5, 5.5, 6, 7):
        assert (await rider.reverse_geocode(beside(ALDOSA, 3.3, east))).name == "Hauptstraße"
    assert (await rider.search_addresses("valira"))[0].name == "Valira"


@pytest.mark.parametrize("number", ["4", "44", "44b", "44 bis", "44-46"])
async def test_a_text_with_a_house_number_finds_the_street_first_and_keeps_the_number(rider, number) -> None:
    hamlet = beside(BIXES, 20, 0)
    assert (await rider.search_addresses("mill", near=hamlet))[0].name == "Mill"
    for text, street in ((f"mill {number}", "Mill Rd"), (f"{number} w 42nd st", "West 42nd Street")):
        assert (await rider.search_addresses(text, near=hamlet))[0].place.label == f"{street} {number}, Aldosa"


@pytest.mark.parametrize("area", ["Bixes-Pui", "Pui", "Barri Antic, Bixes"])
async def test_an_address_can_name_a_neighbouring_settlement_or_district_that_its_label_omits(villages, area) -> None:
    found = find_clear_match(await matches(villages, f"Carrer Major 5, {area}"))
    assert found.candidate.to_address().place.label == "Carrer Major 5, AD200 Bixes"


async def test_markets_share_an_index_until_the_last_one_gets_another_file(pool, postgres, tmp_path) -> None:
    async def load(market_id: str, shop: str) -> None:
        (folder := tmp_path / f"{market_id}-{shop}").mkdir()
        await index_of(write_villages(folder / "map.osm", shop), folder, pool, postgres.dsn, market_id).load()

    async def copies() -> list[int]:
        return [await pool.fetchval("SELECT count(*) FROM address_name WHERE names = $1", name) for name in "XY"]

    await asyncio.gather(load("one", "X"), load("two", "X"))
    assert await copies() == [1, 0]
    await load("one", "Y")
    assert await copies() == [1, 1]
    await load("two", "Y")
    assert await copies() == [0, 1]


async def test_an_empty_extract_has_no_addresses_and_a_damaged_file_is_reported(
    pool, postgres, tmp_path, caplog
) -> None:
    (extract := tmp_path / "map.osm").write_text('<osm version="0.6"></osm>', "utf-8")
    empty, damaged = (index_of(extract, tmp_path, pool, postgres.dsn) for _ in range(2))
    await empty.load()
    assert await matches(empty, "Carrer Major") == []
    get_addresses_path(tmp_path / "map").write_bytes(b"PK")
    await damaged.load()
    assert "run gig travel roads again" in caplog.text
    with pytest.raises(MarketUnavailable, match="could not be loaded"):
        await matches(damaged, "Carrer Major")


def miswritten(name: str, draw: random.Random) -> str:
    """Return a name without accents, or with one typing error."""
    at = draw.randrange(len(name) - 1)
    letter = draw.choice(string.ascii_lowercase)
    start = name[:at]
    this = name[at]
    following = name[at + 1]
    end = name[at + 2 :]
    errors = following, letter + following, letter + this + following, following + this
    plain = unicodedata.normalize("NFKD", name).encode("ascii", "ignore").decode()
    return draw.choice([start + error + end for error in errors] + ([plain] if plain != name else []))


@pytest.mark.full
async def test_nine_in_ten_miswritten_names_of_andorra_are_among_the_first_three(pool, postgres, tmp_path) -> None:
    extract = require_data("osm/andorra.osm.pbf")
    index = index_of(extract, tmp_path, pool, postgres.dsn)
    await index.load()
    named = osmium.FileProcessor(extract, osmium.osm.NODE | osmium.osm.WAY).with_filter(osmium.filter.KeyFilter("name"))
    draw = random.Random(1)
    found = 0
    for name in draw.sample(sorted({item.tags["name"] for item in named}), 200):
        first = (await matches(index, miswritten(name, draw)))[:3]
        found += split_words(name) in [split_words(match.candidate.names[0]) for match in first]
    assert found >= 180
