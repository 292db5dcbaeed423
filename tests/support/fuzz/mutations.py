"""Hypothesis strategies that damage a valid file: its raw bytes, or single values, so that parsing gets further."""

import gzip
import io
import json
import math
import re
import zipfile
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import pyarrow as pa
import pyarrow.parquet as pq
from google.protobuf import proto  # type: ignore[attr-defined]  # its types are missing
from hypothesis import strategies as st

from gig.v1 import pb
from tests.support.fuzz.contract import RARELY, changes

# Typical wrong input where a number, a name or a position is expected.
TOKENS = st.sampled_from(
    (
        b"0",
        b"-1",
        b"nan",
        b"inf",
        b"-inf",
        b"1e400",
        b"9" * 30,
        b"-9223372036854775809",
        b"0x7f",
        b"1_000",
        b"",
        b" ",
        b"\x00",
        b"\xff\xfe",
        "\u0663".encode(),
        "\u202e".encode(),
        "\U0001f6b2".encode(),
        b"a" * 5000,
        b"true",
        b"null",
        b"{}",
        b"[]",
        b"[" * 2000,
        b'{"a":' * 500,
        b"'; DROP TABLE event; --",
        b"%s%n",
        b"2026-13-45T99:99:99Z",
        b"../../etc/passwd",
        b"\n",
        b"\r\n",
        b";",
        b'"',
    )
)
NUMBER = re.compile(rb"-?\d{1,18}(\.\d+)?")
# A quoted string, a cell or a word.
WORD = re.compile(rb'"[^"\\\n]*"|[^\s,;="]+')
FACTORS = st.sampled_from((0.999, 1.001, 0.9, 1.1, 0.5, 2.0, 10.0, 0.0, -1.0, 1e3, 1e6, 1e18))
SCALARS = st.one_of(st.none(), st.booleans(), st.integers(), st.floats(), st.text(max_size=8))
JSON_VALUES = SCALARS | st.sampled_from(([], {}, [[]], [1, 2], {"a": 1}, 10**400, "\ud800", "x" * 5000))
CELLS = st.sampled_from((None, 0, 1, -1, 2**31 - 1, 2**40, 2**62, -(2**62), 1e300, math.nan, math.inf, "", "x" * 300))
COLUMN_TYPES = st.sampled_from(
    (
        pa.string(),
        pa.large_string(),
        pa.float64(),
        pa.float32(),
        pa.int64(),
        pa.int32(),
        pa.bool_(),
        pa.date32(),
        pa.timestamp("us"),
        pa.timestamp("ns"),
        pa.timestamp("s", tz="UTC"),
        pa.binary(),
        pa.null(),
    )
)
# A field that the contract does not define, as in an event from a newer version.
UNKNOWN_FIELD = b"\xfa\x3f\x01A"


@dataclass(frozen=True, slots=True)
class Splice:
    """Replaces ``length`` bytes with ``new``. ``thousandths``: their position, in thousandths of the data's length."""

    thousandths: int
    length: int
    new: bytes

    def apply(self, data: bytes) -> bytes:
        """Return the changed data."""
        start = len(data) * self.thousandths // 1000
        return data[:start] + self.new + data[start + self.length :]


SPLICES = st.one_of(
    st.builds(Splice, st.integers(0, 1000), st.just(1), st.binary(min_size=1, max_size=1)),
    st.builds(Splice, st.integers(0, 1000), st.integers(0, 32), TOKENS | st.binary(max_size=32)),
    st.builds(Splice, st.integers(0, 1000), st.just(2**31), st.just(b"")),
)


@st.composite
def damaged(draw: st.DrawFn, name: str, data: bytes) -> bytes:
    """Draw a damaged copy of a file. The ending of ``name`` determines the format."""
    if not draw(RARELY):
        if name.endswith(".gz"):
            return gzip.compress(draw(damaged(name.removesuffix(".gz"), gzip.decompress(data))), 1, mtime=0)
        if name.endswith(".zip"):
            return _archive(draw, data)
        if name.endswith(".parquet") and pq.read_metadata(io.BytesIO(data)).num_rows:
            return _table(draw, data)
        if name.endswith("log"):
            return _log(draw, data)
        if name.endswith("json") and draw(st.booleans()):
            return _document(draw, data)
        if NUMBER.search(data):
            return _text(draw, data)
    for splice in draw(st.lists(SPLICES, min_size=1, max_size=3)):
        data = splice.apply(data)
    return data


def _text(draw: st.DrawFn, data: bytes) -> bytes:
    """Scale a number, or replace a word by a token or by another word of the file."""
    if draw(st.booleans()):
        found = draw(st.sampled_from(list(NUMBER.finditer(data))))
        digits = len(found[0].partition(b".")[2])
        new = f"{float(found[0]) * draw(FACTORS):.{digits}f}".encode()
    else:
        words = st.sampled_from(list(WORD.finditer(data)))
        found = draw(words)
        new = draw(TOKENS | words.map(lambda word: word[0]))
    data = data[: found.start()] + new + data[found.end() :]
    return _text(draw, data) if NUMBER.search(data) and draw(RARELY) else data


def _document(draw: st.DrawFn, data: bytes) -> bytes:
    """Replace or remove one value of a JSON document."""
    document = json.loads(data)
    holder, key = draw(st.sampled_from(list(_members(document))))
    if draw(RARELY):
        del holder[key]
    else:
        holder[key] = draw(JSON_VALUES)
    return json.dumps(document).encode()


def _members(value: Any) -> Iterator[tuple[Any, Any]]:
    """Yield each list or object of a JSON value with each of its keys."""
    if isinstance(value, dict | list):
        keys = value if isinstance(value, dict) else range(len(value))
        for key in keys:
            yield value, key
            yield from _members(value[key])


def _archive(draw: st.DrawFn, data: bytes) -> bytes:
    """Damage one file of a ZIP archive."""
    out = io.BytesIO()
    with zipfile.ZipFile(io.BytesIO(data)) as old, zipfile.ZipFile(out, "w") as new:
        chosen = draw(st.sampled_from(old.namelist()))
        for name in old.namelist():
            new.writestr(
                zipfile.ZipInfo(name), draw(damaged(name, old.read(name))) if name == chosen else old.read(name)
            )
    return out.getvalue()


def _table(draw: st.DrawFn, data: bytes) -> bytes:
    """Change a value, a column or the rows of a Parquet file."""
    table = pq.read_table(io.BytesIO(data))
    out = io.BytesIO()
    index = draw(st.integers(0, table.num_columns - 1))
    name = table.column_names[index]
    column = table.column(index)
    rows = st.integers(0, table.num_rows - 1)

    # Arrow refuses some changes; the file then stays valid.
    with suppress(pa.ArrowException, OverflowError, ValueError):
        match draw(st.sampled_from(("value", "value", "value", "type", "rows", "remove", "repeat"))):
            case "value":
                values = column.to_pylist()
                values[draw(rows)] = draw(CELLS)
                table = table.set_column(index, name, pa.array(values, column.type))
            case "type":
                table = table.set_column(index, name, column.cast(draw(COLUMN_TYPES), safe=False))
            case "rows":
                table = table.take(pa.array(draw(st.lists(rows, max_size=4)), pa.int64()))
            case "remove":
                table = table.remove_column(index)
            case _:
                table = table.append_column(draw(st.sampled_from(table.column_names)), column)

        pq.write_table(table, out, compression="none")
        return out.getvalue()
    return data


def _log(draw: st.DrawFn, data: bytes) -> bytes:
    """Change, remove or repeat one event of a log."""
    file = io.BytesIO(data)
    out = io.BytesIO()
    events = list(iter(lambda: proto.parse_length_prefixed(pb.Event, file), None))
    index = draw(st.integers(0, len(events) - 1))
    event = events[index]

    match draw(st.sampled_from(("body", "body", "body", "time", "newer", "remove", "repeat"))):
        case "body":
            body = getattr(event, event.WhichOneof("body"))
            path, value = draw(changes(body.DESCRIPTOR))
            path.set(body, value)
        case "time":
            event.time.seconds = draw(st.integers(-(2**63), 2**63 - 1))
        case "newer":
            event.ClearField("body")
            event.MergeFromString(draw(st.sampled_from((UNKNOWN_FIELD, b""))))
        case "remove":
            del events[index]
        case _:
            events.insert(index, event)

    for event in events:
        proto.serialize_length_prefixed(event, out)
    return out.getvalue()
