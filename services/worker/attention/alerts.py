"""Read the firing alerts of a Prometheus. Lists never wait long for it."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping, Sequence
from time import monotonic
from typing import Any

import aiohttp
from google.protobuf.timestamp_pb2 import Timestamp

from gig.v1 import oversight_service_pb2 as pb
from services.runtime.redacted_errors import redact_error
from services.worker.attention.limits import OverviewSources

log = logging.getLogger(__name__)

# Wall seconds: how long an answer is cached, how long a list waits for a new one, and the timeout of a request.
REUSE_S, PATIENCE_S, REQUEST_LIMIT_S = 10.0, 0.3, 5.0


class FiringAlerts:
    """The alerts of a market. Without a ``prometheus_url`` there are none."""

    def __init__(self, sources: OverviewSources) -> None:
        self._sources, self._url = sources, sources.limits.prometheus_url.rstrip("/")
        self._items: Sequence[pb.AttentionItem] = ()
        self._read_s = float("-inf")
        self._reading: asyncio.Task[None] | None = None

    async def items(self) -> Sequence[pb.AttentionItem]:
        """Return the firing alerts as known now. A request goes on in the background if Prometheus is slow."""
        if self._url and monotonic() > self._read_s + REUSE_S:
            if self._reading is None:
                self._reading = asyncio.create_task(self._read())
            await asyncio.wait([self._reading], timeout=PATIENCE_S)
        return self._items

    async def _read(self) -> None:
        limit = aiohttp.ClientTimeout(total=REQUEST_LIMIT_S)
        try:
            async with (
                aiohttp.ClientSession(timeout=limit) as session,
                session.get(f"{self._url}/api/v1/alerts") as got,
            ):
                got.raise_for_status()
                answer = await got.json()
            self._items = [self._item(alert) for alert in answer["data"]["alerts"] if self._is_firing_here(alert)]
        except Exception as error:  # another server can answer anything, and the rest of the list must not depend on it
            log.warning("the alerts of Prometheus cannot be read: %s", redact_error(error))
            self._items = ()
        finally:
            self._read_s, self._reading = monotonic(), None

    def _is_firing_here(self, alert: Mapping[str, Any]) -> bool:
        """Return whether an alert is firing, and is not about another market."""
        here = self._sources.served.market_id
        return bool(alert["state"] == "firing" and alert["labels"].get("market", here) == here)

    def _item(self, alert: Mapping[str, Any]) -> pb.AttentionItem:
        labels, notes, since = alert["labels"], alert.get("annotations", {}), Timestamp()
        since.FromJsonString(alert["activeAt"])
        texts = [notes.get(name, "").rstrip(".") for name in ("summary", "description", "people", "action")]
        name, named = str(labels["alertname"]), labels | notes
        return pb.AttentionItem(
            id=self._sources.served.market.derived_id(
                "alert", *(part for label in sorted(labels.items()) for part in label)
            ),
            kind=pb.ATTENTION_KIND_ALERT,
            subject=name,
            since=since,
            sentence=f"{'. '.join(text for text in texts if text) or name}.",
            job_id=named.get("job_id", ""),
            courier_id=named.get("courier_id", ""),
        )
