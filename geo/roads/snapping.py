"""Move points to the nearest place on a street."""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np
from scipy.spatial import cKDTree

from geo.roads.network import Network
from geo.travel import StraightLine
from geo.units import Floats, Ints

# Segments are cut into pieces of at most this length (m). A point is compared with the pieces whose middles are
# nearest, so it moves at most half of this length farther than it has to.
PIECE_M = 30.0
PIECES_COMPARED = 8
# A place this near to a junction (m) is the junction, from which all its streets can be taken.
AT_JUNCTION_M = 0.5

on_sphere = StraightLine(1.0, (1.0,)).embed


@dataclass(frozen=True, slots=True)
class Places:
    """Places on streets, in columns of length n.

    ``share``: of the section's length, before the place. ``point`` (n, 3): the original point, in metres from the
    centre of the Earth. ``moved_m``: the distance from it.
    """

    section: Ints
    share: Floats
    point: Floats
    moved_m: Floats


class Snapper:
    """An index of the segments of a network."""

    def __init__(self, network: Network) -> None:
        ends = on_sphere(network.segments[..., 0], network.segments[..., 1])
        self._network, self._start, self._along = network, ends[:, 0], ends[:, 1] - ends[:, 0]
        self._squared = np.maximum((self._along**2).sum(axis=1), 1e-9)
        pieces = np.ceil(np.sqrt(self._squared) / PIECE_M).astype(np.int64)
        self._segment = segment = np.repeat(np.arange(pieces.size), pieces)
        middle = (np.arange(segment.size) - (np.cumsum(pieces) - pieces)[segment] + 0.5) / pieces[segment]
        self._tree = cKDTree(self._start[segment] + middle[:, None] * self._along[segment], balanced_tree=False)
        self._compared = min(PIECES_COMPARED, segment.size)

    def places(self, latitude: Floats, longitude: Floats) -> Places:
        """Return the nearest places of points, shape (n,)."""
        network, points = self._network, on_sphere(latitude, longitude)
        near = self._segment[np.reshape(self._tree.query(points, self._compared)[1], (-1, self._compared))]
        offset, along = points[:, None] - self._start[near], self._along[near]
        part = np.clip((offset * along).sum(axis=2) / self._squared[near], 0.0, 1.0)
        squared = ((offset - part[..., None] * along) ** 2).sum(axis=2)
        best = np.arange(len(points)), squared.argmin(axis=1)
        section, shares = network.section[near[best]], network.shares[near[best]]
        share = shares[:, 0] + part[best] * (shares[:, 1] - shares[:, 0])
        is_at_junction = np.minimum(share, 1 - share) * network.metres[section] <= AT_JUNCTION_M
        return Places(section, np.where(is_at_junction, np.rint(share), share), points, np.sqrt(squared[best]))
