"""Tariffs of single clients, which replace the policy's fares for their new jobs."""

from __future__ import annotations

from dispatcher.core import commands
from dispatcher.core.errors import InvalidField
from dispatcher.core.formatting import choice_text
from dispatcher.market.shared.interventions import record
from dispatcher.market.state.drafts import Drafts
from dispatcher.market.state.market import MarketState
from gig.v1 import transparency_service_pb2 as pb
from gig.v1 import types_pb2 as types_pb


def set_client_tariff(state: MarketState, command: commands.SetClientTariff, _now_us: int, drafts: Drafts) -> str:
    """Record the next version of a client's tariff, unless it equals the present one."""
    client_id, kinds = command.client_id, [fare.kind for fare in command.fares]
    for number, kind in enumerate(kinds):
        if kind not in state.job_rules.rates or kind in kinds[:number]:
            problem = "occurs twice" if kind in kinds[:number] else "is not a kind of job that the policy prices"
            raise InvalidField(f"fares[{number}].kind", f"{choice_text(types_pb.JobKind, kind)} {problem}")
    present = state.client_tariff(client_id)
    if tuple(present.fares) != command.fares:
        tariff = pb.ClientTariff(client_id=client_id, version=present.version + 1, fares=command.fares)
        record(drafts, pb.INTERVENTION_KIND_SET_CLIENT_TARIFF, command, client_id=client_id, client_tariff=tariff)
    return client_id
