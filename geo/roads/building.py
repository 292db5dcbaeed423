"""Build a road network from streets."""

from __future__ import annotations

from dataclasses import dataclass, replace

import numpy as np

from geo.roads.islands import Island, islands_of
from geo.roads.network import Network, cost_of
from geo.roads.sections import sections_of
from geo.roads.streets import Streets
from geo.roads.turns import turns_of


@dataclass(frozen=True, slots=True)
class Built:
    """A network and what its user should know about it.

    ``dead_end_metres``: of one-way streets from which no route leads back. ``restrictions``, ``unused_restrictions``:
    how many turn restrictions apply, and how many are left out.
    """

    network: Network
    islands: list[Island]
    dead_end_metres: float
    restrictions: int
    unused_restrictions: int


def build(streets: Streets) -> Built:
    """Return the network of at least one way. It has no segments if no route leads back to any street."""
    sections = sections_of(streets)
    turns = turns_of(streets, sections)
    is_open = np.isfinite(sections.seconds)
    edges = np.concatenate([np.stack([turns.leaves[is_open], turns.arrives[is_open]], axis=1), turns.edges])
    costs = np.concatenate([cost_of(sections.seconds, sections.metres[:, None])[is_open], np.zeros(len(turns.edges))])
    # Keep the cheapest of parallel edges: a sparse matrix would add them up.
    by_cost = np.argsort(costs, kind="stable")
    edges, cheapest = np.unique(edges[by_cost], axis=0, return_index=True)
    whole = Network(
        edges=edges,
        costs=costs[by_cost][cheapest],
        metres=sections.metres,
        seconds=sections.seconds,
        leaves=turns.leaves,
        arrives=turns.arrives,
        origins=turns.origins,
        destinations=turns.destinations,
        segments=sections.segments,
        section=sections.section,
        shares=sections.shares,
    )
    islands, is_usable = islands_of(whole, [streets.ways[way].name for way in sections.way.tolist()])
    kept = is_usable[whole.section]
    fragments_m = sum(island.metres for island in islands if island.is_fragment)
    return Built(
        replace(whole, segments=whole.segments[kept], section=whole.section[kept], shares=whole.shares[kept]),
        islands,
        max(float(whole.metres[~is_usable].sum()) - fragments_m, 0.0),
        turns.restrictions,
        len(streets.restrictions) - turns.restrictions + streets.unread_restrictions,
    )
