"""List and sign out a person's devices, and handle token verification requests from the edge."""

import math

from dispatcher.core import commands
from dispatcher.core.commands import Command
from dispatcher.core.errors import Unauthenticated
from dispatcher.core.messages import copy_message
from dispatcher.core.times import SECOND, set_time, timestamp, timestamp_us
from dispatcher.market import Market, queries
from dispatcher.market.people.devices import build_invalid_code_error, build_signed_out_error, get_token
from dispatcher.market.state.devices import KEY_KINDS
from gig.v1 import pb
from services.calls import device_tokens
from services.calls.caller import Caller
from services.calls.device_tokens import CHECK_KEY, CODE, TOKEN, TOKEN_LIFE_S, hash_token, parse_device_id
from services.worker.host.market_runtime import MarketRuntime
from services.worker.host.pushes import get_push_host
from services.worker.host.sign_outs import wall_us

# How long after signing in a person may request erasure, in wall seconds.
RECENT_SIGN_IN_S = 600


def check_recent_sign_in(caller: Caller) -> None:
    """Raise Unauthenticated unless the caller signed in within RECENT_SIGN_IN_S. Renewing a token does not count."""
    if abs(wall_us() / SECOND - caller.signed_in_s) > RECENT_SIGN_IN_S:
        text = (
            f"you must have signed in within the last {RECENT_SIGN_IN_S // 60} minutes: "
            f"sign in again at your identity provider, "
            "ask an operator for a new invitation, or get a new token; then retry the request"
        )
        raise Unauthenticated("SIGN_IN_AGAIN", text)


def list_devices(runtime: MarketRuntime, person_id: str) -> list[pb.Device]:
    """Return a person's invitations and invited devices, followed by the devices that have recently used a JWT."""
    devices = {
        device.device_id: copy_message(device) for device in queries.devices(runtime.market, person_id, wall_us())
    }

    for device_id, (caller, seen_us) in runtime.sign_outs.get_recent_callers(person_id).items():
        if device_id not in devices:
            devices[device_id] = pb.Device(
                device_id=device_id,
                person_id=person_id,
                kind=pb.DEVICE_KIND_JWT,
                roles=[caller.role],
                sign_in_time=timestamp(int(caller.signed_in_s * SECOND)),
            )
        set_time(devices[device_id].seen_time, max(seen_us, timestamp_us(devices[device_id].seen_time)))

    for subscription in runtime.pushes.get_subscriptions(person_id):
        sign_in_time = timestamp(int(subscription.signed_in_s * SECOND))
        unseen = pb.Device(
            device_id=subscription.device_id,
            person_id=person_id,
            kind=pb.DEVICE_KIND_JWT,
            sign_in_time=sign_in_time,
        )
        devices.setdefault(subscription.device_id, unseen).push_service = get_push_host(subscription)
    return list(devices.values())


async def sign_out(
    runtime: MarketRuntime,
    person_id: str,
    device_id: str,
    operator_id: str = "",
    request_key: commands.RequestKey | None = None,
) -> list[pb.Device]:
    """Sign out one device, or all of a person's devices if ``device_id`` is empty. Return the devices signed out."""
    devices_before = list_devices(runtime, person_id)
    now_us = wall_us()
    # Sign-in times that are ahead of this process's clock, keyed by device ID.
    future_sign_ins = {}
    for device in devices_before:
        sign_in_us = timestamp_us(device.sign_in_time)
        if device_id in ("", device.device_id) and sign_in_us > now_us:
            future_sign_ins[device.device_id] = sign_in_us

    command = Command(
        commands.SignOut(
            operator_id=operator_id,
            person_id=person_id,
            device_id=device_id,
            wall_us=now_us,
            ahead_ids=tuple(future_sign_ins),
            ahead_us=max(future_sign_ins.values(), default=0),
        ),
        request_key=request_key,
    )
    await runtime.submit(command, lambda _market: runtime.sign_outs.end_streams(person_id))
    runtime.pushes.delete_ended()
    await runtime.revocation_notes.save()

    remaining_ids = {device.device_id for device in list_devices(runtime, person_id)}
    return [device for device in devices_before if device.device_id not in remaining_ids]


async def respond(runtime: MarketRuntime, request: pb.SessionRequest, caller: Caller) -> pb.SessionResponse:
    """Handle a session request from an edge. Raise Unauthenticated if the market rejects the token or the caller."""
    if request.check_key:
        return pb.SessionResponse(check_key=runtime.derive_key(CHECK_KEY))
    if request.identify:
        return await runtime.read(lambda market: _build_session(market, request.identify))
    if request.renew:
        return await _renew(runtime, request.renew, request.attempt)

    await runtime.read(lambda _market: runtime.sign_outs.check(caller))
    if request.sign_out and caller.device_id:
        await sign_out(runtime, caller.person_id, caller.device_id)
    return pb.SessionResponse(display_name=queries.profile(runtime.market, caller.person_id).display_name)


async def _renew(runtime: MarketRuntime, token: str, attempt: str) -> pb.SessionResponse:
    """Rotate a token. The successor is deterministic, so concurrent tabs and retries receive the same new token."""
    device_id = parse_device_id(token)
    keys = await runtime.read(lambda market: (market.derive_key("next", token, attempt), market.derive_key(CHECK_KEY)))
    successor = device_tokens.make(TOKEN, device_id, *keys)

    command = Command(
        commands.RenewToken(
            device_id=device_id,
            token_hash=hash_token(token),
            next_hash=hash_token(successor),
            wall_us=wall_us(),
            is_code=token.startswith(CODE),
        )
    )
    session = await runtime.submit(command, lambda market: _build_session(market, successor))
    if token.startswith(CODE):
        await runtime.revocation_notes.save()

    if session.expires_s * SECOND > wall_us():
        return session
    # If the response was lost, the device may not retry until the successor has expired too.
    return await _renew(runtime, successor, "")


def _build_session(market: Market, token: str) -> pb.SessionResponse:
    record = queries.find_device(market, parse_device_id(token), wall_us())
    if token.startswith(CODE) and (record is None or record.token.token_hash != hash_token(token)):
        raise build_invalid_code_error()
    if record is None:
        raise build_signed_out_error()

    issued_s = timestamp_us(get_token(record, hash_token(token)).issue_time) / SECOND
    is_key = record.device.kind in KEY_KINDS
    return pb.SessionResponse(
        token=token,
        person_id=record.device.person_id,
        roles=record.device.roles,
        # Using an API key does not count as a recent sign-in, so a key can never request an erasure.
        signed_in_s=0 if is_key else timestamp_us(record.device.sign_in_time) / SECOND,
        expires_s=math.inf if is_key else issued_s + TOKEN_LIFE_S,
    )
