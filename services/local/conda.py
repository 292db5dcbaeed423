"""Install packages from conda-forge. Requires the ``postgres`` extra."""

import asyncio
import os
from concurrent.futures.process import BrokenProcessPool
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory

from services.local.installations import InstallationFailed, move_into_place
from services.runtime.process_pool import ProcessPool

CONDA_CHANNEL = "conda-forge"


async def install_package(name: str, versions: str, install_root: Path, channel: str) -> Path:
    """Install the latest matching release of a package, and return its ``bin`` directory.

    Do nothing if that release is already installed. Cancellation never leaves a partial installation in use.

    Args:
        name: The package name.
        versions: A version specifier, such as ``18.*``.
        install_root: The parent directory, which has one subdirectory per version.
        channel: The conda channel to install from.

    Raises:
        InstallationFailed: The installation failed. The message gives the cause.
        ModuleNotFoundError: The ``postgres`` extra is not installed.
    """
    if find_spec("rattler") is None:
        raise ModuleNotFoundError("No module named 'rattler'", name="rattler")

    try:
        install_root.mkdir(parents=True, exist_ok=True)
        # Use a child process that is killed afterwards, because rattler's threads can crash Python during exit.
        with TemporaryDirectory(dir=install_root, ignore_cleanup_errors=True) as scratch, ProcessPool(1) as pool:
            installation = pool.submit(_install, name, versions, channel, install_root, Path(scratch))
            return await asyncio.wrap_future(installation)
    except (OSError, BrokenProcessPool) as error:
        raise InstallationFailed(str(error)) from error


def _install(name: str, versions: str, channel: str, install_root: Path, scratch: Path) -> Path:
    os.umask(0o022)  # let other users run the executables
    try:
        return asyncio.run(_download(name, versions, channel, install_root, scratch))
    except Exception as error:  # rattler's errors have no common base class
        cause = str(error).strip().rpartition("\n")[2].removeprefix("Caused by: ").rstrip(".")
        raise InstallationFailed(cause) from None


async def _download(name: str, versions: str, channel: str, install_root: Path, scratch: Path) -> Path:
    """Install into the scratch directory, then move the finished installation into place."""
    import rattler  # only in the child, because the import would block a server's requests

    cache = scratch / "cache"
    unfinished = scratch / name

    records = await rattler.solve(
        sources=[rattler.Channel(channel)],
        specs=[f"{name} {versions}"],
        gateway=rattler.Gateway(cache_dir=cache),
        platforms=[rattler.Platform.current(), "noarch"],
        virtual_packages=rattler.VirtualPackage.detect(),
    )
    version = next(str(record.version) for record in records if record.name.normalized == name)

    destination = install_root / version
    if not destination.exists():
        # The installation path is embedded in the executables, so give them the final one.
        await rattler.install(records, unfinished, cache_dir=cache, alternative_target_prefix=destination)
        move_into_place(unfinished, destination)
    return destination / "bin"
