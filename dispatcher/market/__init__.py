"""The business logic of a market, which is a city or region with its own jobs, couriers and policy.

Each market is event-sourced: commands produce events, and replaying the same events always rebuilds the same state. The
subpackages are layered, and each imports only from those below it:

- ``queries`` reads a market, and ``engine`` runs it.
- Feature packages such as ``jobs`` and ``couriers`` contain the business rules. In each one, ``apply`` updates the
  state from events, while the other modules decide which events to emit.
- ``shared``, ``travel``, ``state`` and ``job_model`` provide common code for the layers above.
"""

from importlib import import_module
from typing import TYPE_CHECKING

__all__ = ["Market", "PositionDelta", "Round"]

if TYPE_CHECKING:
    from dispatcher.market.engine.market import Market
    from dispatcher.market.rounds.problem import Round
    from dispatcher.market.state.positions import PositionDelta
else:

    def __getattr__(name: str) -> type:
        """Import the engine lazily, so that applications can use ``job_model`` without loading the solvers."""
        modules = {"Market": "engine.market", "PositionDelta": "state.positions", "Round": "rounds.problem"}
        if name not in modules:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(f"{__name__}.{modules[name]}"), name)
