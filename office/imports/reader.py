"""Parse uploaded spreadsheets in a child process, so that a slow file cannot stall the market."""

from concurrent.futures import BrokenExecutor

from office.imports.headings import Naming
from office.imports.orders import OrderList, read_orders
from office.imports.sheets import ZIP_MAGIC, build_unreadable_error
from services.runtime.warm_process import WarmProcess

# CSV files up to this size are parsed in-process, which takes only a few milliseconds.
MAX_INLINE_BYTES = 10_000
# The CPU time limit per file in the child process.
CPU_LIMIT_S = 8.0


class OrderReader:
    """Parses files in a killable child process, because even a few KiB of XLSX can keep openpyxl busy for minutes."""

    def __init__(self, limit_s: float = CPU_LIMIT_S) -> None:
        self._process = WarmProcess(call_limit_s=limit_s)
        # Cache the last result, because each page of an import resends the whole file.
        self._last_read: tuple[tuple[bytes, Naming | None, str | None], OrderList] | None = None

    def close(self) -> None:
        self._process.close()

    async def read(self, content: bytes, naming: Naming | None = None, country: str | None = None) -> OrderList:
        """Read the orders in a file, raising InvalidField if it is unusable or takes too long to parse."""
        if len(content) <= MAX_INLINE_BYTES and not content.startswith(ZIP_MAGIC):
            return read_orders(content, naming, country)

        arguments = (content, naming, country)
        if self._last_read is not None and self._last_read[0] == arguments:
            return self._last_read[1]

        try:
            orders = await self._process.run(read_orders, *arguments)
        except TimeoutError, BrokenExecutor:
            raise build_unreadable_error(
                "took too long to read: copy the orders into a new file, or save it as CSV"
            ) from None

        self._last_read = (arguments, orders)
        return orders
