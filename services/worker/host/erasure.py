"""Guard a market during an erasure: refuse the person's commands, and pause all commands at the end."""

from __future__ import annotations

import secrets
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager

from dispatcher.core import commands
from dispatcher.core.errors import DispatchError, MarketUnavailable, WrongState
from dispatcher.core.ids import PSEUDONYM
from services.runtime.logs import redact_error
from services.worker.host.memory import Memory
from services.worker.host.readiness import Readiness


def new_pseudonym() -> str:
    """Return a random id for a person who is being erased. It matches PSEUDONYM."""
    return f"erased-{secrets.token_hex(8)}"


class ErasureGuard:
    """``memory``: returns the market that is in memory now. ``people``: ids of the people who are being erased."""

    def __init__(self, memory: Callable[[], Memory], readiness: Readiness) -> None:
        self._memory, self._readiness = memory, readiness
        self.people: set[str] = set()

    @contextmanager
    def refusing(self, person_id: str) -> Iterator[None]:
        """Refuse the person's commands during the block."""
        self.people.add(person_id)
        try:
            yield
        finally:
            self.people.discard(person_id)

    def check(self, command: commands.Command) -> None:
        """Raise WrongState if the command's author is being erased, or if its author or addressee is a pseudonym.

        The market itself accepts pseudonyms, because replays of a log repeat what erased people did.
        """
        actor = commands.actor_of(command)
        for name in (actor, _addressee(command)):
            if PSEUDONYM.fullmatch(name):
                text = f"{name!r} is the pseudonym of an erased person: you can only read its records"
                raise WrongState("PERSON_ERASED", text, person_id=name)
        if isinstance(command, commands.InvitePerson | commands.SignOut) and command.person_id in self.people:
            actor = command.person_id  # the event would name them
        if actor in self.people and not isinstance(command, commands.ErasePerson):
            text = "this person is being erased: commands are refused until the erasure ends"
            raise WrongState("BEING_ERASED", text)

    @asynccontextmanager
    async def pause(self) -> AsyncIterator[None]:
        """Make commands wait during the block, which begins once all earlier events are durable.

        Commands, rounds and time-outs are delayed, not refused. After a DispatchError in the block,
        nothing has changed. After any other error, the database may have committed the transaction or not, so the
        market loads its log again.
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
            if memory.writer.failed and memory.generation == self._memory().generation:
                self._readiness.close()
            self._readiness.resume()


def _addressee(command: commands.Command) -> str:
    """Return the courier or the account that a command is for, or an empty string."""
    if isinstance(command, commands.AssignJob | commands.ReassignJob | commands.HandOverJob):
        return command.assignment.courier_id
    if isinstance(command, commands.SetBlock) and not command.blocked:
        return ""  # a block outlives an erasure, so an operator can lift it
    return command.subject_id if isinstance(command, commands.OpenReview) else getattr(command, "courier_id", "")
