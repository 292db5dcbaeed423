"""Find the pickup and drop-off positions of TLC trips, from their taxi zones or their coordinates."""

from collections.abc import Mapping
from dataclasses import dataclass, field

import numpy as np
import pyarrow as pa

from geo.units import Bools, Floats, Ints
from load_tests.random_streams import RngStream, draw_many
from load_tests.traces.columns import to_floats, to_whole_numbers
from load_tests.traces.errors import TraceError
from load_tests.traces.formats.tlc_columns import UNMAPPED_ZONES, ColumnNames
from load_tests.traces.formats.tlc_files import TlcFile
from load_tests.traces.offsets import describe_estimate, place_at_distance
from load_tests.traces.parquet_batches import Batch
from load_tests.traces.schema import Tally
from load_tests.traces.source import MANHATTAN, ReadOptions
from load_tests.traces.taxi_zones import MANHATTAN_ZONES, ZONES_ADVICE, load_zone_points
from load_tests.traces.zones import MAX_ZONE_ID, UNKNOWN_ZONE, ZonePoints

# Latitude and longitude of New York.
CENTRE = (40.7, -74.0)
# The maximum distance from the centre for a valid position. Taximeters without a GPS signal recorded 0.
MAX_OFFSET_DEGREES = 3.0
# The mapped zones beyond Manhattan: the other boroughs and Newark Airport.
OTHER_BOROUGHS = tuple(zone for zone in range(1, min(UNMAPPED_ZONES)) if zone not in MANHATTAN_ZONES)


@dataclass(frozen=True, slots=True)
class TripPlaces:
    """The positions of a batch of trips.

    Attributes:
        points: The pickup's latitude and longitude, followed by the drop-off's. Shape (n, 4).
        problems: A (drop reason, row mask) pair for each way in which positions can be unusable.
        estimates: A row mask for each note about estimated positions.
    """

    points: Floats
    problems: list[tuple[str, Bools]]
    estimates: Mapping[str, Bools] = field(default_factory=dict)

    def note(self, keep: Bools, tally: Tally) -> None:
        """Count the estimated positions of the trips that are kept."""
        for note, rows in self.estimates.items():
            tally.note(note, int(rows[keep].sum()))


def parse_coordinates(table: pa.Table, names: ColumnNames) -> TripPlaces:
    """Return the positions in records that have coordinates instead of zones."""
    points = np.column_stack([to_floats(table[name]) for name in names.places])
    is_near = (np.abs(points - np.tile(CENTRE, 2)) <= MAX_OFFSET_DEGREES).all(axis=1)
    return TripPlaces(points, [("a position is missing or far from New York", ~is_near)])


@dataclass(frozen=True, slots=True)
class TaxiZones:
    """Draws positions in a file's zones. Each depends only on the seed and the row number, so every cut agrees."""

    file: TlcFile
    options: ReadOptions
    pool: ZonePoints

    @classmethod
    def load(cls, file: TlcFile, options: ReadOptions, tally: Tally) -> TaxiZones | None:
        """Load the zones, or return None if the file has coordinates. Raise TraceError if they are unusable."""
        if not file.names.has_zones:
            return None

        pool = load_zone_points(options)
        for repair in pool.repairs:
            tally.note(f"zones: {repair}", 1)
        return cls(file, options, pool)

    def locate(self, batch: Batch, metres: Floats, has_time: Bools) -> TripPlaces:
        """Return a random point in each zone, or at the recorded distance if just one end is in an unmapped zone.

        Args:
            batch: The rows in the selected time range and company.
            metres: The recorded distances, shape (n,), with NaN if they are missing or implausible.
            has_time: A mask of the rows with a request time. The others will be dropped wherever they are.

        Raises:
            TraceError: No zones were given, and a trip starts or ends beyond Manhattan.
        """
        zones = np.column_stack(
            [to_whole_numbers(batch.table[name], 0, MAX_ZONE_ID) for name in self.file.names.places]
        )
        if self.options.zones is None:
            self._require_manhattan(zones[has_time], batch.row_numbers[has_time])

        keys = np.column_stack([2 * batch.row_numbers, 2 * batch.row_numbers + 1])
        draws = draw_many(self.options.seed, RngStream.SAMPLE, keys)
        zone_rows = self.pool.find_rows(zones)
        is_known = zone_rows != UNKNOWN_ZONE
        points = np.where(is_known[..., None], self.pool.pick_points(zone_rows, draws), np.nan)

        is_unmapped = np.isin(zones, UNMAPPED_ZONES)
        estimates = {}
        for end, other, name in ((0, 1, "pickups"), (1, 0, "drop-offs")):
            rows = is_unmapped[:, end] & ~is_known[:, end] & is_known[:, other] & (metres > 0)
            points[rows, end] = place_at_distance(points[rows, other], metres[rows], draws[rows, end])
            estimates[describe_estimate(name)] = rows

        problems = [("a zone is unknown", np.isnan(points).any(axis=(1, 2)))]
        if self.options.zones == MANHATTAN:
            problems.insert(0, ("not within Manhattan", ~np.isin(zones, MANHATTAN_ZONES).all(axis=1)))
        return TripPlaces(points.reshape(-1, 4), problems, estimates)

    def _require_manhattan(self, zones: Ints, row_numbers: Ints) -> None:
        rows, ends = np.nonzero(np.isin(zones, OTHER_BOROUGHS))
        if rows.size:
            raise TraceError(
                f"{self.file.path} has trips outside Manhattan, such as row {row_numbers[rows[0]] + 1} in zone"
                f" {zones[rows[0], ends[0]]}. To keep them, {ZONES_ADVICE}. To keep only the trips within Manhattan,"
                ' pass --zones manhattan. In Python, pass either as zones="..." to read_trace.'
            )
