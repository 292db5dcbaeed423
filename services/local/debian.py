"""Install a program from its official Debian package. Works on any Linux distribution, without root access."""

import hashlib
import lzma
import platform
import re
import tarfile
import threading
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from io import BytesIO
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import IO
from urllib.request import urlopen

from services.local.installations import (
    DOWNLOAD_ERRORS,
    TIMEOUT_S,
    InstallationFailed,
    describe_download_error,
    list_newest_first,
    move_into_place,
    read_version,
)

MIRROR = "https://deb.debian.org/debian"
# The Debian release with recent enough packages. Its binaries need glibc 2.34 or newer.
RELEASE = "forky"
# Maps Linux's architecture names to Debian's.
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}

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


def install_program(
    name: str, min_version: tuple[int, ...], installed: Path, mirror: str = MIRROR, *, update: bool = False
) -> Path:
    """Install a program if necessary, and return its path. An interruption never leaves a partial installation in use.

    Args:
        name: The name of both the package and its executable.
        min_version: The oldest acceptable version.
        installed: The directory that has a subdirectory for each installed version.
        mirror: The URL of a Debian mirror.
        update: Whether to check for a newer version.

    Raises:
        InstallationFailed: The message gives the cause, and an alternative.
    """
    with _FORK_LOCK:
        programs = list_newest_first(installed, name)
        if not update and programs and read_version(programs[0]) >= min_version:
            return programs[0]

    try:
        return _install(name, min_version, installed, mirror)
    except DOWNLOAD_ERRORS as error:
        cause = describe_download_error(error)
        raise InstallationFailed(
            f"cannot install {name} from {mirror}: {cause}. You can install your system's package {name} instead"
        ) from None


def _install(name: str, min_version: tuple[int, ...], installed: Path, mirror: str) -> Path:
    """Install the version that the mirror offers, unless it is already installed."""
    architecture = ARCHITECTURES.get(platform.machine())
    if architecture is None:
        raise LookupError(f"there is no package for the architecture {platform.machine()}")

    index_url = f"{mirror}/dists/{RELEASE}/main/binary-{architecture}/Packages.xz"
    with urlopen(index_url, timeout=TIMEOUT_S) as response, lzma.open(response, "rt", encoding="utf-8-sig") as lines:
        package = find_package(lines, name)

    folder = installed / package.version.rpartition(":")[2]  # strip the Debian epoch, such as "1:"
    if not (folder / name).exists():
        content = extract_program(_download(f"{mirror}/{package.path}", package), name)
        installed.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(dir=installed) as scratch:
            _install_program(content, Path(scratch, "complete", name), min_version, folder)
    return folder / name


def find_package(lines: Iterable[str], name: str) -> Package:
    """Find a package in an index, whose entries are separated by blank lines. Raises LookupError."""
    fields: dict[str, str] = {}
    for line in lines:
        if line != "\n":
            field, _, value = line.partition(": ")
            fields[field] = value.strip()
        elif fields.get("Package") == name:
            return Package(fields["Version"], fields["Filename"], int(fields["Size"]), fields["SHA256"])
        else:
            fields.clear()

    raise LookupError(f"the package {name} is missing")


def _download(url: str, package: Package) -> bytes:
    """Download a package. Raises ValueError if its size or checksum does not match the index."""
    with urlopen(url, timeout=TIMEOUT_S) as response:
        content: bytes = response.read(package.size + 1)
    if len(content) != package.size or hashlib.sha256(content).hexdigest() != package.sha256:
        raise ValueError(f"the package is damaged: it does not match the checksum in the index ({len(content)} bytes)")
    return content


def extract_program(package: bytes, name: str) -> bytes:
    """Extract the executable from a Debian package, which is an ar archive containing data.tar."""
    data = next((member for file, member in _read_ar_members(BytesIO(package)) if file.startswith("data.tar")), b"")
    with tarfile.open(fileobj=BytesIO(data)) as archive:
        for member in archive:
            is_program = re.fullmatch(rf"(\./)?usr/s?bin/{name}", member.name)
            if is_program and (file := archive.extractfile(member)):
                return file.read()

    raise LookupError(f"the package does not contain {name}")


def _read_ar_members(archive: IO[bytes]) -> Iterator[tuple[str, bytes]]:
    """Yield each ar archive member's name and content. Members have a 60-byte header and are padded to even length."""
    archive.seek(len(b"!<arch>\n"))
    while header := archive.read(60):
        size = int(header[48:58])
        yield header[:16].decode("ascii").strip(" /"), archive.read(size)
        archive.seek(size % 2, 1)


def _install_program(content: bytes, program: Path, min_version: tuple[int, ...], destination: Path) -> None:
    """Write the executable to a staging directory, check that it runs, and move the directory into place."""
    staging = program.parent
    staging.mkdir()
    with _FORK_LOCK:
        program.write_bytes(content)
        for path in (staging, program):
            path.chmod(0o755)  # let other users run it
        if read_version(program) < min_version:
            raise ValueError("the program does not run on this system, which may use a different C library")

    move_into_place(staging, destination)
