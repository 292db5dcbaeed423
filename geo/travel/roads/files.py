"""Store a road network in a file, and open it."""

from __future__ import annotations

import hashlib
import zlib
from dataclasses import fields
from functools import lru_cache
from io import BytesIO
from pathlib import Path
from zipfile import BadZipFile

import numpy as np

from geo.travel.models import Profile
from geo.travel.roads.network import Network
from geo.travel.roads.routing import Router

# Increase it when the arrays of a network change their meaning.
FORMAT = 1


class RoadsError(RuntimeError):
    """A road network cannot be prepared or opened. The message says why."""


def folder_of(path: Path | str) -> Path:
    """Return the folder with the tables of a network and OSRM's files. ``path`` has no file ending."""
    return Path(f"{path}.roads")


def file_of(path: Path | str) -> Path:
    """Return the file of a network. ``path`` has no file extension."""
    return Path(f"{path}.roads.npz")


def save(network: Network, path: Path) -> None:
    """Write a network atomically. Equal networks give equal files."""
    unfinished = Path(f"{file_of(path)}.unfinished")
    with unfinished.open("wb") as file:
        np.savez(file, format=FORMAT, **{field.name: getattr(network, field.name) for field in fields(network)})
    unfinished.replace(file_of(path))


class Roads(Router):
    """A prepared road network. ``path``: the path of its file, without the extension.

    ``name`` is the last part of the path. ``digest`` is the SHA-256 of its file.
    Raises RoadsError if the file is missing or damaged.
    """

    def __init__(self, path: str) -> None:
        content = _content(path)
        super().__init__(_network(content, path))
        self.path, self.name, self.digest = path, Path(path).name, hashlib.sha256(content).digest()

    profiles = (Profile.CAR,)

    def on(self, profile: object) -> Roads:  # noqa: ARG002
        return self

    def street_distance_m(self, latitude: float, longitude: float) -> float:  # noqa: ARG002
        return 0.0

    def __reduce__(self) -> tuple[object, tuple[str, bytes]]:
        """Pickle the path, so that other processes open the file themselves."""
        return opened, (self.path, self.digest)


@lru_cache(maxsize=16)
def opened(path: str, digest: bytes) -> Roads:  # noqa: ARG001 - a part of the cache's key
    """Open a network once for each process and digest, so that its cached searches are reused."""
    return Roads(path)


def _content(path: str) -> bytes:
    try:
        return file_of(path).read_bytes()
    except FileNotFoundError:
        if Path(path).is_file():
            raise RoadsError(f"{path}: is a file; give the path that `gig travel roads` got as --out") from None
        if Path(f"{path}.osrm.mldgr").exists():
            raise RoadsError(
                f"{path}: an earlier version prepared this road network for OSRM; {_remedy(path)}"
            ) from None
        raise RoadsError(f"{path}: no prepared road network; make one with {_command(path)}") from None
    except OSError as error:
        raise RoadsError(f"{file_of(path)}: {error.strerror or error}") from error


def _network(content: bytes, path: str) -> Network:
    try:
        with np.lib.npyio.NpzFile(BytesIO(content)) as arrays:
            if arrays["format"] != FORMAT:
                raise RoadsError(f"{path}: another version prepared this road network; {_remedy(path)}")
            return Network(**{field.name: arrays[field.name] for field in fields(Network)})
    except (BadZipFile, EOFError, KeyError, NotImplementedError, ValueError, zlib.error) as error:
        raise RoadsError(f"{file_of(path)} is damaged; {_remedy(path)}") from error


def _remedy(path: str) -> str:
    return f"prepare it again with {_command(path)}"


def _command(path: str) -> str:
    return f"`gig travel roads EXTRACT --out {path}`"
