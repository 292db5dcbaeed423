"""Cities give repeatable requests inside their zones, in order of time."""

from itertools import islice
from pathlib import Path

import numpy as np
import pytest

from geo.zones.geojson import zones_from_geojson
from load_tests.cities.city import GeneratedCity
from load_tests.cities.manhattan import Manhattan
from load_tests.traces.cargo import read_instance
from load_tests.traces.errors import TraceError
from load_tests.traces.manhattan_data import find_data_folder
from tests.sizes import full_only


def city(kind: str, seed: int):
    rng = np.random.default_rng(seed)
    if kind == "generated":
        return GeneratedCity(rng), rng
    folder = find_data_folder()
    if folder is None:
        pytest.skip("the data of Manhattan are missing: run .venv/bin/pip install --no-deps -r locks/data.lock")
    return Manhattan(folder, rng), rng


@pytest.mark.sampled
@pytest.mark.parametrize("kind", ["generated", "manhattan"])
def test_every_request_is_inside_the_service_area_and_takes_time(kind: str) -> None:
    place, rng = city(kind, 3)
    zones = zones_from_geojson(place.zones_geojson)
    demands = list(islice(place.demands(rng, 30.0), 400))
    assert [demand.at_s for demand in demands] == sorted(demand.at_s for demand in demands)
    assert 10 < demands[-1].at_s / 60 < 17
    for demand in demands:
        for end, point in (("pickup", demand.pickup), ("dropoff", demand.dropoff)):
            assert zones.find_refusal(point.latitude, point.longitude, end) is None
        assert place.leg(demand.pickup, demand.dropoff, 0.0).seconds >= 0
    assert len({demand.kind for demand in demands}) == 2


@pytest.mark.parametrize("kind", ["generated", *full_only("manhattan")])
def test_the_same_seed_gives_the_same_city(kind: str) -> None:
    (one, rng_one) = city(kind, 5)
    (two, rng_two) = city(kind, 5)
    assert list(islice(one.demands(rng_one, 20.0), 50)) == list(islice(two.demands(rng_two, 20.0), 50))


def cargo(folder: Path, **changes: str) -> Path:
    files = {
        "tiny.instance": (
            "tiny\nnet TAXI\nVEHICLES 1\nCUSTOMERS 1\n\nID ORIGIN DEST Q EARLY LATE\n1 0 -1 -3 0 -1\n2 1 2 1 5 400\n"
        ),
        "net.rnet": "0 0 1 -73.98 40.75 -73.97 40.75\n1 1 2 -73.97 40.75 -73.97 40.76\n",
        "net.edges": "3 2\n0 1 900\n1 2 1200\n",
    } | {name.replace("_", "."): text for name, text in changes.items()}
    for name, text in files.items():
        (folder / name).write_text(text, "utf-8")
    return folder / "tiny.instance"


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"tiny_instance": "x\n"}, "must begin with"),
        ({"tiny_instance": "t\nnet T\nVEHICLES 0\nCUSTOMERS 1\n1 a b 1 1 1\n"}, "line 5"),
        ({"tiny_instance": "t\nnet T\nVEHICLES 2\nCUSTOMERS 0\n1 0 -1 -3 0 -1\n"}, "contains 1 vehicles"),
        ({"tiny_instance": "t\nnet T\nVEHICLES 1\nCUSTOMERS 0\n1 9 -1 -3 0 -1\n"}, "node 9 is not in"),
        ({"net_rnet": "what\n"}, "net.rnet"),
    ],
)
def test_an_invalid_cargo_instance_is_refused_with_the_line(tmp_path: Path, changes, message) -> None:
    with pytest.raises(TraceError, match=message):
        read_instance(cargo(tmp_path, **changes))
