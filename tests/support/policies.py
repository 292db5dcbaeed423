"""The shared test policy: a preset with a travel model whose times and prices are easy to calculate by hand."""

from functools import cache

from dispatcher import policy
from dispatcher.core.messages import copy_message
from gig.v1 import pb

# 1.2 times the straight line, at a constant speed. Place this line before the first table of a policy file.
STEADY_TRAVEL = "travel.straight_line = { circuity = 1.2, speeds_mps = [5.5] }\n"


def steady_policy(preset: str = "plain") -> pb.Policy:
    """Return a preset with STEADY_TRAVEL. Pass it to ``policy.parse`` as ``running`` to give a file that model."""
    return copy_message(_load_steady(preset))


@cache
def _load_steady(preset: str) -> pb.Policy:
    return policy.load(preset, policy.parse(f'extends = "plain"\n{STEADY_TRAVEL}', "steady"))
