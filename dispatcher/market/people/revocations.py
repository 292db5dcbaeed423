"""Repeat the sign-outs that a restore has lost, from notes that name nobody.

A note is an event with only its body. Repeating one is harmless, because it affects only what is older than itself.
"""

from dispatcher.core import commands
from dispatcher.core.times import timestamp, timestamp_us
from dispatcher.market.state.devices import HASHED, hash_person
from dispatcher.market.state.market import MarketState
from dispatcher.market.state.rules import Context, decides
from gig.v1 import pb


def to_note(secret: bytes, event: pb.Event) -> pb.Event | None:
    """Return the note for an event that ends a device's access or may use up an invitation, or else None."""
    if event.HasField("token_renewed"):
        return pb.Event(token_renewed=pb.TokenRenewed(device_id=event.token_renewed.device_id))
    if not event.HasField("signed_out"):
        return None
    if event.signed_out.device_id:
        return pb.Event(signed_out=pb.SignedOut(device_id=event.signed_out.device_id))

    note = pb.Event(signed_out=event.signed_out)
    body = note.signed_out
    body.operator_id = ""
    if not body.everywhere:
        body.person_id = HASHED + body.device_keys[0].hex()
    elif not body.person_id.startswith(HASHED):
        body.person_id = hash_person(secret, body.person_id)
    return note


@decides(commands.RepeatSignOuts)
def repeat_sign_outs(state: MarketState, request: commands.RepeatSignOuts, context: Context) -> str:
    """Sign out the devices that the notes or the erasures cover, and reject the JWTs that the notes do.

    Also link erased people to their sanctions again, if the log was cut off before their erasure.
    """
    for link in (note.person_erased for note in request.notes if note.HasField("person_erased")):
        if link.pseudonym not in state.standing.former_names.by_key.get(link.person_key, ()):
            context.add(erasure_completed=pb.ErasureCompleted(pseudonym=link.pseudonym, person_key=link.person_key))

    revoked_ids = {note.signed_out.device_id for note in request.notes}
    redeemed_ids = {note.token_renewed.device_id for note in request.notes}
    sign_outs = [note.signed_out for note in request.notes if note.signed_out.person_id]
    sign_outs.sort(key=lambda body: timestamp_us(body.wall_time))
    until_us = {body.person_id: timestamp_us(body.wall_time) for body in sign_outs if body.everywhere}

    for device_id, record in state.access.devices.items():
        device = record.device
        is_invitation = device.kind == pb.DEVICE_KIND_INVITATION
        since_us = timestamp_us(record.token.issue_time if is_invitation else device.sign_in_time)
        if (
            device_id in revoked_ids
            or (is_invitation and device_id in redeemed_ids)
            or since_us <= until_us.get(hash_person(state.secret, device.person_id), -1)
            or device.person_id in request.erased_ids
        ):
            body = pb.SignedOut(person_id=device.person_id, device_id=device_id, wall_time=timestamp(request.wall_us))
            context.add(signed_out=body)

    # A person who has only used JWTs may not be in the restored log at all, so these stay under their hashed names.
    known_us = {
        name if name.startswith(HASHED) else hash_person(state.secret, name): timestamp_us(row.until_time)
        for name, row in state.access.sign_outs.items()
    }
    for body in sign_outs:
        times_us = [state.access.signed_out_keys.get(key, 0) for key in body.device_keys]
        if body.everywhere:
            times_us.append(known_us.get(body.person_id, 0))
        if min(times_us) < timestamp_us(body.wall_time):
            context.add(signed_out=body)
    return ""
