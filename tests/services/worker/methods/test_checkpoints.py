"""A served market's checkpoints extend each other unless its past changes, and receipts prove statements."""

import asyncio
from concurrent.futures import BrokenExecutor

import pytest

from dispatcher.core.messages import copy_message
from dispatcher.core.times import HOUR_US
from dispatcher.log.privacy.retention import apply_retention
from dispatcher.log.sql import query
from dispatcher.log.tree import stored
from dispatcher.log.tree.checkpoints import Checkpoint, open_checkpoint
from dispatcher.log.tree.leaves import LogTree
from dispatcher.log.tree.merkle import ProofError, check_consistency
from dispatcher.log.tree.receipts import check_receipt
from dispatcher.market import queries
from gig.v1 import pb
from services.runtime.warm_process import WarmProcess
from services.worker.methods import log_service
from services.worker.privacy import erasures
from services.worker.recovery.restoring import restore
from tests.support.coop import Coop
from tests.support.signing import caller


class Witness:
    """Keeps the first key and the newest checkpoint."""

    def __init__(self) -> None:
        self.key = ""
        self.known = Checkpoint("", 0, b"")
        self.rewinds = []

    async def look(self, here: Coop) -> None:
        """Raise ProofError unless the next checkpoint extends the last. It must also follow from the log alone."""
        response = await here.olu.call(pb.GetCheckpointRequest(known_size=self.known.size))
        self.key = self.key or response.verifier_key
        self.rewinds = [(one.last_sequence, one.lost_events, one.restored) for one in response.rewinds]
        new = open_checkpoint(response.checkpoint, self.key)
        tree = LogTree()
        for event in await here.market.log():
            tree.add(event)
        assert tree.signer.checkpoint(tree.size, tree.root) == response.checkpoint
        if self.known.size:
            check_consistency(self.known.size, self.known.root, new.size, new.root, response.consistency)
        self.known = new


async def receipt_of(here: Coop, **more: str) -> pb.Receipt:
    return (await here.olu.call(pb.GetReceiptRequest(worker_id="bo", **more))).receipt


async def test_a_receipt_proves_the_lines_of_a_statement_and_nothing_else(coop, monkeypatch) -> None:
    monkeypatch.setattr(log_service, "PROOF_BATCH_SIZE", 2)
    async with coop() as here:
        await here.tip(await here.serve(end="EXPENSE"))
        await here.serve()
        await here.pay("bo")

        for job_id in ("job-1", ""):
            statement = await here.olu.call(pb.GetStatementRequest(worker_id="bo", job_id=job_id))
            receipt = await receipt_of(here, job_id=job_id)
            assert [(one.time_us, one.job_id, one.kind, one.minor_units) for one in check_receipt(receipt)[1]] == [
                (one.time.ToMicroseconds(), one.job_id, one.kind, one.minor_units)
                for one in (*statement.lines, *statement.transfers)
            ]

        monkeypatch.setattr(log_service, "MAX_RECEIPT_ENTRIES", 2)
        with pytest.raises(Exception, match="choose a shorter period"):
            await receipt_of(here)
    assert b"shop" not in receipt.SerializeToString()

    forged = [copy_message(receipt) for _ in range(5)]
    forged[0].worker_id = "cy"
    forged[1].entries[0].pay = receipt.entries[1].pay
    forged[2].entries[0].leaf = b""
    forged[3].entries[0].leaf = receipt.entries[1].leaf
    forged[3].entries[0].inclusion[:] = receipt.entries[1].inclusion
    del forged[4].entries[0]

    for one in forged:
        with pytest.raises(ProofError):
            check_receipt(one)


@pytest.mark.parametrize(("role", "person_id"), [("client", "shop"), ("courier", "bo"), ("client", "olu")])
async def test_checkpoints_hold_during_an_erasure_and_when_the_person_returns(
    coop, monkeypatch, role, person_id
) -> None:
    witness = Witness()
    rewrite_log = erasures.rewrite_log

    async def watched(*arguments):
        await here.olu.call(pb.GetStatementRequest(worker_id=person_id))  # the log records it under the pseudonym
        await witness.look(here)
        return await rewrite_log(*arguments)

    monkeypatch.setattr(erasures, "rewrite_log", watched)
    async with coop("payments.on_account = false") as here:
        await here.serve()
        await here.olu.call(pb.SetProfileRequest(person_id=person_id, display_name="bo", hourly_wage=0))
        await witness.look(here)
        erase = pb.EraseMyDataRequest(request_id="e", person_id=person_id)
        assert (await here.market.transparency.EraseMyData(erase, metadata=caller(role, person_id))).pseudonym
        await here.serve()
        await witness.look(here)
        assert check_receipt(await receipt_of(here))[1]


async def test_checkpoints_hold_after_retention_and_a_restart(coop, pool) -> None:
    witness = Witness()
    privacy = pb.PrivacyPolicy(coarsen_after={"seconds": 3600}, expire_after={"seconds": 3600})
    async with coop() as here:
        await here.serve()
        await witness.look(here)
        host = here.market.host
        before = await here.market.log()
        later_us = host.clock.now() + 2 * HOUR_US
        await apply_retention(pool, host.market_id, privacy, later_us, queries.numbers_by_id(host.market))
        assert await here.market.log() != before
    async with coop(market_id=host.market_id) as again:
        again.jobs = here.jobs
        await again.serve("other")
        await witness.look(again)


async def test_a_long_log_is_sealed_in_batches_while_callers_are_asked_to_wait(coop, monkeypatch) -> None:
    monkeypatch.setattr(stored, "SEAL_BATCH", 3)
    async with coop() as here:
        await here.serve()
        with monkeypatch.context() as impatient:
            impatient.setattr(log_service, "WAIT_LIMIT_S", 0)
            with pytest.raises(Exception, match="not sealed yet"):
                await here.market.proofs.GetCheckpoint(pb.GetCheckpointRequest(), metadata=caller("courier", "bo"))
        await asyncio.gather(*(Witness().look(here) for _ in range(3)))


@pytest.mark.parametrize("has_committed", [False, True])
async def test_sealing_goes_on_after_its_process_dies(coop, monkeypatch, has_committed: bool) -> None:
    witness = Witness()
    run = WarmProcess.run

    async def die(*arguments):
        if has_committed:
            await run(*arguments)
        stored._recent.clear()
        raise BrokenExecutor

    async with coop() as here:
        await witness.look(here)
        await here.serve()
        with monkeypatch.context() as dying:
            dying.setattr(WarmProcess, "run", die)
            with pytest.raises(Exception, match="not sealed yet"):
                await here.market.proofs.GetCheckpoint(pb.GetCheckpointRequest(), metadata=caller("courier", "bo"))
        await here.serve()
        await witness.look(here)


async def test_a_changed_amount_breaks_new_receipts_or_else_the_next_checkpoint(coop, pool) -> None:
    witness = Witness()
    async with coop() as here:
        await here.tip(await here.serve())
        await witness.look(here)
        market_id = here.market.host.market_id
        tip = (await here.market.log())[-1]
        for leg in tip.tip_added.postings.legs:
            leg.minor_units //= 2
        await pool.execute(query("rewrite_event"), market_id, [tip.sequence], [tip.SerializeToString()])
        with pytest.raises(ProofError, match=f"event {tip.sequence}"):
            check_receipt(await receipt_of(here))
        await pool.execute("DELETE FROM tree_leaf WHERE market_id = $1", market_id)
        with pytest.raises(ProofError, match="do not match the earlier checkpoint"):
            await witness.look(here)
        assert not witness.rewinds


async def test_a_restore_keeps_the_checkpoints_that_it_reaches_and_explains_later_ones(coop, pool) -> None:
    early = Witness()
    late = Witness()
    async with coop() as here:
        for witness in (early, late):
            await here.serve()
            await witness.look(here)
        market_id = f"{here.market.host.market_id}-restored"
        kept = early.known.size
        await restore(pool, market_id, (await here.market.log())[:kept])
    async with coop(market_id=market_id) as here:
        await early.look(here)
        with pytest.raises(ProofError, match="now has only"):
            await late.look(here)
    assert (early.rewinds, late.rewinds) == ([], [(kept, 0, True)])


async def test_a_checkpoint_tells_of_events_that_a_failover_lost(coop) -> None:
    async with coop() as here:
        host = here.market.host
        kept = host.market.sequence
        host.runtime.apply_and_append(host.market.decide_resumption(host.clock.now(), secret=b"unused", lost_events=5))
        [rewind] = (await here.olu.call(pb.GetCheckpointRequest(known_size=kept + 5))).rewinds
        assert (rewind.last_sequence, rewind.lost_events, rewind.restored) == (kept, 5, False)
