"""Pauses of new jobs in a zone. They end by themselves."""

from __future__ import annotations

from dispatcher.core.errors import WrongState
from dispatcher.core.formatting import moment_text
from dispatcher.core.times import micros
from dispatcher.market.engine.state import MarketState
from gig.v1 import job_pb2 as job_pb
from gig.v1 import types_pb2 as types_pb


def find_pause(state: MarketState, at: types_pb.Position, pickup_us: int) -> types_pb.IntakePause | None:
    """Return the pause that forbids a pickup at a place and market time (microseconds), or None."""
    if not state.pauses:
        return None
    for zone in state.zones.at(at.latitude, at.longitude):
        pause = state.pauses.get(zone.name)
        if pause is not None and pickup_us < micros(pause.until_time):
            return pause
    return None


def check_intake(state: MarketState, spec: job_pb.JobSpec, now_us: int) -> None:
    """Raise WrongState while the market accepts no new jobs at the pickup."""
    if not state.pauses:
        return
    wanted_us = micros(spec.pickup_after) if spec.HasField("pickup_after") else now_us
    pause = find_pause(state, spec.pickup.position, max(wanted_us, now_us))
    if pause is not None:
        until = moment_text(micros(pause.until_time))
        text = f"there are no new pickups in the zone {pause.zone!r} until {until}. Reason: {pause.reason}"
        raise WrongState("INTAKE_PAUSED", text, zone=pause.zone, until_time=pause.until_time.ToJsonString())
