"""Block a person's commands while their data is being erased, and pause all commands for the final step."""

import secrets
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager

from dispatcher.core import commands
from dispatcher.core.errors import DispatchError, MarketUnavailable, WrongState
from dispatcher.core.ids import PSEUDONYM
from gig.v1 import pb
from services.runtime.logs import redact_error
from services.worker.host.memory import Memory
from services.worker.host.readiness import Readiness


def new_pseudonym() -> str:
    """Return a random ID, matching PSEUDONYM, for a person who is being erased."""
    return f"erased-{secrets.token_hex(8)}"


class ErasureGuard:
    """Rejects or delays commands during an erasure.

    Args:
        memory: Returns the current in-memory market.
        readiness: Pauses and resumes the market.

    Attributes:
        people: The IDs of the people who are being erased.
    """

    def __init__(self, memory: Callable[[], Memory], readiness: Readiness) -> None:
        self._memory = memory
        self._readiness = readiness
        self.people: set[str] = set()

    @contextmanager
    def refusing(self, person_id: str) -> Iterator[None]:
        """Reject the person's commands for the duration of the block."""
        self.people.add(person_id)
        try:
            yield
        finally:
            self.people.discard(person_id)

    def check(self, command: commands.Command) -> None:
        """Raise WrongState if the command's author is being erased, or if its author or addressee is a pseudonym.

        The market itself accepts pseudonyms, because replaying a log repeats the actions of erased people.
        """
        actor = command.author
        request = command.request
        for name in (actor, _get_addressee(command)):
            if PSEUDONYM.fullmatch(name):
                text = f"{name!r} is the pseudonym of an erased person: you can only read its records"
                raise WrongState("PERSON_ERASED", text, person_id=name)

        if isinstance(request, commands.InvitePerson | commands.SignOut) and request.person_id in self.people:
            actor = request.person_id  # the event would contain their ID
        if actor in self.people and not isinstance(request, commands.ErasePerson):
            text = "this person is being erased: commands are rejected until the erasure is complete"
            raise WrongState("BEING_ERASED", text)

    @asynccontextmanager
    async def pause(self) -> AsyncIterator[None]:
        """Pause commands for the duration of the block, which starts once all earlier events are durable.

        Commands, rounds and timeouts are delayed rather than rejected. A DispatchError in the block means that nothing
        has changed. After any other error it is unknown whether the transaction was committed, so the market reloads
        from its log.
        """
        self._readiness.check()
        memory = self._memory()

        self._readiness.pause()
        try:
            await memory.writer.wait_until_durable(memory.market.sequence)
            yield
        except DispatchError:
            raise
        except BaseException as error:
            text = f"the erasure failed ({redact_error(error)}); send the same request again"
            memory.writer.give_up(MarketUnavailable("ERASURE_FAILED", text))
            raise
        finally:
            if memory.writer.has_failed and memory.generation == self._memory().generation:
                self._readiness.close()
            self._readiness.resume()


def _get_addressee(command: commands.Command) -> str:
    """Return the ID of the courier or account that a command targets, or an empty string."""
    request = command.request
    if isinstance(request, pb.InterveneRequest):
        if PSEUDONYM.fullmatch(command.item_id):
            return command.item_id
        return request.assignment.courier_id
    if isinstance(request, pb.SetBlockRequest) and not request.blocked:
        return ""  # a block survives erasure, so an operator must still be able to lift it
    return getattr(request, "subject_id", "") or getattr(request, "courier_id", "")
