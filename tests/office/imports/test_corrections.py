"""A corrected address leaves nothing of the old one that misleads the courier."""

import pytest

from dispatcher.core.errors import UnclearAddress
from gig.v1 import pb
from office.imports.corrections import apply_corrections, keep_unchanged_place


@pytest.mark.parametrize(
    ("old", "written", "new"),
    [
        ("Apt 31", "Apt 3", "Apt 3"),
        ("2. OG, links, code 1234, dog", "3. OG", "3. OG, code 1234, dog"),
        ("Apt 3", "c/o Eve", "c/o Eve, Apt 3"),
        ("Apt 3", "", "Apt 3"),
    ],
)
def test_another_flat_replaces_the_old_one_and_other_notes_stay(old, written, new) -> None:
    specs = (pb.JobSpec(content={"dropoff": {"instructions": text}}) for text in (old, written))
    assert apply_corrections(*specs, ["address"], 0)[0].content.dropoff.instructions == new


def test_an_unclear_address_is_asked_again_if_its_house_has_changed() -> None:
    with (
        pytest.raises(UnclearAddress),
        keep_unchanged_place(pb.Place(label="Mill Road 5a, York"), pb.Place(address="Mill Road 5")),
    ):
        raise UnclearAddress("dropoff", [])
