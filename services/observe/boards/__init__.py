"""The Grafana dashboards as code. `make dashboards` writes their JSON."""

from dispatcher.core.complete import known
from services.observe.boards.cluster import CLUSTER
from services.observe.boards.decisions import DECISIONS
from services.observe.boards.dispatch import DISPATCH
from services.observe.boards.market import MARKET
from services.observe.boards.parts import LIMITS, Board
from services.observe.boards.pay import PAY
from services.observe.boards.ratings import RATINGS
from services.observe.boards.server import SERVER

BOARDS: tuple[Board, ...] = (MARKET, DISPATCH, PAY, RATINGS, DECISIONS, SERVER, CLUSTER)
known(
    LIMITS,
    {(board.uid, panel.title) for board in BOARDS for row in board.rows for panel in row.panels},
    "thresholds of panels",
)

__all__ = ["BOARDS", "Board"]
