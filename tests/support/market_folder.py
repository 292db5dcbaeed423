"""A folder from `gig init`, and its server, as an operator runs them."""

import asyncio
import re
import shutil
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from load_tests.load_generator.processes.server import ServerProcess, copy_empty_database, make_scratch_directory
from services.local.ports import free_port
from tests.support.street_maps import write_village
from tests.support.times import AT_START

# The options of a co-operative in the village of street_maps.
OPTIONS = (
    "--city",
    "Gridley",
    "--time-zone",
    "Europe/Andorra",
    "--currency",
    "EUR",
    "--tax",
    "4.5",
    "--kind",
    "delivery",
    "--vehicles",
    "bicycle",
    "--price",
    "6",
    "--price-per-km",
    "1.20",
    "--pay",
    "4.50",
    "--pay-per-km",
    "0.90",
)


class MarketFolder:
    """``url``: the address of the server's pages. ``server``: has the folder's settings, free ports and START."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._grpc = f"127.0.0.1:{free_port()}"
        http = f"127.0.0.1:{free_port()}"
        self.url = f"http://{http}"
        flags = "--config", str(path / "gig.toml"), "--grpc-address", self._grpc, "--http-address", http
        self.server = ServerProcess(AT_START, *flags, data_dir=None, output=path / "server.log")

    async def gig(self, *arguments: str) -> str:
        """Run a command in the folder, and return what it prints."""
        pipe = asyncio.subprocess.PIPE
        process = await asyncio.create_subprocess_exec(
            sys.executable, "-m", "services", *arguments, cwd=self.path, stdin=pipe, stdout=pipe, stderr=pipe
        )
        printed, errors = await process.communicate()
        assert process.returncode == 0, errors.decode()
        return printed.decode()

    async def init(self, *options: str) -> None:
        """Run `gig init` with the village's extract, and give the settings a free port."""
        await self.gig("init", *OPTIONS, *options, "--extract", str(write_village(self.path / "village.osm")))
        self.edit("gig.toml", "127.0.0.1:50051", self._grpc)
        (self.path / "data").mkdir(exist_ok=True)
        copy_empty_database(self.path / "data")

    def edit(self, name: str, old: str, new: str) -> None:
        """Replace a text in one of the folder's files."""
        text = (self.path / name).read_text("utf-8")
        assert old in text
        (self.path / name).write_text(text.replace(old, new), "utf-8")

    def links(self) -> list[str]:
        """Return the links for the first operator that the server has printed, in all of its starts."""
        return re.findall(r"http\S+#code=\S+", (self.path / "server.log").read_text("utf-8"))


@asynccontextmanager
async def new_market(*options: str) -> AsyncIterator[MarketFolder]:
    """Yield a folder from `gig init`, whose server the caller starts. Afterwards, stop it and delete the folder."""
    folder = MarketFolder(make_scratch_directory())
    try:
        await folder.init(*options)
        yield folder
    finally:
        await folder.server.stop()
        shutil.rmtree(folder.path)
