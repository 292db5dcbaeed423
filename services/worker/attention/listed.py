"""What needs an operator's attention now, with alerts and explanations: for ListAttention and for the live page."""

from __future__ import annotations

from collections.abc import Iterable

from gig.v1 import oversight_service_pb2 as pb
from services.worker.attention.alerts import FiringAlerts
from services.worker.attention.delays import WaitExplanations
from services.worker.attention.items import rare_items, stale_positions
from services.worker.attention.limits import OverviewSources
from services.worker.attention.urgency import place_of
from services.worker.steps import Steps


class AttentionList:
    def __init__(self, sources: OverviewSources) -> None:
        self._sources, self._alerts, self._waits = sources, FiringAlerts(sources), WaitExplanations(sources.served)

    async def items(
        self, steps: Steps, kind: pb.AttentionKind = pb.ATTENTION_KIND_UNSPECIFIED
    ) -> list[pb.AttentionItem]:
        """Return all items, or those of a kind, the most urgent first."""
        every = pb.ATTENTION_KIND_UNSPECIFIED
        alerts = await self._alerts.items() if kind in (every, pb.ATTENTION_KIND_ALERT) else ()
        found = list(rare_items(self._sources))
        await steps.pause()
        found += stale_positions(self._sources)
        await steps.pause()
        return sorted((item for item in (*found, *alerts) if kind in (every, item.kind)), key=place_of)

    async def explain(self, steps: Steps, items: Iterable[pb.AttentionItem]) -> None:
        """Add to the sentences of long waits why no courier takes the job."""
        for item in items:
            if item.kind == pb.ATTENTION_KIND_LONG_WAIT:
                item.sentence = f"{item.sentence} {self._waits.of(item.subject)}".rstrip()
                await steps.pause()  # each explanation compares the job with all couriers online
