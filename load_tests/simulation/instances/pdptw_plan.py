"""Describe a Li and Lim instance as an input of `gig plan`."""

from __future__ import annotations

from typing import Any

import numpy as np

from load_tests.traces.errors import TraceError
from load_tests.traces.pdptw import Node, PdptwInstance
from matching.planning.consistency import MAX_TASKS

# The planner counts in whole numbers of 32 bits. Times and the length of any solution are scaled to stay below this.
RANGE = 2**30


def plan_input(instance: PdptwInstance) -> dict[str, Any]:
    """Return the input. The id of a task is its node.

    Travel times are rounded up, so each valid plan is also valid without rounding. A vehicle costs more than the
    distance of any solution, so fewer routes always win. Raises TraceError.
    """
    nodes, depot = instance.nodes, instance.nodes[0]
    # The planner checks this too, but only after the matrix has taken gigabytes.
    if (tasks := len(nodes) - 1) > MAX_TASKS:
        raise TraceError(f"{instance.name} has {tasks:,} tasks, and the planner takes at most {MAX_TASKS:,}")
    x, y = np.array([(node.x, node.y) for node in nodes]).T
    distances = np.hypot(x[:, None] - x, y[:, None] - y)
    longest = 2 * len(nodes) * distances.max()
    scale = max(int(RANGE / max(longest, 1, *(node.latest + node.service for node in nodes))), 1)

    def visit(node: Node) -> dict[str, Any]:
        window = [node.earliest * scale, node.latest * scale]
        return {"id": node.node, "location_index": node.node, "service": node.service * scale, "time_windows": [window]}

    vehicle = {
        "start_index": 0,
        "end_index": 0,
        "capacity": [instance.capacity],
        "time_window": [depot.earliest * scale, depot.latest * scale],
        "costs": {"fixed": RANGE},
    }
    return {
        "vehicles": [vehicle | {"id": number} for number in range(min(instance.vehicles, len(nodes) // 2))],
        "shipments": [
            {"amount": [node.demand], "pickup": visit(node), "delivery": visit(nodes[node.delivery])}
            for node in nodes
            if node.delivery
        ],
        "matrices": {"car": {"durations": np.ceil(distances * scale).astype(np.int64).tolist()}},
    }
