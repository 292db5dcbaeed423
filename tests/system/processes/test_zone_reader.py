"""Reading a zone document never holds up other publications for long."""

import pytest

from dispatcher.core.errors import ZonesInvalid
from services.edge.limits.bulkheads import WAIT_LIMIT_S
from services.runtime.warm_process import MAX_COOLDOWN_S
from services.worker.methods.zones import READ_LIMIT_S, ZoneReader
from tests.support.zones import collection, grid


async def test_a_document_that_takes_too_long_is_refused() -> None:
    reader = ZoneReader(limit_s=0.001)
    try:
        with pytest.raises(ZonesInvalid, match=r"the document took longer than 0\.001 s to read: draw the zones with"):
            await reader.read(collection(*grid(500)))
    finally:
        reader.close()


def test_the_next_publication_gets_its_turn() -> None:
    assert MAX_COOLDOWN_S + READ_LIMIT_S <= WAIT_LIMIT_S
