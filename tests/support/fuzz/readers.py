"""All file readers, each with valid sample files and the errors that it may raise."""

import gzip
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from dispatcher import policy
from dispatcher.core.errors import PolicyError
from dispatcher.log.ack_log import AckLogError, read_ack_log
from dispatcher.log.audit import find_acts
from dispatcher.log.backup import BackupError, find_parts, read_parts
from dispatcher.log.event_texts import as_data as event_data
from dispatcher.log.event_texts import format_event_line
from dispatcher.log.files import LogFileError, read_log
from dispatcher.log.verification import LogVerifier
from dispatcher.measures import CATALOGUE, Measures, Reading
from dispatcher.measures.report import serialise_reading
from geo.zones.documents import ZoneError, read_document
from geo.zones.geojson import zones_from_geojson
from load_tests.simulation.behaviour import settings as behaviours
from load_tests.simulation.instances.cargo import read_routes
from load_tests.simulation.instances.mdrp_check import read_solution
from load_tests.simulation.instances.meal_days_check import read_steps
from load_tests.traces.cargo import read_instance
from load_tests.traces.errors import TraceError
from load_tests.traces.reading import read_trace
from load_tests.traces.source import ReadOptions
from load_tests.traces.zones import read_zones
from services.edge.auth.issuing import read_private_key
from services.edge.auth.keys import KeysError, read_keys
from services.runtime.settings import SettingsError, resolve
from tests.support.fuzz import samples
from tests.support.fuzz.samples import Files, encoded


@dataclass(frozen=True, slots=True)
class Reader:
    """A reader of files to fuzz.

    ``samples``: valid sets of files. ``read``: reads their folder. ``errors``: the errors that the reader may raise.
    """

    samples: Callable[[], list[Files]]
    read: Callable[[Path], object]
    errors: tuple[type[Exception], ...]


def _trace(name: str, format_name: str) -> Callable[[Path], object]:
    return lambda folder: read_trace(folder / name, ReadOptions(), format_name)


def _taxis(name: str, format_name: str) -> Callable[[Path], object]:
    return lambda folder: read_trace(folder / name, ReadOptions(zones=folder / "zones.csv"), format_name)


def _zones(name: str) -> Callable[[Path], object]:
    return lambda folder: read_zones(folder / name, 1)


MAX_LOG_S = 366 * 86_400


def _read_by_commands(log: Path) -> None:
    """Read a log as `gig log check`, `gig ledger check`, `gig log show` and `gig log audit` do."""
    verifier = LogVerifier()
    for event in read_log(log):
        verifier.check(event)
        format_event_line(event)
        json.dumps(event_data(event))
        list(find_acts(event))
    verifier.finish()


def _measure(log: Path) -> None:
    """Compute the measures of a log. `gig measures` reports the first event that cannot be counted.

    Stops at an event long after the first one, because measures count every hour, which is slow over decades.
    """
    measures = Measures()
    end_s = 0
    for event in read_log(log):
        end_s = end_s or event.time.seconds + MAX_LOG_S
        if event.time.seconds > end_s:
            return
        try:
            measures.apply(event)
        except Exception:  # a damaged event can raise any exception
            return
    serialise_reading(Reading(measures), CATALOGUE)


TRACE = (TraceError,)
KEYS = (KeysError,)
READERS: Mapping[str, Reader] = {
    "policy": Reader(
        partial(samples.presets, "dispatcher.policy.presets"),
        lambda folder: policy.load(str(folder / "file")),
        (PolicyError,),
    ),
    "geojson": Reader(
        samples.zones_geojson, lambda folder: zones_from_geojson(read_document(folder / "file.json")), (ZoneError,)
    ),
    "settings": Reader(
        partial(encoded, {"file": samples.SETTINGS}), lambda folder: resolve({}, folder / "file"), (SettingsError,)
    ),
    "behaviour": Reader(
        partial(samples.presets, "load_tests.simulation.behaviour.presets"),
        lambda folder: behaviours.load(str(folder / "file")),
        TRACE,
    ),
    "keys": Reader(samples.key_set, lambda folder: read_keys(folder / "file.json"), KEYS),
    "keys-pem": Reader(samples.public_keys, lambda folder: read_keys(folder / "file"), KEYS),
    "private-key": Reader(samples.private_keys, lambda folder: read_private_key(folder / "file"), KEYS),
    "ack-log": Reader(
        partial(encoded, {"file": samples.ACK_LOG}), lambda folder: list(read_ack_log(folder / "file")), (AckLogError,)
    ),
    "log": Reader(lambda: [{"log": samples.log()}], lambda folder: list(read_log(folder / "log")), (LogFileError,)),
    "log-commands": Reader(
        lambda: [{"log": samples.log()}], lambda folder: _read_by_commands(folder / "log"), (LogFileError,)
    ),
    "log-measures": Reader(lambda: [{"log": samples.log()}], lambda folder: _measure(folder / "log"), (LogFileError,)),
    "log-gz": Reader(
        lambda: [{"log.gz": gzip.compress(samples.log())}],
        lambda folder: list(read_log(folder / "log.gz")),
        (LogFileError,),
    ),
    "backup": Reader(samples.backup, lambda folder: list(read_parts(find_parts(folder))), (BackupError, LogFileError)),
    "trace-log": Reader(lambda: [{"log": samples.log()}], _trace("log", "log"), TRACE),
    "trace-csv": Reader(partial(encoded, samples.PLAIN), _trace("file.csv", "csv"), TRACE),
    "trace-chicago-tnp": Reader(
        partial(encoded, {"file.csv": samples.CHICAGO}), _trace("file.csv", "chicago-tnp"), TRACE
    ),
    "trace-tlc-hvfhv": Reader(samples.records(""), _taxis("file.parquet", "tlc-hvfhv"), TRACE),
    "trace-tlc-fhv": Reader(samples.records(""), _taxis("file.parquet", "tlc-fhv"), TRACE),
    "trace-csv-layout": Reader(partial(encoded, samples.SHEET), _trace("file.csv", "csv"), TRACE),
    "trace-tlc-yellow": Reader(samples.records("tpep"), _taxis("file.parquet", "tlc-yellow"), TRACE),
    "trace-tlc-green": Reader(samples.records("lpep"), _taxis("file.parquet", "tlc-green"), TRACE),
    "trace-tlc-yellow-csv": Reader(samples.taxi_csv, _taxis("file.csv", "tlc-yellow"), TRACE),
    "trace-mdrp": Reader(
        partial(encoded, samples.MDRP), lambda folder: read_trace(folder, ReadOptions(), "mdrp"), TRACE
    ),
    "trace-eleme": Reader(partial(encoded, samples.ELEME), _trace("", "eleme"), TRACE),
    "trace-rappi": Reader(partial(encoded, samples.RAPPI), _trace("", "rappi"), TRACE),
    "trace-pdptw": Reader(
        lambda: encoded(samples.LI_LIM) + encoded(samples.SARTORI_BURIOL), _trace("day.txt", "pdptw"), TRACE
    ),
    "trace-parquet": Reader(lambda: [samples.converted()], _trace("trace", "parquet"), TRACE),
    "trace-cargo": Reader(partial(encoded, samples.CARGO), _trace("day.instance", "cargo"), TRACE),
    "trace-worker-archive": Reader(samples.worker_archive, _trace("file.zip", "worker-archive"), TRACE),
    "trace-worker-files": Reader(samples.worker_files, _trace("", "worker-archive"), TRACE),
    "mdrp-solution": Reader(partial(encoded, samples.MDRP_SOLUTION), read_solution, TRACE),
    "judged-solution": Reader(partial(encoded, samples.STEPS), read_steps, TRACE),
    "cargo": Reader(partial(encoded, samples.CARGO), lambda folder: read_instance(folder / "day.instance"), TRACE),
    "cargo-solution": Reader(partial(encoded, samples.ROUTES), read_routes, TRACE),
    "zones-csv": Reader(partial(encoded, {"file.csv": samples.CENTROIDS}), _zones("file.csv"), TRACE),
    "zones-geojson": Reader(samples.trace_zones_geojson, _zones("file.geojson"), TRACE),
    "zones-shp": Reader(lambda: [samples.shapes()], _zones("file.shp"), TRACE),
    "zones-zip": Reader(samples.archive, _zones("file.zip"), TRACE),
}
