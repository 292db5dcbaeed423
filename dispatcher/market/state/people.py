"""Per-person settings: profiles, courier admissions, and client limits and tariffs."""

from dataclasses import dataclass, field
from typing import Self

from dispatcher.core.messages import copy_message, copy_messages
from dispatcher.core.price_lists import read_prices
from dispatcher.core.redaction import Erased, redact_record
from dispatcher.market.state.feature import (
    FeatureState,
    TouchedRecords,
    rename_key,
    rename_key_in_order,
)
from gig.v1 import pb


@dataclass(slots=True, kw_only=True)
class People(FeatureState):
    """Per-person settings, keyed by person ID.

    Attributes:
        profiles: The profiles, in the order in which they were first set.
        admissions: The couriers' admissions, in order of first admission.
        own_limits: The custom limits that operators have set for clients.
        client_tariffs: Every version of each client's custom tariff, oldest first.
    """

    profiles: dict[str, pb.Profile] = field(default_factory=dict)
    admissions: dict[str, pb.Admission] = field(default_factory=dict)
    own_limits: dict[str, pb.ClientLimits] = field(default_factory=dict)
    client_tariffs: dict[str, list[pb.ClientTariff]] = field(default_factory=dict)

    def client_tariff(self, client_id: str) -> pb.ClientTariff:
        """Return a client's current tariff. Its ``fares`` are empty if the policy's fares apply."""
        versions = self.client_tariffs.get(client_id)
        return versions[-1] if versions else pb.ClientTariff(client_id=client_id)

    def save(self, saved: pb.MarketSnapshot) -> None:
        saved.profiles.extend(self.profiles.values())
        saved.admissions.extend(self.admissions.values())
        for client_id in sorted(self.own_limits):
            saved.own_limits.add(client_id=client_id, limits=self.own_limits[client_id])
        for client_id in sorted(self.client_tariffs):
            saved.client_tariffs.extend(self.client_tariffs[client_id])

    @classmethod
    def restore(cls, saved: pb.MarketSnapshot) -> Self:
        people = cls(
            profiles={profile.person_id: profile for profile in copy_messages(saved.profiles)},
            admissions={admission.courier_id: admission for admission in copy_messages(saved.admissions)},
            own_limits={row.client_id: copy_message(row.limits) for row in saved.own_limits},
        )
        for tariff in map(read_prices, saved.client_tariffs):
            people.client_tariffs.setdefault(tariff.client_id, []).append(tariff)
        return people

    def rename(self, erased: Erased, _touched: TouchedRecords) -> None:
        person_id = erased.person_id
        self.profiles.pop(person_id, None)
        if person_id in self.admissions:
            redact_record(self.admissions[person_id], erased)
        for tariff in self.client_tariffs.get(person_id, ()):
            redact_record(tariff, erased)

        rename_key_in_order(self.admissions, erased)
        rename_key(self.own_limits, erased)
        rename_key(self.client_tariffs, erased)
