"""Begin the slow parts of a server's start in other processes, while this one still imports the server."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from services.runtime.embedded_postgres import EmbeddedPostgres
from services.runtime.settings import Settings

if TYPE_CHECKING:
    from matching.solve.solver_processes import SolverProcesses


@dataclass(frozen=True, slots=True)
class HeadStart:
    """The parts that are starting. ``postgres``: not ready yet; None if the settings name a database."""

    postgres: EmbeddedPostgres | None
    solver: SolverProcesses


@contextmanager
def head_start(settings: Settings) -> Iterator[HeadStart]:
    """Begin to create or recover the database, and start a solver process. Undo what the server has not used."""
    with ExitStack() as begun:
        postgres = None
        if not settings.database_url:
            postgres = EmbeddedPostgres(settings.data_dir, settings.postgres_bin)
            begun.enter_context(postgres.preparing())
        # Only now, because it imports NumPy, and initdb can run meanwhile.
        from matching.solve.solver_processes import SolverProcesses

        solver = begun.enter_context(closing(SolverProcesses(settings.solver_processes)))
        # Only one, because more would slow down the server's start. The others start when a market is loaded.
        solver.warm_up(1)
        yield HeadStart(postgres, solver)
