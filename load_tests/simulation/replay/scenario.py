"""The inputs that determine a replay."""

from __future__ import annotations

from dataclasses import dataclass

from geo.roads import Roads
from gig.v1 import policy_pb2 as policy_pb
from load_tests.simulation.behaviour.settings import Behaviour
from load_tests.simulation.replay.day import Day, prepare
from load_tests.simulation.replay.policies import adapt_policy
from load_tests.traces.reading import Trace


@dataclass(frozen=True, slots=True)
class Scenario:
    """A day, the rules that hold and how people behave. Equal scenarios give equal logs.

    ``policy``: as ``adapt_policy`` returns it. ``zones``: the market's zones as a GeoJSON document; empty for none.
    """

    day: Day
    policy: policy_pb.Policy
    behaviour: Behaviour
    seed: int
    zones: str = ""


def prepare_scenario(
    trace: Trace,
    policy: policy_pb.Policy,
    behaviour: Behaviour,
    seed: int,
    *,
    own_travel: bool = False,
    zones: str = "",
    roads: Roads | None = None,
) -> Scenario:
    """Return the scenario of a trace. ``own_travel``: the policy keeps its own travel model.

    ``roads``: the network on which couriers drive.
    Raises TraceError if the trace has no requests, and PolicyError if the policy cannot be used on it.
    """
    day = prepare(trace, behaviour, seed, roads)
    return Scenario(day, adapt_policy(policy, trace.metadata, day.travel, own_travel), behaviour, seed, zones)
