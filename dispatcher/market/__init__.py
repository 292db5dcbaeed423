"""The market: a deterministic state machine. Commands in, events out; the same log gives the same state.

``engine`` runs it, ``queries`` reads it, and each other folder holds one feature. In a feature, ``decide`` turns
commands into events, ``apply`` changes the state by events, ``state`` defines what the market keeps, and ``snapshot``
saves it. The other modules hold the rules of the feature.
"""

from dispatcher.market.couriers.positions import PositionDelta
from dispatcher.market.engine.market import Market
from dispatcher.market.rounds.problem import Round

__all__ = ["Market", "PositionDelta", "Round"]
