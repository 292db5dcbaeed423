"""The market: a deterministic state machine. Commands in, events out; the same log gives the same state.

Its folders are layers, and each imports only from those below it: ``queries`` reads a market and ``engine`` runs it;
the features follow; ``shared``, ``travel``, ``state`` and ``job_model`` serve all of them. In a feature, ``apply``
changes the state by events, and the other modules decide.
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
        """Import the engine on first use, so that a program can use ``job_model`` without the solvers."""
        modules = {"Market": "engine.market", "PositionDelta": "state.positions", "Round": "rounds.problem"}
        if name not in modules:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module(f"{__name__}.{modules[name]}"), name)
