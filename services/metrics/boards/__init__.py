"""Dashboards as code, shared by the Dashboards tab and Grafana. `make dashboards` generates the Grafana JSON."""

from services.metrics.boards.couriers import DECISIONS, INCENTIVES, PAY
from services.metrics.boards.market import DISPATCH, OVERVIEW
from services.metrics.boards.parts import Board
from services.metrics.boards.server import CLUSTER, SERVER

BOARDS: tuple[Board, ...] = (OVERVIEW, PAY, INCENTIVES, DISPATCH, DECISIONS, SERVER, CLUSTER)

__all__ = ["BOARDS", "Board"]
