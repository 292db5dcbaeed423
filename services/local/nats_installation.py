"""Install nats-server from the official Debian package. Works on any Linux distribution, without root access."""

import hashlib
import lzma
import platform
import re
import tarfile
import threading
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from http.client import HTTPException
from io import BytesIO
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import IO
from urllib.error import HTTPError
from urllib.request import urlopen

from services.local.installations import move_into_place
from services.local.nats_programs import INSTALLED, MIN_VERSION, PROGRAM, list_installed_programs, read_version
from services.runtime.nats import NatsError

MIRROR = "https://deb.debian.org/debian"
# The Debian release with a recent enough package. Its binaries need glibc 2.34 or newer.
RELEASE = "forky"
# Maps Linux's architecture names to Debian's.
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
TIMEOUT_S = 30.0  # socket timeout, in case the mirror stalls

# Prevents one thread from forking while another is writing the executable. The child would inherit the open file, and
# Linux cannot execute a file that is open for writing.
_FORK_LOCK = threading.Lock()


@dataclass(frozen=True, slots=True)
class Package:
    """A package's entry in a mirror's index.

    Attributes:
        path: The package file's path, relative to the mirror.
        size: The file size, in bytes.
    """

    version: str
    path: str
    size: int
    sha256: str


def install_nats(mirror: str = MIRROR, update: bool = False) -> Path:
    """Install nats-server if necessary, and return its path.

    An interruption never leaves a partial installation in use.

    Args:
        mirror: The URL of a Debian mirror.
        update: Whether to check for a newer version.

    Raises:
        NatsError: The installation failed.
    """
    with _FORK_LOCK:
        if not update:
            programs = list_installed_programs()
            if programs and read_version(programs[0]) >= MIN_VERSION:
                return programs[0]

    try:
        return _install(mirror)
    # ValueError means a corrupt package, and LookupError a missing package or executable.
    except (OSError, EOFError, HTTPException, lzma.LZMAError, tarfile.TarError, ValueError, LookupError) as error:
        if isinstance(error, HTTPError):
            error.close()
        cause = str(error).removeprefix("<urlopen error ").removesuffix(">")
        raise NatsError(
            f"cannot install {PROGRAM} from {mirror}: {cause}. You can install your system's package {PROGRAM} instead"
        ) from None


def _install(mirror: str) -> Path:
    """Install the version that the mirror offers, unless it is already installed."""
    architecture = ARCHITECTURES.get(platform.machine())
    if architecture is None:
        raise LookupError(f"there is no package for the architecture {platform.machine()}")

    index_url = f"{mirror}/dists/{RELEASE}/main/binary-{architecture}/Packages.xz"
    with urlopen(index_url, timeout=TIMEOUT_S) as response, lzma.open(response, "rt", encoding="utf-8-sig") as lines:
        package = find_package(lines)

    folder = INSTALLED / package.version.rpartition(":")[2]  # strip the Debian epoch, such as "1:"
    if not (folder / PROGRAM).exists():
        content = extract_program(_download(f"{mirror}/{package.path}", package))
        INSTALLED.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(dir=INSTALLED) as scratch:
            _install_program(content, Path(scratch, "complete"), folder)
    return folder / PROGRAM


def find_package(lines: Iterable[str]) -> Package:
    """Find nats-server in a package index, whose entries are separated by blank lines. Raises LookupError."""
    fields: dict[str, str] = {}
    for line in lines:
        if line != "\n":
            name, _, value = line.partition(": ")
            fields[name] = value.strip()
        elif fields.get("Package") == PROGRAM:
            return Package(fields["Version"], fields["Filename"], int(fields["Size"]), fields["SHA256"])
        else:
            fields.clear()

    raise LookupError(f"the package {PROGRAM} is missing")


def _download(url: str, package: Package) -> bytes:
    """Download a package. Raises ValueError if its size or checksum does not match the index."""
    with urlopen(url, timeout=TIMEOUT_S) as response:
        content: bytes = response.read(package.size + 1)
    if len(content) != package.size or hashlib.sha256(content).hexdigest() != package.sha256:
        raise ValueError(f"the package is damaged: it does not match the checksum in the index ({len(content)} bytes)")
    return content


def extract_program(package: bytes) -> bytes:
    """Extract the executable from a Debian package, which is an ar archive containing data.tar."""
    data = next((member for name, member in _read_ar_members(BytesIO(package)) if name.startswith("data.tar")), b"")
    with tarfile.open(fileobj=BytesIO(data)) as archive:
        for member in archive:
            is_program = re.fullmatch(rf"(\./)?usr/s?bin/{PROGRAM}", member.name)
            if is_program and (file := archive.extractfile(member)):
                return file.read()

    raise LookupError(f"the package does not contain {PROGRAM}")


def _read_ar_members(archive: IO[bytes]) -> Iterator[tuple[str, bytes]]:
    """Yield each ar archive member's name and content. Members have a 60-byte header and are padded to even length."""
    archive.seek(len(b"!<arch>\n"))
    while header := archive.read(60):
        size = int(header[48:58])
        yield header[:16].decode("ascii").strip(" /"), archive.read(size)
        archive.seek(size % 2, 1)


def _install_program(content: bytes, staging: Path, destination: Path) -> None:
    """Write the executable to a staging directory, check that it runs, and move the directory into place."""
    staging.mkdir()
    program = staging / PROGRAM
    with _FORK_LOCK:
        program.write_bytes(content)
        for path in (staging, program):
            path.chmod(0o755)  # let other users run it
        if read_version(program) < MIN_VERSION:
            raise ValueError("the program does not run on this system, which may use a different C library")

    move_into_place(staging, destination)
