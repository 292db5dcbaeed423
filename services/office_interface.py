"""The boundary between the dispatch backend and the ``office`` package: its web apps and back office.

The backend never imports the office. It finds it through an entry point, as it finds commands, and passes its parts to
the edge, the worker and the road builder. This is an internal boundary, not a plugin API.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING

from services.runtime.extras import find_entry_points

if TYPE_CHECKING:
    from services.edge.http_server import OpenPages
    from services.local.roads import WriteMapFiles
    from services.worker.office_methods import OpenHandlers


@dataclass(frozen=True, slots=True, kw_only=True)
class Office:
    """What the office adds to the backend. Each part is None if the package is absent.

    Attributes:
        open_pages: Loads the HTTP routes of the web apps, for an edge.
        open_handlers: Starts the handlers of the office's RPCs, for a worker process.
        write_map_files: Adds a street map and an address file to a new road network.
    """

    open_pages: OpenPages | None = None
    open_handlers: OpenHandlers | None = None
    write_map_files: WriteMapFiles | None = None


def load_office() -> Office:
    """Return the installed office, or an empty one."""
    return next((entry.load() for entry in find_entry_points("gig.office")), Office())
