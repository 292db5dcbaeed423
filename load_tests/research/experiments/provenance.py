"""Record where a result comes from: the machine, and a hash of the code. A checkout and its wheel have equal hashes."""

from __future__ import annotations

import hashlib
import os
import platform
from collections.abc import Mapping
from functools import cache
from importlib import import_module
from pathlib import Path

# The packages of the wheel, and the code that is generated from the contract.
PACKAGES = ("dispatcher", "geo", "gig.v1", "load_tests", "matching", "ratings", "services")
# Code, presets and tables. Pages, compiled files and backups of editors do not change results.
SUFFIXES = (".py", ".toml")


@cache
def code_digest() -> str:
    """Return the hash of this installation's sources, with uncommitted changes. Each process reads them once."""
    return sources_digest({name: Path(next(iter(import_module(name).__path__))) for name in PACKAGES})


def sources_digest(folders: Mapping[str, Path]) -> str:
    """Return a hash of the names and contents of the sources. ``folders``: the folder of each package, by name."""
    sources = {
        f"{package}/{path.relative_to(folder).as_posix()}": path
        for package, folder in folders.items()
        for path in folder.rglob("*")
        if path.suffix in SUFFIXES and not path.name.startswith(".") and path.is_file()
    }
    state = hashlib.sha256()
    for name in sorted(sources):
        # Git may change line endings in a checkout.
        content = sources[name].read_bytes().replace(b"\r\n", b"\n")
        state.update(name.encode() + b"\0" + hashlib.sha256(content).digest())
    return state.hexdigest()


def machine() -> dict[str, str | int]:
    """Return the processor, the number of cores, and the versions of Python and the operating system."""
    # On Linux, neither psutil nor platform knows the processor's model.
    info = Path("/proc/cpuinfo")
    lines = info.read_text("utf-8-sig").splitlines() if info.exists() else []
    models = (line.partition(":")[2].strip() for line in lines if line.startswith("model name"))
    model = next(models, platform.processor() or "unknown")
    return {"cpu": model, "cores": os.cpu_count() or 1, "python": platform.python_version(), "os": platform.platform()}
