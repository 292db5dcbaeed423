"""Apply device, admission, profile and personal data events to the market state."""

from dispatcher.core.ids import PSEUDONYM
from dispatcher.core.messages import copy_message
from dispatcher.core.times import set_time, timestamp, timestamp_us
from dispatcher.market.state.couriers import next_notice_us
from dispatcher.market.state.deadlines import Due
from dispatcher.market.state.devices import SESSION_US
from dispatcher.market.state.market import MarketState
from gig.v1 import pb

Event = pb.Event
# The maximum number of signed-out JWT devices tracked per person.
MAX_SIGNED_OUT_DEVICES = 100


def person_invited(state: MarketState, event: Event) -> None:
    body = event.person_invited
    state.access.drop_expired(timestamp_us(body.wall_time))
    token = pb.KeptToken(token_hash=body.token_hash, issue_time=body.wall_time)
    state.access.add(pb.KeptDevice(device=body.invitation, token=token))


def token_renewed(state: MarketState, event: Event) -> None:
    """Rotate a device's token. The first renewal redeems the invitation and signs the device in."""
    body = event.token_renewed
    record = state.access.devices[body.device_id]
    device = record.device
    if device.kind == pb.DEVICE_KIND_INVITATION:
        device.kind = pb.DEVICE_KIND_INVITED
        device.sign_in_time.CopyFrom(body.wall_time)
    else:
        record.previous.CopyFrom(record.token)

    record.token.CopyFrom(pb.KeptToken(token_hash=body.token_hash, issue_time=body.wall_time))
    device.seen_time.CopyFrom(body.wall_time)
    set_time(device.expire_time, timestamp_us(body.wall_time) + SESSION_US)
    state.access.drop_expired(timestamp_us(body.wall_time))


def key_created(state: MarketState, event: Event) -> None:
    body = event.key_created
    state.access.drop_expired(timestamp_us(body.device.sign_in_time))
    token = pb.KeptToken(token_hash=body.token_hash, issue_time=body.device.sign_in_time)
    state.access.add(pb.KeptDevice(device=body.device, token=token))


def signed_out(state: MarketState, event: Event) -> None:
    """Remove the invited devices that were signed out, and record which JWTs to reject.

    Above MAX_SIGNED_OUT_DEVICES, the oldest signed-out device is evicted. To keep its token invalid, the person is
    signed out everywhere as of that device's sign-out time.
    """
    body = event.signed_out
    access = state.access
    access.drop_expired(timestamp_us(body.wall_time))

    device_ids = access.get_device_ids(body.person_id) if body.everywhere else [body.device_id]
    for device_id in device_ids:
        access.remove(device_id)
    if body.device_id:
        return  # invited devices and keys have no JWT to reject

    sign_outs = access.sign_outs.setdefault(body.person_id, pb.SignOuts(person_id=body.person_id))
    sign_outs.last_time.CopyFrom(body.wall_time)
    until_us = timestamp_us(body.wall_time) if body.everywhere else 0

    for key in body.device_keys:
        time_us = max(timestamp_us(body.wall_time), timestamp_us(body.ahead_time), access.signed_out_keys.get(key, 0))
        access.forget_key(key)
        sign_outs.devices.add(device_key=key, time=timestamp(time_us))
        access.signed_out_keys[key] = time_us

    while len(sign_outs.devices) > MAX_SIGNED_OUT_DEVICES:
        oldest = sign_outs.devices.pop(0)
        del access.signed_out_keys[oldest.device_key]
        until_us = max(until_us, min(timestamp_us(oldest.time), timestamp_us(body.wall_time)))
    if until_us > timestamp_us(sign_outs.until_time):
        set_time(sign_outs.until_time, until_us)


def courier_admitted(state: MarketState, event: Event) -> None:
    admission = copy_message(event.courier_admitted.admission)
    state.people.admissions[admission.courier_id] = admission
    _push_notice(state, admission.courier_id)


def documents_expiring(state: MarketState, event: Event) -> None:
    courier_id = event.documents_expiring.courier_id
    state.people.admissions[courier_id].notice_time.CopyFrom(event.time)
    _push_notice(state, courier_id)


def _push_notice(state: MarketState, courier_id: str) -> None:
    """Schedule the courier's next reminder about expiring documents."""
    at_us = next_notice_us(state.people.admissions[courier_id])
    if at_us is not None:
        state.due.push(at_us, Due.DOCUMENT, courier_id)


def profile_set(state: MarketState, event: Event) -> None:
    """Store the profile, or remove it if it is empty or the person has been erased."""
    profile = event.profile_set.profile
    has_content = any(field.name != "person_id" for field, _ in profile.ListFields())
    if has_content and not PSEUDONYM.fullmatch(profile.person_id):
        state.people.profiles[profile.person_id] = copy_message(profile)
    else:
        state.people.profiles.pop(profile.person_id, None)


def data_accessed(state: MarketState, event: Event) -> None:
    """Do nothing. The event exists only as an audit record for the person whose data was read."""


def erasure_postponed(state: MarketState, event: Event) -> None:
    state.erasures.postponed[event.erasure_postponed.person_id] = copy_message(event.erasure_postponed)


def person_erased(state: MarketState, event: Event) -> None:
    """Link the person's keyed hash to their pseudonym, so that sanctions and blocks survive the erasure."""
    state.standing.former_names.add(event.person_erased.person_key, event.person_erased.pseudonym)


def erasure_completed(state: MarketState, event: Event) -> None:
    """Sign out the person's devices, and store the result in case the request is retried."""
    body = event.erasure_completed
    state.standing.former_names.add(body.person_key, body.pseudonym)
    state.erasures.postponed.pop(body.pseudonym, None)
    for device_id in state.access.get_device_ids(body.pseudonym):
        state.access.remove(device_id)
    state.erasures.completed[body.pseudonym] = (body.events, state.time_us - state.requests.downtime_us)
