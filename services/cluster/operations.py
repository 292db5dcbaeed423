"""Cluster administration: list processes, move markets between workers, and drain workers."""

import asyncio

from nats.aio.client import Client
from nats.aio.msg import Msg

from dispatcher.core.errors import NotFound, WrongState
from gig.v1 import pb
from services.cluster.bus import subjects
from services.cluster.bus.control import Record, send_command
from services.cluster.bus.directory import open_operator_directory
from services.cluster.bus.presence import HEARTBEAT_INTERVAL_S
from services.runtime.tasks import end_tasks, wait_for

# --- Listing

# How long to listen, in wall-clock seconds, to receive a heartbeat from every process, even a busy one.
LISTEN_S = 2 * HEARTBEAT_INTERVAL_S + 0.2


async def list_processes(connection: Client) -> list[pb.Presence]:
    """Return the latest heartbeat of each process, sorted by role and name."""
    presences: dict[str, pb.Presence] = {}

    async def receive(message: Msg) -> None:
        presence = pb.Presence.FromString(message.data)
        presences[presence.process_id] = presence

    subscription = await connection.subscribe(subjects.EVERYBODY, cb=receive)
    await asyncio.sleep(LISTEN_S)
    await subscription.unsubscribe()
    return sorted(presences.values(), key=lambda presence: (presence.role, presence.process_id))


# A market that is moving counts as served until its next worker takes over.
SERVED_STATES = (pb.MARKET_STATE_SERVING, pb.MARKET_STATE_MOVING)


async def list_known_markets(connection: Client) -> list[str]:
    """Return the markets in the directory, including unserved ones. The list is empty without JetStream."""
    directory = await open_operator_directory(connection)
    reader_task = asyncio.create_task(directory.run())
    await wait_for(directory.read, LISTEN_S)
    await end_tasks([reader_task])
    return sorted(directory.markets)


def find_owners(presences: list[pb.Presence]) -> dict[str, pb.Presence]:
    """Return the worker that serves each market. If two workers claim a market, the higher epoch wins."""
    by_market: dict[str, tuple[int, pb.Presence]] = {}
    for presence in presences:
        for status in presence.markets:
            claim = by_market.get(status.market_id)
            if status.state in SERVED_STATES and (claim is None or claim[0] < status.epoch):
                by_market[status.market_id] = status.epoch, presence

    return {market_id: presence for market_id, (_, presence) in sorted(by_market.items())}


def find_standbys(presences: list[pb.Presence], market_id: str) -> list[pb.Presence]:
    """Return a market's standby workers."""
    return [
        presence
        for presence in presences
        if any(status.market_id == market_id and status.state == pb.MARKET_STATE_STANDBY for status in presence.markets)
    ]


# --- Moving markets

# Worker commands.
HOLD_BACK = "hold-back"  # leave a market to other workers for a while
HAND_OVER = "hand-over"  # hand over one market
DRAIN = "drain"  # hand over all markets, and accept no new ones
# How many times ``move`` listens for the target worker, whose heartbeats are late while it is busy or loading a market.
MAX_LISTEN_ATTEMPTS = 4


async def move(connection: Client, market_id: str, worker_id: str) -> Record:
    """Move a market to another worker, which must be a standby for that market.

    Returns:
        A record whose ``pause_s`` is how long the market was paused, in wall-clock seconds.

    Raises:
        NotFound: No worker serves the market.
        WrongState: The worker already serves the market, or is not a standby for it.
    """
    for _ in range(MAX_LISTEN_ATTEMPTS):
        presences = await list_processes(connection)
        owner = find_owners(presences).get(market_id)
        standbys = [presence.process_id for presence in find_standbys(presences, market_id)]
        if owner is not None and worker_id in (owner.process_id, *standbys):
            break

    if owner is None:
        raise NotFound("market", market_id, f"no worker serves market {market_id!r}: see gig cluster markets")
    if owner.process_id == worker_id:
        raise WrongState("ALREADY_THERE", f"worker {worker_id!r} already serves market {market_id!r}")
    if worker_id not in standbys:
        names = ", ".join(standbys) or "none: start another worker with this market"
        text = f"worker {worker_id!r} is not a standby for market {market_id!r}; standby workers: {names}"
        raise WrongState("NOT_STANDING_BY", text)

    for other in standbys:
        if other != worker_id:
            await send_command(connection, other, HOLD_BACK, market_id=market_id)
    return await send_command(connection, owner.process_id, HAND_OVER, market_id=market_id)


async def drain(connection: Client, worker_id: str, *, force: bool = False) -> Record:
    """Move all of a worker's markets to other workers. The drained worker accepts no markets until it restarts.

    Args:
        connection: An operator's connection to NATS.
        worker_id: The worker to drain.
        force: Drain even if a market has no standby and would be left unserved.

    Returns:
        A record whose ``markets`` lists the markets that were handed over.

    Raises:
        WrongState: A market has no standby, and ``force`` is false.
    """
    presences = await list_processes(connection)
    without_standby = [
        market_id
        for market_id, owner in find_owners(presences).items()
        if owner.process_id == worker_id and not find_standbys(presences, market_id)
    ]
    if without_standby and not force:
        names = ", ".join(without_standby)
        text = f"there is no standby worker for {names}: start one first, or use --force to stop serving them"
        raise WrongState("NO_STANDBY", text)

    return await send_command(connection, worker_id, DRAIN)


async def forget(connection: Client, market_id: str) -> None:
    """Remove a market from the directory. Raises NotFound if it is not listed, or WrongState if it is being served."""
    owner = find_owners(await list_processes(connection)).get(market_id)
    if owner is not None:
        text = f"worker {owner.process_id!r} serves market {market_id!r}: stop it first"
        raise WrongState("MARKET_SERVED", text)

    directory = await open_operator_directory(connection)
    await directory.remove(market_id)
