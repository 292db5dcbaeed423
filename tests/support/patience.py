"""A policy for markets whose clock runs many times as fast as the wall clock, so that a slow machine keeps up."""

from pathlib import Path

from tests.support.policies import STEADY_TRAVEL

# At such a speed, a second in which the machine is busy is market minutes without an answer or a position. The market
# must also remember a request until the client has repeated it.
PATIENT = """\
extends = "{preset}"
name = "patient"
{travel}[offers]
time_to_answer = "3600s"
[jobs]
max_wait = "14400s"
memory = "604800s"
[couriers]
silence_limit = "86400s"
[reviews]
claim_limit = "86400s"
"""


def patient_policy(folder: Path, preset: str = "city") -> str:
    """Write a preset with long times for people to answer, and return the path of the file."""
    path = folder / "patient.toml"
    path.write_text(PATIENT.format(preset=preset, travel=STEADY_TRAVEL), "utf-8")
    return str(path)
