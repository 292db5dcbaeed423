"""The market: a deterministic state machine. Commands in, events out; the same log gives the same state."""

from dispatcher.market.couriers.positions import PositionDelta
from dispatcher.market.engine.market import Market
from dispatcher.market.rounds.problem import Round

__all__ = ["Market", "PositionDelta", "Round"]
