"""The formats in which cities publish trips."""

from __future__ import annotations

from load_tests.traces.formats.chicago import CHICAGO, ChicagoFormat
from load_tests.traces.formats.tlc import FOR_HIRE, GREEN, HIGH_VOLUME, NEW_YORK, YELLOW

# The time zone of each format's city, by the name of the format.
CITY_ZONES = {known.name: NEW_YORK for known in (HIGH_VOLUME, FOR_HIRE, YELLOW, GREEN)} | {ChicagoFormat.name: CHICAGO}
