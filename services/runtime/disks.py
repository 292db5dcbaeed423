"""Monitor the free space on the disks that a server writes to."""

import asyncio
import shutil
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from prometheus_client import CollectorRegistry, Gauge

# The interval between measurements, in wall-clock seconds.
CHECK_EVERY_S = 10.0
# Free space is low if it is below both thresholds. The DiskSpaceLow alert uses the same ones.
MIN_FREE_SHARE = 0.1
MIN_FREE_BYTES = 10e9


@dataclass(slots=True)
class Disk:
    """The file system containing a configured directory. Both sizes are 0 while the directory is unavailable."""

    setting: str
    folder: Path
    free_bytes: int = 0
    size_bytes: int = 0

    @property
    def is_low(self) -> bool:
        return self.free_bytes < min(MIN_FREE_SHARE * self.size_bytes, MIN_FREE_BYTES)

    def measure(self) -> None:
        """Update the sizes. This can block indefinitely if a network disk hangs."""
        size = free = 0
        with suppress(OSError):  # the backup itself reports a missing backup directory
            size, _, free = shutil.disk_usage(self.folder)
        self.free_bytes = free
        self.size_bytes = size

    async def keep_measuring(self) -> None:
        """Update the sizes periodically, until cancelled."""
        while True:
            await asyncio.to_thread(self.measure)
            await asyncio.sleep(CHECK_EVERY_S)


def register_disks(folders: Mapping[str, Path | None], registry: CollectorRegistry) -> list[Disk]:
    """Export disk metrics for ``folders``, which maps setting names to optional paths, and return the disks."""
    free = Gauge("gig_disk_free_bytes", "Free disk space, by directory", ["folder"], registry=registry)
    size = Gauge("gig_disk_size_bytes", "Disk size by directory, or 0 if unavailable", ["folder"], registry=registry)

    def register(disk: Disk) -> Disk:
        free.labels(disk.setting).set_function(lambda: disk.free_bytes)
        size.labels(disk.setting).set_function(lambda: disk.size_bytes)
        return disk

    return [register(Disk(setting, folder)) for setting, folder in folders.items() if folder]
