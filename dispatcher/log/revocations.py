"""Notes of sign-outs, revocations and erasures, kept next to the backups so that a restore cannot undo them.

Each market has two files in the ``revocations`` folder. Neither names anybody::

    MARKET.sign-outs    one event per line in hexadecimal, with a keyed hash in place of the person's ID
    MARKET.erasures     a person's keyed hash for each erasure, sorted so that nothing links it to a pseudonym
"""

import fcntl
import os
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import TextIO

from google.protobuf.message import DecodeError

from dispatcher.log.store import LogReader
from dispatcher.market.people.revocations import to_note
from gig.v1 import pb

FOLDER = "revocations"


def encode_notes(notes: Iterable[pb.Event | None]) -> set[str]:
    return {note.SerializeToString().hex() for note in notes if note is not None}


def decode_notes(lines: Iterable[str]) -> Iterator[pb.Event]:
    """Yield the notes, skipping any line that a crash has cut short."""
    for line in lines:
        with suppress(ValueError, DecodeError):
            yield pb.Event.FromString(bytes.fromhex(line))


async def find_notes(log: LogReader, after: int) -> set[str]:
    """Return the lines for the events after the given sequence number."""
    secret = b""
    async for event in log.read():
        if secret := event.market_opened.secret or event.market_resumed.secret:
            break

    lines: set[str] = set()
    while batch := await log.read_batch(after):
        lines |= encode_notes(to_note(secret, event) for event in batch)
        after = batch[-1].sequence
    return lines


async def find_erasure_links(log: LogReader, after: int) -> set[str]:
    """Return a line for each later erasure that linked a pseudonym to a person's keyed hash.

    An erasure also rewrites earlier events, so without the link, their sanctions would apply to nobody. These lines
    stay in the database, like the events that they come from.
    """
    lines: set[str] = set()
    while batch := await log.read_batch(after):
        for body in (body for event in batch for body in (event.person_erased, event.erasure_completed)):
            if body.person_key:
                link = pb.PersonErased(pseudonym=body.pseudonym, person_key=body.person_key)
                lines |= encode_notes([pb.Event(person_erased=link)])
        after = batch[-1].sequence
    return lines


class NoteFiles:
    """One market's notes in a backup folder."""

    def __init__(self, backups: Path, market_id: str) -> None:
        self.sign_outs = backups / FOLDER / f"{market_id}.sign-outs"
        self.erasures = backups / FOLDER / f"{market_id}.erasures"

    def read(self) -> tuple[set[str], Counter[str]]:
        """Return the sign-outs, and the number of erasures for each hash."""
        return set(_read_lines(self.sign_outs)), Counter(_read_lines(self.erasures))

    def add(self, sign_outs: set[str], erased_people: Iterable[str]) -> None:
        """Durably add the notes that are missing. ``erased_people`` has all the erasures that the market knows of."""
        self.sign_outs.parent.mkdir(0o700, exist_ok=True)
        with _open_to_append(self.sign_outs) as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            noted_sign_outs, noted_erasures = self.read()
            _write_lines(file, sign_outs - noted_sign_outs)

            if (erasures := noted_erasures | Counter(erased_people)) != noted_erasures:
                draft = self.erasures.with_suffix(".unfinished")
                draft.unlink(missing_ok=True)
                with _open_to_append(draft) as draft_file:
                    _write_lines(draft_file, erasures.elements())
                draft.replace(self.erasures)

        folder = os.open(self.sign_outs.parent, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)


def _open_to_append(file: Path) -> TextIO:
    file.touch(0o600)
    return file.open("a", encoding="utf-8")


def _read_lines(file: Path) -> list[str]:
    return file.read_text("utf-8-sig", "replace").split() if file.exists() else []


def _write_lines(file: TextIO, lines: Iterable[str]) -> None:
    # Each line starts with its line break, so that it cannot continue one that was cut short.
    file.writelines(f"\n{line}" for line in sorted(lines))
    file.flush()
    os.fsync(file.fileno())
