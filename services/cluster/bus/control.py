"""Send and receive administrative commands for worker processes, as JSON over NATS."""

import json
import logging
import re
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

import nats.errors
from nats.aio.client import Client
from nats.aio.msg import Msg

from dispatcher.core.errors import DispatchError, MarketUnavailable, WrongState
from services.cluster.bus import subjects
from services.runtime.logs import redacted_traceback
from services.runtime.settings import NAME

log = logging.getLogger(__name__)

# How long an operator waits for a worker, in wall-clock seconds. Handing over a large market takes a few seconds.
COMMAND_TIMEOUT_S = 60.0

# A JSON object.
Record = dict[str, Any]
Handler = Callable[..., Awaitable[Record]]


async def send_command(connection: Client, worker_id: str, name: str, **arguments: Any) -> Record:
    """Send a command to a worker, and return its response.

    Raises:
        WrongState: The worker rejects the command.
        MarketUnavailable: The worker does not respond.
    """
    request = json.dumps({"command": name, **arguments}).encode()
    try:
        if not re.fullmatch(NAME, worker_id):
            raise nats.errors.NoRespondersError  # the ID would form a different or invalid NATS subject
        message = await connection.request(subjects.control(worker_id), request, timeout=COMMAND_TIMEOUT_S)
    except nats.errors.NoRespondersError:
        raise MarketUnavailable("WORKER_UNKNOWN", f"there is no worker {worker_id!r}: see gig cluster status") from None
    except nats.errors.TimeoutError:
        text = (
            f"worker {worker_id!r} has not responded for {COMMAND_TIMEOUT_S:.0f} s; "
            f"commands must be sent as the NATS user 'operator'"
        )
        raise MarketUnavailable("WORKER_SILENT", text) from None

    response: Record = json.loads(message.data)
    if "error" in response:
        raise WrongState("COMMAND_REFUSED", response["error"])
    return response


async def receive_commands(connection: Client, worker_id: str, handlers: Mapping[str, Handler]) -> None:
    """Subscribe to a worker's commands. ``handlers`` maps each command name to the function that runs it."""

    async def receive(message: Msg) -> None:
        response = await _carry_out(message.data, handlers)
        await message.respond(json.dumps(response).encode())

    subject = subjects.control(worker_id)
    await connection.subscribe(subject, cb=receive)


async def _carry_out(data: bytes, handlers: Mapping[str, Handler]) -> Record:
    request: Record = json.loads(data)
    name = request.pop("command")
    if name not in handlers:
        return {"error": f"this worker does not support the command {name!r}: it may be running an older version"}

    try:
        return await handlers[name](**request)
    except DispatchError as error:
        return {"error": error.message}
    except Exception as error:  # the operator must get a response to every command
        log.error("command %s failed: %s", name, redacted_traceback(error))
        return {"error": f"the command failed ({type(error).__name__}): see the worker's log"}
