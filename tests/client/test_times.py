"""Each parameter for a time refuses a datetime without a time zone, before anything is sent."""

import inspect
from annotationlib import Format, get_annotations
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from typing import Any
from zoneinfo import ZoneInfo

import pytest

from gig import client
from gig.client import AsyncCourierClient, AsyncOperatorClient, AsyncRiderClient, InvalidRequest, ride
from tests.support.clients import HERE, THERE, absent_server

NAIVE = datetime.fromisoformat("2030-01-01T12:00")
CLIENTS = (AsyncRiderClient, AsyncCourierClient, AsyncOperatorClient)
FUNCTIONS = [
    (owner, function)
    for owner in (client, *CLIENTS)
    for name, function in inspect.getmembers(owner, inspect.isfunction)
    if not name.startswith("_")
]
TIMES = [
    pytest.param(owner, function, name, id=f"{function.__qualname__}-{name}")
    for owner, function in FUNCTIONS
    for name, annotation in get_annotations(function, format=Format.STRING).items()
    if "datetime" in annotation and name != "return"
]
# A value for each other required parameter, by a word in its type.
SAMPLES = {"datetime": NAIVE.replace(tzinfo=UTC), "AnyP": HERE, "AnyJob": "job", "str": "text", "int": 1}


@pytest.mark.parametrize(("owner", "function", "name"), TIMES)
async def test_a_time_without_a_zone_is_refused_by_name(owner: Any, function: Callable[..., Any], name: str) -> None:
    if owner in CLIENTS:
        function = partial(function, owner(absent_server(), "somebody", "token"))
    signature = inspect.signature(function, annotation_format=Format.STRING)
    arguments = {
        one.name: next((sample for word, sample in SAMPLES.items() if word in one.annotation), None)
        for one in signature.parameters.values()
        if one.default is one.empty and one.kind is one.POSITIONAL_OR_KEYWORD
    }
    with pytest.raises(InvalidRequest, match=f"^{name}: has no time zone"):
        await function(**arguments | {name: NAIVE})


async def test_a_time_among_the_details_of_an_intervention_needs_a_zone() -> None:
    with pytest.raises(ValueError, match=r"^selection\.until: has no time zone"):
        await AsyncOperatorClient(absent_server(), "olu", "token").intervene(1, "why", selection={"until": NAIVE})


def test_a_time_with_a_zone_keeps_its_moment() -> None:
    moment = NAIVE.replace(tzinfo=ZoneInfo("Asia/Tokyo"))
    assert ride(HERE, THERE, pickup_after=moment).pickup_after.ToDatetime(UTC) == moment
