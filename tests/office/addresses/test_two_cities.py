"""A road runs through two cities, each with its own house numbers. An address stays in the city that it names."""

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from gig.client import InvalidRequest, ride
from office.addresses.ranking import find_clear_match
from tests.office.addresses.test_index import matches
from tests.office.addresses.test_recipients import imported
from tests.sizes import costly
from tests.support.addresses import ALDOSA, beside, index_of

# Each city has a postcode and 600 m of the road, from this many steps north of Aldosa.
CITIES = {"Altdorf": ("1010", 0), "Neudorf": ("2020", 6)}
NUMBERS = st.sets(st.integers(1, 59), min_size=1, max_size=12)


def locate(city: str, number: int) -> tuple[float, float]:
    """Return where a house is: the numbers are 10 m apart, and the odd ones are on the east side."""
    return beside(ALDOSA, CITIES[city][1] + number / 10, 0.2 if number % 2 else -0.2)


def write_road(path: Path, numbers: dict[str, set[int]], source: str) -> Path:
    """Write the extract. ``source``: what names the city of a house, its "city", its "postcode" or a "border"."""
    nodes = []
    ways = []
    relations = []

    def add(objects: list[str], kind: str, content: str, tags: dict[str, object], position: str = "") -> int:
        content += "".join(f'<tag k="{key}" v="{value}"/>' for key, value in tags.items())
        objects.append(f'<{kind} id="{len(objects) + 1}" {position}>{content}</{kind}>')
        return len(objects)

    def node(point: tuple[float, float], tags: dict[str, object]) -> int:
        return add(nodes, "node", "", tags, f'lat="{point[0]}" lon="{point[1]}"')

    def way(members: list[int], tags: dict[str, object]) -> int:
        return add(ways, "way", "".join(f'<nd ref="{member}"/>' for member in members), tags)

    way([node(beside(ALDOSA, north, 0), {}) for north in (0, 12)], {"highway": "primary", "name": "Landstraße"})
    for city, (postcode, south) in CITIES.items():
        node(beside(ALDOSA, south + 3, 1), {"place": "village", "name": city})
        area = {"addr:postcode": postcode, "addr:city": city}
        node(beside(ALDOSA, south + 3, 9), {"addr:street": "Feldweg", "addr:housenumber": 1} | area)

        tags = {"city": area, "postcode": {"addr:postcode": postcode}, "border": {}}[source]
        for number in numbers[city]:
            node(locate(city, number), {"addr:street": "Landstraße", "addr:housenumber": number} | tags)

        if source == "border":
            corners = [node(beside(ALDOSA, south + up, east), {}) for up, east in ((0, -1), (0, 10), (6, 10), (6, -1))]
            member = f'<member type="way" ref="{way([*corners, corners[0]], {})}" role="outer"/>'
            add(relations, "relation", member, {"admin_level": 8, "name": f"Gemeinde {city}"})

    path.write_text("\n".join(['<osm version="0.6">', *nodes, *ways, *relations, "</osm>"]), "utf-8")
    return path


@costly()
@given(
    numbers=st.fixed_dictionaries(dict.fromkeys(CITIES, NUMBERS)),
    source=st.sampled_from(["city", "postcode", "border"]),
)
async def test_a_house_is_at_its_place_or_by_its_neighbours_and_never_in_the_other_city(
    pool, postgres, tmp_path_factory, numbers, source
) -> None:
    folder = tmp_path_factory.mktemp("road")
    index = index_of(write_road(folder / "map.osm", numbers, source), folder, pool, postgres.dsn, "two-cities")
    await index.load()

    for city, known in numbers.items():
        assert not find_clear_match(await matches(index, f"Landstraße 200, {city}"))
        for number in set.union(*numbers.values()):
            found = find_clear_match(await matches(index, f"Landstraße {number}, {city}"))
            if found is None:
                assert all(abs(number - other) > 10 for other in known)
                continue

            assert (found.candidate.area.split()[-1], found.candidate.lacks_house) == (city, number not in known)
            own_side = [other for other in known if other % 2 == number % 2]
            is_between = any(below <= number <= above <= below + 40 for below in own_side for above in own_side)
            assert found.candidate.point == pytest.approx(locate(city, number), abs=1e-6 if is_between else 0.002)


async def test_an_order_a_search_and_a_file_agree_on_a_house_that_the_map_lacks(rider, market) -> None:
    text = "Carrer Major 6, Aldosa"
    ordered = (await rider.place(ride(ALDOSA, text))).stops[-1].place
    for place in (ordered, (await rider.search_addresses(text))[0].place, (await imported(market, text)).spec.dropoff):
        assert place.approximate
        assert beside(ALDOSA, 0, 1)[1] < place.position.longitude < beside(ALDOSA, 0, 3)[1]  # between 5 and 7
        assert place.position == ordered.position

    far = "Carrer Major 600, Aldosa"
    assert (await imported(market, far)).error.reason == "ADDRESS_UNCLEAR"
    with pytest.raises(InvalidRequest, match="no clear match"):
        await rider.place(ride(ALDOSA, far))
