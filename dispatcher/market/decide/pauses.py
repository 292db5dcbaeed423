"""Let operators pause and resume the intake of new jobs in a zone."""

from __future__ import annotations

from dispatcher import commands
from dispatcher.errors import InvalidField, NotFound, WrongState
from dispatcher.market.decide.drafts import Drafts
from dispatcher.market.decide.interventions import record
from dispatcher.market.limits import DAY_US, check_at_most
from dispatcher.market.state import MarketState
from dispatcher.times import micros, timestamp
from gig.v1 import events_pb2 as events_pb
from gig.v1 import transparency_service_pb2 as pb
from gig.v1 import types_pb2 as types_pb

LONGEST_US = 31 * DAY_US


def pause_intake(state: MarketState, command: commands.PauseIntake, now_us: int, drafts: Drafts) -> str:
    """Refuse new jobs with a pickup in a zone until a time. Another pause of the zone replaces an earlier one."""
    if all(zone.name != command.zone for zone in state.zones.zones):
        raise NotFound("zone", command.zone)
    if command.until_us <= now_us:
        raise InvalidField("until_time", "must be in the future", "PAST_END")
    check_at_most("until_time", command.until_us, now_us + LONGEST_US, "PAUSE_TOO_LONG")
    record(drafts, pb.INTERVENTION_KIND_PAUSE_INTAKE, command, zone=command.zone)
    pause = types_pb.IntakePause(zone=command.zone, reason=command.reason, until_time=timestamp(command.until_us))
    drafts.add(intake_paused=events_pb.IntakePaused(pause=pause))
    return command.zone


def resume_intake(state: MarketState, command: commands.ResumeIntake, now_us: int, drafts: Drafts) -> str:
    """End a pause before its time."""
    pause = state.pauses.get(command.zone)
    if pause is None or micros(pause.until_time) <= now_us:
        raise WrongState("NOT_PAUSED", f"the zone {command.zone!r} is not paused", zone=command.zone)
    record(drafts, pb.INTERVENTION_KIND_RESUME_INTAKE, command, zone=command.zone)
    drafts.add(intake_resumed=events_pb.IntakeResumed(zone=command.zone))
    return command.zone
