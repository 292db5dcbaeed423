"""Store the Merkle tree in PostgreSQL and fetch hashes for proofs. An event is "sealed" once its hash is stored."""

import json
import zlib
from collections.abc import Iterable, Sequence

from dispatcher.core.errors import DamagedLog
from dispatcher.log.sql import Connection, query, transaction
from dispatcher.log.store import READ_BATCH, LogReader, run_connected
from dispatcher.log.tree.leaves import LogTree, encode_event
from dispatcher.log.tree.merkle import HASH_BYTES, compute_root, find_peaks

# Events sealed per transaction. A full batch takes a few seconds.
SEAL_BATCH = 20_000

# The tree's people are stored again once this many events have introduced new ones. Loading reads those events.
MAX_INTRODUCTIONS = 2_000

# Caches each market's log rewrite version and the tree that this process last extended.
_recent: dict[str, tuple[str, LogTree]] = {}


async def fetch_last_sealed(log: LogReader) -> tuple[int, bytes]:
    """Return the stored tree's size and chain hash."""
    row = await log.database.fetchrow(query("last_leaf"), log.market_id)
    return (row["sequence"], row["chain"]) if row else (0, LogTree().chain)


async def fetch_chains(log: LogReader, sequences: Sequence[int]) -> dict[int, bytes]:
    """Return the chain hashes of the given sealed events, by sequence number."""
    rows = await log.database.fetch(query("leaves_among"), log.market_id, sequences)
    return {row["sequence"]: row["chain"] for row in rows}


async def fetch_hashes(log: LogReader, paths: Sequence[Sequence[range]]) -> list[list[bytes]]:
    """Return the hashes of the subtrees in each path. The events that they cover must already be sealed."""
    peaks = {subtree: find_peaks(subtree) for subtree in set().union(*paths)}
    ends = {peak.stop for subtree_peaks in peaks.values() for peak in subtree_peaks}
    rows = await log.database.fetch(query("leaves_among"), log.market_id, list(ends))

    # The row for event ``end`` stores the hashes of the subtrees of 1, 2, 4, ... leaves that end at that event.
    peak_hashes = {}
    for end, _chain, hashes in rows:
        for level in range(len(hashes) // HASH_BYTES):
            peak_hashes[range(end - 2**level, end)] = hashes[level * HASH_BYTES : (level + 1) * HASH_BYTES]

    roots = {
        subtree: compute_root([peak_hashes[peak] for peak in subtree_peaks]) for subtree, subtree_peaks in peaks.items()
    }
    return [[roots[subtree] for subtree in path] for path in paths]


def seal_in_process(dsn: str, market_id: str) -> bool:
    """Run ``seal_batch`` on a new connection. Intended for child processes."""
    return run_connected(dsn, lambda connection: seal_batch(connection, market_id))


async def seal_batch(connection: Connection, market_id: str) -> bool:
    """Seal the next batch of events and return whether there may be more. Raise DamagedLog for a bad or missing row."""
    log = LogReader(connection, market_id)
    rows = []

    # Read from a single snapshot, so that a concurrent erasure cannot show a person under both ID and pseudonym.
    async with transaction(connection, isolation="repeatable_read"):
        version = await connection.fetchval(query("rewriting_version"), market_id)
        size, chain = await fetch_last_sealed(log)
        cached_version, tree = _recent.pop(market_id, ("", LogTree()))
        if (cached_version, tree.size, tree.chain) != (version, size, chain):
            tree = await _load(log, size, chain)

        async for event in log.read(tree.size):
            if event.sequence != tree.size + 1:
                raise DamagedLog(market_id, tree.size + 1, "missing", "the row is missing")
            sealed = tree.add(event)
            lost = event.market_resumed.lost_events
            rows.append((market_id, tree.size, tree.chain, b"".join(sealed.hashes), sealed.introduces, lost))
            if len(rows) == SEAL_BATCH:
                break

        await connection.copy_records_to_table("tree_leaf", records=rows)

    _recent[market_id] = version, tree
    return len(rows) == SEAL_BATCH


async def _load(log: LogReader, size: int, chain: bytes) -> LogTree:
    """Load the stored tree, with its stored people and those whom later events introduce."""
    [peaks] = await fetch_hashes(log, [find_peaks(range(size))])
    tree = LogTree(size=size, chain=chain, peaks=peaks)

    after, names = await fetch_people(log)
    tree.people = {name: number for number, name in enumerate(names, start=1)}

    sequences = [row["sequence"] for row in await log.database.fetch(query("introductions"), log.market_id, after)]
    for first in range(0, len(sequences), READ_BATCH):
        for event in await log.read_among(sequences[first : first + READ_BATCH]):
            encode_event(event, tree.people)
    return tree


async def fetch_people(log: LogReader) -> tuple[int, list[str]]:
    """Return the number of events that the stored people cover, and their IDs in the order of their numbers."""
    row = await log.database.fetchrow(query("tree_people"), log.market_id)
    return (row["people_until"], json.loads(zlib.decompress(row["people"]))) if row else (0, [])


def pack_people(names: Iterable[str]) -> bytes:
    """Return the stored form of the tree's people, given in the order of their numbers."""
    return zlib.compress(json.dumps([*names]).encode(), 1)


async def save_people(connection: Connection, market_id: str, epoch: int) -> None:
    """Store the people of the tree that ``seal_batch`` has just extended, if many are new.

    No erasure may have run since that call began.
    """
    if await connection.fetchval(query("count_new_people"), market_id) >= MAX_INTRODUCTIONS:
        _, tree = _recent[market_id]
        await connection.execute(query("save_tree_people"), market_id, epoch, tree.size, pack_people(tree.people))


async def build_whole_tree(log: LogReader) -> LogTree:
    """Build the tree over all events without storing it. ``log`` must read from a single database snapshot."""
    tree = await _load(log, *await fetch_last_sealed(log))
    async for event in log.read(tree.size):
        tree.add(event)
    return tree
