"""Authentication state: invitations, devices, API keys and sign-outs.

Tokens expire in real time, so all times in this module are wall-clock microseconds since the Unix epoch.
"""

from dataclasses import dataclass, field
from typing import Self

from dispatcher.core.ids import keyed_hash, pack
from dispatcher.core.messages import copy_message
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.core.times import DAY_US, timestamp_us
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
    rename_key,
)
from gig.v1 import pb

# A device that has not renewed its token for this long needs a new invitation.
SESSION_US = 30 * DAY_US
# How long a person's sign-outs are retained after the latest one. This outlasts identity providers' sessions.
SIGN_OUT_RETENTION_US = 400 * DAY_US
# Device kinds that never expire.
KEY_KINDS = pb.DEVICE_KIND_CLIENT_KEY, pb.DEVICE_KIND_TRACKER_KEY
# The start of a keyed hash that stands for a person in a sign-out that was repeated after a restore. No ID can have it.
HASHED = "#"


def hash_person(secret: bytes, person_id: str) -> str:
    """Return the name under which a restored market repeats a person's sign-outs."""
    return HASHED + keyed_hash(secret, pack(("signed out", person_id))).hex()


def device_key(secret: bytes, person_id: str, device_id: str) -> bytes:
    """Return the hash that identifies a signed-out JWT device in the log. It reveals no IDs and survives erasure."""
    return keyed_hash(secret, pack(("device", person_id, device_id)))


@dataclass(slots=True)
class Access(FeatureState):
    """The devices that have access, and those that have lost it.

    Attributes:
        devices: The invitations, invited devices and keys, by ID.
        sign_outs: The JWT sign-outs, by person ID.
    """

    devices: dict[str, pb.KeptDevice] = field(default_factory=dict)
    sign_outs: dict[str, pb.SignOuts] = field(default_factory=dict)
    # The day on which expired records were last purged, in days since the Unix epoch.
    swept_day: int = 0
    # person ID -> device IDs; derived from devices
    _ids_by_person: dict[str, dict[str, None]] = field(default_factory=dict)
    # device key -> time after which a new sign-in is valid; derived from sign_outs
    signed_out_keys: dict[bytes, int] = field(default_factory=dict)

    def device(self, device_id: str, wall_us: int) -> pb.KeptDevice | None:
        """Return an invitation, invited device or key, or None if it is unknown or has expired."""
        record = self.devices.get(device_id)
        if record is None:
            return None

        is_valid = record.device.kind in KEY_KINDS or wall_us < timestamp_us(record.device.expire_time)
        return record if is_valid else None

    def get_device_ids(self, person_id: str) -> list[str]:
        """Return the IDs of a person's invitations and invited devices, oldest first. Some may have expired."""
        return list(self._ids_by_person.get(person_id, ()))

    def add(self, record: pb.KeptDevice) -> None:
        """Add a device, replacing any existing device with the same ID."""
        self.devices[record.device.device_id] = record
        self._ids_by_person.setdefault(record.device.person_id, {})[record.device.device_id] = None

    def remove(self, device_id: str) -> None:
        """Remove a device if it exists."""
        record = self.devices.pop(device_id, None)
        if record is None:
            return

        ids = self._ids_by_person[record.device.person_id]
        del ids[device_id]
        if not ids:
            del self._ids_by_person[record.device.person_id]

    def forget_key(self, key: bytes) -> None:
        """Delete a JWT device's sign-out record, which may be stored under a pseudonym after an erasure."""
        if self.signed_out_keys.pop(key, None) is None:
            return

        for row in self.sign_outs.values():
            for device in row.devices:
                if device.device_key == key:
                    row.devices.remove(device)
                    return

    def drop_expired(self, wall_us: int) -> None:
        """Purge expired devices and old sign-outs. This runs at most once per day."""
        if wall_us // DAY_US == self.swept_day:
            return
        self.swept_day = wall_us // DAY_US

        for device_id in list(self.devices):
            if self.device(device_id, wall_us) is None:
                self.remove(device_id)

        for person_id, row in list(self.sign_outs.items()):
            if timestamp_us(row.last_time) < wall_us - SIGN_OUT_RETENTION_US:
                for device in row.devices:
                    del self.signed_out_keys[device.device_key]
                del self.sign_outs[person_id]

    def rename(self, erased: Erased, _touched: TouchedRecords) -> None:
        for device_id in self._ids_by_person.get(erased.person_id, ()):
            redact_record(self.devices[device_id], erased)
        if erased.person_id in self.sign_outs:
            redact_record(self.sign_outs[erased.person_id], erased)

        rename_key(self._ids_by_person, erased)
        rename_key(self.sign_outs, erased)

    def save(self, saved: pb.MarketSnapshot) -> None:
        if not self.swept_day:  # nobody was ever invited or signed out
            return

        saved.access.devices.extend(self.devices.values())
        saved.access.sign_outs.extend(self.sign_outs[person_id] for person_id in sorted(self.sign_outs))
        saved.access.swept_day = self.swept_day

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        stored = copy_message(saved.access)
        access = cls(sign_outs={row.person_id: row for row in stored.sign_outs}, swept_day=stored.swept_day)
        access.signed_out_keys = {
            device.device_key: timestamp_us(device.time) for row in stored.sign_outs for device in row.devices
        }
        for record in stored.devices:
            access.add(record)
        return access
