"""Profiles: the names, phone numbers and usual pickups of clients and couriers."""

from __future__ import annotations

from dispatcher.core import commands
from dispatcher.core.messages import copied
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from gig.v1 import people_service_pb2 as people_pb


def profile_of(state: MarketState, person_id: str) -> people_pb.Profile:
    """Return the profile of a person. It has only the id if nobody has set it."""
    return state.profiles.get(person_id) or people_pb.Profile(person_id=person_id)


def set_profile(state: MarketState, command: commands.SetProfile, now_us: int, drafts: Drafts) -> str:  # noqa: ARG001
    """Record the whole profile, with the fields of the change."""
    change, profile = command.change, copied(profile_of(state, command.person_id))
    if change.HasField("display_name"):
        profile.display_name = change.display_name.strip()
    if change.HasField("phone"):
        profile.phone = change.phone.strip()
    if change.HasField("place"):
        profile.place.CopyFrom(change.place)
    elif change.clear_place:
        profile.ClearField("place")
    if change.roles or change.clear_roles:
        profile.roles[:] = sorted(change.roles)
    if change.HasField("employment_status"):
        profile.employment_status = change.employment_status
    body = drafts.add().profile_set
    body.profile.CopyFrom(profile)
    body.operator_id = command.operator_id
    return command.person_id
