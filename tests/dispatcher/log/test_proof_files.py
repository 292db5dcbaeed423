"""Photos and signatures are kept as long as the policy keeps exact positions."""

from __future__ import annotations

from google.protobuf.duration_pb2 import Duration

from dispatcher.core.times import SECOND
from dispatcher.log import proof_files
from dispatcher.log.privacy.retention import apply_retention
from dispatcher.log.store import LogStore
from gig.v1 import pb
from tests.support.kit import START


async def test_files_are_deleted_when_positions_are_coarsened(pool, monkeypatch) -> None:
    monkeypatch.setattr(proof_files, "FILES_PER_DELETE", 2)
    store = LogStore(pool, "proof-files")
    await store.acquire()
    for second in range(5):
        await proof_files.save(pool, store.market_id, "job", str(second), b"image", START + second * SECOND)
    rules = pb.PrivacyPolicy(coarsen_after=Duration(seconds=3600), coarse_decimals=2)
    await apply_retention(pool, store.market_id, rules, START + (3600 + 3) * SECOND, {})
    kept = [await proof_files.load(pool, store.market_id, "job", str(second)) for second in range(5)]
    assert kept == [None, None, None, b"image", b"image"]
