"""Only a new market gets a preset's travel model, unless a file states one."""

import pytest

from dispatcher import policy
from dispatcher.core.errors import PolicyError
from dispatcher.policy.merging import write_changes
from gig.v1 import pb
from tests.support.policies import steady_policy

FITTED = pb.StraightLineTravel(circuity=1.35, speeds_mps=[5.5], distance_exponent=0.6)
HOURLY = f"travel.utc_hours = true\ntravel.straight_line = {{ circuity = 1.4, speeds_mps = {[4.0, 6.0] * 12} }}"


def extend(text: str, running: pb.Policy | None = None, preset: str = "plain") -> pb.Policy:
    return policy.parse(f'extends = "{preset}"\n{text}', "test", running)


@pytest.mark.parametrize("name", policy.operator_presets())
def test_a_new_market_gets_the_fitted_model_and_a_running_one_keeps_its_own(name: str) -> None:
    assert policy.load(name).travel.straight_line == FITTED
    assert policy.load(name, steady_policy()) == steady_policy(name)


@pytest.mark.parametrize("model", ["", HOURLY, "travel.roads.network = 'porto'"])
def test_republishing_a_file_keeps_the_whole_model(model: str) -> None:
    running = extend(model)
    expected = extend(f"travel.learn_traffic = true\n{model}")

    assert extend("travel.learn_traffic = true", running) == expected
    assert policy.apply_changes(running, 'extends = "plain"\ntravel.learn_traffic = true') == expected


def test_a_file_changes_only_the_parts_of_the_model_that_it_states() -> None:
    line = extend("travel.straight_line.circuity = 1.5", steady_policy()).travel.straight_line
    assert line == pb.StraightLineTravel(circuity=1.5, speeds_mps=[5.5])


@pytest.mark.parametrize("running", [steady_policy(), extend("[travel.roads]")])
def test_a_running_market_can_adopt_the_fitted_model(running: pb.Policy) -> None:
    text = "[travel.straight_line]\ncircuity = 1.35\ndistance_exponent = 0.6"
    assert extend(text, running).travel.straight_line == FITTED


def test_a_file_can_switch_to_roads() -> None:
    assert extend("[travel.roads]", steady_policy()).travel.WhichOneof("model") == "roads"


@pytest.mark.parametrize("running", [None, policy.load("plain")])
@pytest.mark.parametrize(
    ("preset", "text", "expected"),
    [
        ("plain", "speeds_mps = [7.0]", {"circuity": 1.2}),
        ("parcels", "speedsMps = [7.0]", {"circuity": 1.2}),
        ("cargo", "speeds_mps = [7.0]", {"circuity": 1.15}),
        ("rides", "speeds_mps = [7.0]\ncircuity = 1.4", {"circuity": 1.4}),
        ("rides", "speeds_mps = [7.0]\ndistance_exponent = 0.8", {"circuity": 1.2, "distance_exponent": 0.8}),
    ],
)
def test_own_speeds_do_not_inherit_the_fitted_model(running, preset: str, text: str, expected: dict) -> None:
    line = extend(f"[travel.straight_line]\n{text}", running, preset).travel.straight_line
    assert line == pb.StraightLineTravel(speeds_mps=[7.0], **expected)


def test_editing_the_speeds_in_force_keeps_the_rest_of_the_model_also_in_a_file() -> None:
    old = policy.load("plain")
    new = policy.apply_changes(old, "travel.straight_line.speeds_mps = [7.0]")

    assert new.travel.straight_line == pb.StraightLineTravel(circuity=1.35, speeds_mps=[7.0], distance_exponent=0.6)
    assert policy.parse(write_changes('extends = "plain"\n', old, new), "test") == new


@pytest.mark.parametrize("text", ["travel = 3", "travel.straight_line = [1]", "travel.straight_line.speeds_mps = 'x'"])
def test_a_malformed_model_is_rejected(text: str) -> None:
    with pytest.raises(PolicyError, match="travel"):
        extend(text, steady_policy())
