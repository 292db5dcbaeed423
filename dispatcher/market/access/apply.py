"""Apply events about invitations, devices and sign-outs."""

from __future__ import annotations

from dispatcher.core.times import micros, set_time, timestamp
from dispatcher.market.access.state import SESSION_US
from dispatcher.market.engine.state import MarketState
from gig.v1 import access_service_pb2 as access_pb
from gig.v1 import events_pb2 as events_pb
from gig.v1 import snapshot_pb2 as snapshot_pb

Event = events_pb.Event
# The most signed-out devices with a JWT that the market remembers for one person.
MAX_SIGNED_OUT = 100


def person_invited(state: MarketState, event: Event) -> None:
    body = event.person_invited
    state.access.drop_expired(micros(body.wall_time))
    token = snapshot_pb.KeptToken(token_hash=body.token_hash, issue_time=body.wall_time)
    state.access.add(snapshot_pb.KeptDevice(device=body.invitation, token=token))


def token_renewed(state: MarketState, event: Event) -> None:
    """Replace the token of a device. The first renewal uses up the invitation, and signs the device in."""
    body = event.token_renewed
    kept = state.access.devices.get(body.device_id)
    if kept is None:  # a repair of the log has skipped the invitation
        return
    device = kept.device
    if device.kind == access_pb.DEVICE_KIND_INVITATION:
        device.kind = access_pb.DEVICE_KIND_INVITED
        device.sign_in_time.CopyFrom(body.wall_time)
    else:
        kept.previous.CopyFrom(kept.token)
    kept.token.CopyFrom(snapshot_pb.KeptToken(token_hash=body.token_hash, issue_time=body.wall_time))
    device.seen_time.CopyFrom(body.wall_time)
    set_time(device.expire_time, micros(body.wall_time) + SESSION_US)
    state.access.drop_expired(micros(body.wall_time))


def signed_out(state: MarketState, event: Event) -> None:
    """End invited devices, and remember which JWTs to refuse.

    Beyond MAX_SIGNED_OUT, the oldest sign-out of a device becomes one of the person, so that no token works again.
    """
    body, access = event.signed_out, state.access
    access.drop_expired(micros(body.wall_time))
    for device_id in access.ids_of(body.person_id) if body.everywhere else [body.device_id]:
        access.remove(device_id)
    if body.device_id:
        return
    row = access.sign_outs.setdefault(body.person_id, snapshot_pb.SignOuts(person_id=body.person_id))
    row.last_time.CopyFrom(body.wall_time)
    until_us = micros(body.wall_time) if body.everywhere else 0
    for key in body.device_keys:
        time_us = max(micros(body.wall_time), micros(body.ahead_time), access.signed_out_keys.get(key, 0))
        access.forget_key(key)
        row.devices.add(device_key=key, time=timestamp(time_us))
        access.signed_out_keys[key] = time_us
    while len(row.devices) > MAX_SIGNED_OUT:
        oldest = row.devices.pop(0)
        del access.signed_out_keys[oldest.device_key]
        until_us = max(until_us, min(micros(oldest.time), micros(body.wall_time)))
    if until_us > micros(row.until_time):
        set_time(row.until_time, until_us)
