"""Invite people, renew their device tokens and sign them out. The market only ever sees hashed secrets.

Invitations and API keys are both modelled as devices. An invitation's first token is the code in its link, while a key
has a single token that never expires. ``wall_us`` is the wall-clock time in microseconds.
"""

from dispatcher.core import commands
from dispatcher.core.errors import NotFound, Unauthenticated, WrongState
from dispatcher.core.ids import PSEUDONYM, parse_market_id
from dispatcher.core.roles import Role
from dispatcher.core.times import timestamp, timestamp_us
from dispatcher.market.state.devices import device_key, hash_person
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from gig.v1 import pb

# The maximum number of open invitations and invited devices per person.
MAX_DEVICES = 50
MAX_CLIENT_KEYS = 5


def build_signed_out_error() -> Unauthenticated:
    """Return the error for a caller who is signed out."""
    return Unauthenticated(
        "SIGNED_OUT", "you are signed out on this device: sign in again, or ask for a new invitation"
    )


def build_invalid_code_error() -> Unauthenticated:
    """Return the error for an expired or already used invitation link."""
    return Unauthenticated("CODE_INVALID", "this link has expired or was used before: ask for a new one")


def is_invited(state: MarketState, device_id: str) -> bool:
    """Return whether a device ID belongs to one of this market's invitations or keys, rather than to a JWT."""
    return parse_market_id(device_id) == state.market_id


def find_device(state: MarketState, device_id: str, wall_us: int) -> pb.KeptDevice | None:
    """Return an invitation or invited device, or None if it is no longer valid or its owner is being erased."""
    record = state.access.device(device_id, wall_us)
    if record is None or PSEUDONYM.fullmatch(record.device.person_id):
        return None
    return record


def get_devices(state: MarketState, person_id: str, wall_us: int) -> list[pb.Device]:
    """Return a person's open invitations, invited devices and keys, oldest first."""
    records = (find_device(state, device_id, wall_us) for device_id in state.access.get_device_ids(person_id))
    return [record.device for record in records if record is not None]


def is_signed_out(state: MarketState, person_id: str, device_id: str, signed_in_us: int, is_stated: bool) -> bool:
    """Return whether a device's token must be rejected because of a sign-out.

    Args:
        state: The market.
        person_id: The token's subject.
        device_id: The device.
        signed_in_us: When the person signed in on the device.
        is_stated: Whether the token itself contains the sign-in time. Without it, a renewed token is indistinguishable
            from a new sign-in, so a signed-out device stays signed out.
    """
    access = state.access
    if is_invited(state, device_id):
        record = access.devices.get(device_id)
        return record is None or record.device.person_id != person_id
    if not access.sign_outs:
        return False

    names = state.standing.get_names(person_id)
    for name in (*names, *(hash_person(state.secret, name) for name in names)):
        sign_outs = access.sign_outs.get(name)
        if (
            sign_outs is not None
            and sign_outs.HasField("until_time")
            and signed_in_us <= timestamp_us(sign_outs.until_time)
        ):
            return True

    until_us = access.signed_out_keys.get(device_key(state.secret, person_id, device_id))
    return until_us is not None and (signed_in_us <= until_us or not is_stated)


def get_token(record: pb.KeptDevice, token_hash: bytes) -> pb.KeptToken:
    """Return the device's current or previous token with this hash. Raise Unauthenticated if neither matches."""
    for token in (record.token, record.previous):
        if token.token_hash == token_hash:
            return token
    raise Unauthenticated("TOKEN_REPLACED", "this token was replaced: use the newest one, or ask for a new invitation")


@decides(commands.InvitePerson)
def invite(state: MarketState, request: commands.InvitePerson, context: Context) -> str:
    """Create an invitation, or replace the code of an open one."""
    devices = get_devices(state, request.person_id, request.wall_us)
    other_devices = [device for device in devices if device.device_id != request.device_id]
    if len(other_devices) >= MAX_DEVICES:
        text = f"{request.person_id!r} has {MAX_DEVICES} devices and open invitations: revoke some of them first"
        raise WrongState("TOO_MANY_DEVICES", text)

    record = state.access.devices.get(request.device_id)
    is_open = record is not None and record.device.kind == pb.DEVICE_KIND_INVITATION
    if request.replaces_code and not is_open:
        raise build_invitation_ended_error()

    invitation = pb.Device(
        device_id=request.device_id,
        person_id=request.person_id,
        kind=pb.DEVICE_KIND_INVITATION,
        roles=request.roles,
        expire_time=timestamp(request.expire_us),
    )
    body = pb.PersonInvited(
        operator_id=request.operator_id,
        invitation=invitation,
        token_hash=request.token_hash,
        wall_time=timestamp(request.wall_us),
    )
    context.add(person_invited=body)
    return request.device_id


def build_invitation_ended_error() -> WrongState:
    """Return the error for a retried request whose invitation is no longer open."""
    text = "the invitation for this request_id has been used, has expired or was revoked: send a new request_id"
    return WrongState("INVITATION_ENDED", text)


@decides(commands.CreateKey)
def create_key(state: MarketState, request: commands.CreateKey, context: Context) -> str:
    """Create an application's API key, or create or replace a courier's tracker key."""
    person_id = request.person_id
    wall_time = timestamp(request.wall_us)
    for_tracker = request.role == Role.COURIER
    kind = pb.DEVICE_KIND_TRACKER_KEY if for_tracker else pb.DEVICE_KIND_CLIENT_KEY
    key_ids = [other.device_id for other in get_devices(state, person_id, request.wall_us) if other.kind == kind]
    if len(key_ids) >= MAX_CLIENT_KEYS:
        raise WrongState("TOO_MANY_KEYS", f"you have {MAX_CLIENT_KEYS} keys: revoke one of them first")

    device = pb.Device(
        device_id=request.device_id,
        person_id=person_id,
        kind=kind,
        roles=[request.role],
        sign_in_time=wall_time,
    )
    context.add(key_created=pb.KeyCreated(device=device, token_hash=request.token_hash))

    if for_tracker and key_ids:
        context.add(signed_out=pb.SignedOut(person_id=person_id, device_id=key_ids[0], wall_time=wall_time))
    return request.device_id


@decides(commands.RenewToken)
def renew(state: MarketState, request: commands.RenewToken, context: Context) -> str:
    """Rotate a device's token, or exchange an invitation code for a token. Retries are idempotent."""
    record = find_device(state, request.device_id, request.wall_us)
    if record is not None and record.token.token_hash == request.next_hash:
        return request.device_id

    if request.is_code and (record is None or record.token.token_hash != request.token_hash):
        raise build_invalid_code_error()
    if record is None:
        raise build_signed_out_error()
    get_token(record, request.token_hash)  # raises Unauthenticated if the token has been replaced

    wall_time = timestamp(request.wall_us)
    context.add(
        token_renewed=pb.TokenRenewed(device_id=request.device_id, token_hash=request.next_hash, wall_time=wall_time)
    )
    return request.device_id


@decides(commands.SignOut)
def sign_out(state: MarketState, request: commands.SignOut, context: Context) -> str:
    """Sign a person out of one device or all devices. Raise NotFound if the invited device is not theirs."""
    person_id = request.person_id
    device_id = request.device_id
    body = pb.SignedOut(
        operator_id=request.operator_id,
        person_id=person_id,
        everywhere=not device_id,
        wall_time=timestamp(request.wall_us),
    )

    if is_invited(state, device_id):
        if device_id not in state.access.get_device_ids(person_id):
            raise NotFound("device", device_id, f"{person_id!r} has no device {device_id!r}: list their devices")
        body.device_id = device_id
    else:
        jwt_ids = (device_id,) if device_id else request.ahead_ids
        body.device_keys.extend(device_key(state.secret, person_id, jwt_id) for jwt_id in jwt_ids)
        if request.ahead_ids:
            body.ahead_time.CopyFrom(timestamp(request.ahead_us))

    context.add(signed_out=body)
    return ""
