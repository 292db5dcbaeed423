"""The market: a deterministic state machine. Commands in, events out; the same log gives the same state.

Its folders are layers, and each imports only from those below it: ``queries`` reads a market and ``engine`` runs it;
the features follow; ``shared``, ``travel``, ``state`` and ``job_model`` serve all of them. In a feature, ``apply``
changes the state by events, and the other modules decide.
"""

from dispatcher.market.engine.market import Market
from dispatcher.market.rounds.problem import Round
from dispatcher.market.state.positions import PositionDelta

__all__ = ["Market", "PositionDelta", "Round"]
