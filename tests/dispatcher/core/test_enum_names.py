"""The values of an enum have short names, which lead back to them."""

import pytest

from dispatcher.core.messages import parse_enum_value, value_name, value_names
from gig.v1 import pb


def test_a_short_name_leaves_out_the_name_of_the_enum() -> None:
    assert value_name(pb.StopPurpose, pb.STOP_PURPOSE_PICKUP) == "pickup"
    assert value_names(pb.StopPurpose) == {
        0: "unspecified",
        1: "pickup",
        2: "dropoff",
        3: "between",
        4: "second_attempt",
        5: "return",
        6: "handover",
    }


@pytest.mark.parametrize("enum", [pb.JobState, pb.StandingLevel, pb.ExclusionCause])
def test_a_short_name_leads_back_to_its_value(enum: type[int]) -> None:
    for value, name in value_names(enum).items():
        assert parse_enum_value(enum, name) == parse_enum_value(enum, name.upper()) == value


def test_a_name_that_the_enum_lacks_is_refused() -> None:
    with pytest.raises(ValueError, match="JOB_STATE_LOST"):
        parse_enum_value(pb.JobState, "lost")
