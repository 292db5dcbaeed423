"""Update a job when its spreadsheet row is re-imported. Only the values that the file has changed are applied."""

from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from datetime import date
from operator import attrgetter
from zoneinfo import ZoneInfo

from google.protobuf.field_mask_pb2 import FieldMask
from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core.errors import InvalidField, WrongState
from dispatcher.core.ids import keyed_hash, pack
from dispatcher.core.messages import copy_message, value_name
from dispatcher.core.time_zones import to_local_day
from dispatcher.core.times import timestamp_us
from dispatcher.market.job_model.orders import ONE_PARCEL, ONE_PERSON, to_job_spec
from geo.travel.models import scalar_great_circle_m
from gig.v1 import pb
from office.addresses.parsing import find_house_number, has_note, is_flat_note, split_note
from office.imports.columns import COLUMNS, WINDOWS
from office.imports.orders import to_reference_identity
from services.routing.street_names import to_terms

# Positions this close count as unchanged, because a spreadsheet may round coordinates.
ROUNDING_M = 2.0
_ENUMS = {"proof": pb.ProofKind, "goods": pb.Goods}
DIGEST_BYTES = 8
# The flat or floor at the end of an address is hashed under this key, because changing it does not move the pin.
_ADDRESS_NOTE = "address_note"


def hash_cells(spec: pb.JobSpec, columns: Collection[str], key: bytes) -> dict[str, bytes]:
    """Return a keyed hash of each value that a file sets, by COLUMNS key. ``spec`` is a row before geocoding.

    Parsed values are hashed, so that it makes no difference how a spreadsheet program formats them.
    """
    address_note = split_note(spec.dropoff.address)[1]
    texts = {_ADDRESS_NOTE: [address_note]}
    for column in _select_compared_columns(columns):
        value = attrgetter(_get_path(column, spec.kind))(spec)
        if isinstance(value, pb.Place):
            address = value.address if column == "pickup" else split_note(value.address)[0]
            texts[column] = [address.casefold(), f"{value.position.latitude:.7f} {value.position.longitude:.7f}"]
            texts[column].append("" if address else value.label)
        else:
            texts[column] = [_format_value(column, value), address_note if column == "notes" else ""]
    return {column: keyed_hash(key, pack([column, *parts]), DIGEST_BYTES) for column, parts in texts.items()}


def apply_corrections(
    old_spec: pb.JobSpec, row_spec: pb.JobSpec, columns: Collection[str], now_us: int, unchanged: Collection[str] = ()
) -> tuple[pb.JobSpec, list[pb.RowDifference]]:
    """Apply a re-imported row's values to its job's spec.

    Args:
        old_spec: The job's current spec.
        row_spec: The spec parsed from the row.
        columns: The COLUMNS keys that are present in the file.
        now_us: The current market time.
        unchanged: The keys whose values are the same as when the job was last imported.

    Returns:
        A corrected copy of ``old_spec``, and a difference for each changed field.
    """
    row_spec = copy_message(row_spec)
    row_spec.goods = row_spec.goods or old_spec.goods
    if not row_spec.load.ListFields():
        row_spec.load.CopyFrom(ONE_PERSON if old_spec.kind == pb.JOB_KIND_RIDE else ONE_PARCEL)
    if timestamp_us(row_spec.pickup_after) <= now_us:
        row_spec.ClearField("pickup_after")

    # An address can end with a note, such as a flat or floor. If there is no notes column, merge it into the old notes.
    is_delivery = old_spec.kind != pb.JOB_KIND_RIDE
    if is_delivery and "address" in columns and _ADDRESS_NOTE not in unchanged and "notes" not in columns:
        old_notes = old_spec.content.dropoff.instructions
        address_notes = row_spec.content.dropoff.instructions
        if not has_note(old_notes, address_notes):
            row_spec.content.dropoff.instructions = _merge_notes(old_notes, address_notes)
            columns = [*columns, "notes"]

    if max(timestamp_us(old_spec.pickup_after), timestamp_us(row_spec.pickup_after)) <= now_us:
        unchanged = [*unchanged, "pickup_after"]  # neither time is in the future, so both ask for an immediate pickup

    new_spec = copy_message(old_spec)
    differences = []
    for key in _select_compared_columns(columns):
        path = _get_path(key, old_spec.kind)
        old_value = attrgetter(path)(old_spec)
        new_value = attrgetter(path)(row_spec)
        if key in unchanged or old_value == new_value:
            continue

        if "." in path:  # FieldMask skips the fields of an unset message
            parent_path = path.rpartition(".")[0]
            attrgetter(parent_path)(row_spec).SetInParent()
        FieldMask(paths=[path]).MergeMessage(
            row_spec, new_spec, replace_message_field=True, replace_repeated_field=True
        )
        differences.append(
            pb.RowDifference(field=key, old=_format_value(key, old_value), new=_format_value(key, new_value))
        )

    return new_spec, differences


def get_job_day(job: pb.Job, zone: ZoneInfo) -> date:
    """Return the local date of a job's first time constraint, or the date it was placed if it has none."""
    return find_booked_day(job, zone) or to_local_day(timestamp_us(job.place_time), zone)


def get_job_identity(job: pb.Job, zone: ZoneInfo) -> tuple[str, ...]:
    """Return the identity that a row with this job's reference and date has."""
    return (*to_reference_identity(job.reference, find_booked_day(job, zone)), "0")


def find_booked_day(job: pb.Job, zone: ZoneInfo) -> date | None:
    """Return the local date of a job's first time constraint, or None if it has none."""
    spec = to_job_spec(job)
    times = (spec.pickup_after, spec.pickup_before, spec.dropoff_after, spec.dropoff_before)
    return next((to_local_day(at_us, zone) for at_us in map(timestamp_us, times) if at_us), None)


def _merge_notes(old_notes: str, new_notes: str) -> str:
    """Merge two comma-separated lists of notes, new ones first. A new flat or floor replaces the old one."""
    notes = new_notes.split(", ")
    has_new_flat = any(is_flat_note(note) for note in notes)

    for note in old_notes.split(", "):
        if note and not (has_new_flat and is_flat_note(note)):
            notes.append(note)
    return ", ".join(dict.fromkeys(notes))


@contextmanager
def keep_unchanged_place(job_place: pb.Place, row_place: pb.Place) -> Iterator[None]:
    """Wrap the geocoding of ``row_place``, and overwrite it with ``job_place`` if the row's place is unchanged.

    This preserves manual work, such as moving a pin on the map or choosing between matches for an ambiguous address.
    A geocoding error is suppressed if the job's label contains the row's address.
    """
    address = row_place.address
    try:
        yield
    except InvalidField, WrongState:
        if not _is_part_of_label(address, job_place.label):
            raise
        is_same = True
    else:
        if address:
            is_same = job_place.label in (address, row_place.label)
        else:
            start = job_place.position
            end = row_place.position
            distance_m = scalar_great_circle_m(start.latitude, start.longitude, end.latitude, end.longitude)
            is_same = distance_m <= ROUNDING_M and row_place.label in ("", job_place.label)

    if is_same:
        row_place.CopyFrom(job_place)


def _is_part_of_label(address: str, label: str) -> bool:
    """Return whether a label contains every word of an address."""
    text, _ = split_note(address)
    label_text, _ = split_note(label)

    # The terms for house 12 are a proper subset of those for 12a, which is a different house.
    house_terms = _get_house_number_terms(text)
    label_house_terms = _get_house_number_terms(label_text)
    if house_terms and house_terms < label_house_terms:
        return False

    return set(to_terms(text)) <= set(to_terms(label))


def _get_house_number_terms(address: str) -> set[str]:
    house_number = find_house_number(address, to_terms(address), expected="")
    return set(to_terms(house_number))


def _get_path(key: str, kind: pb.JobKind.ValueType) -> str:
    """Return a column's JobSpec path. A ride's contact is at the pickup."""
    path = COLUMNS[key].field
    return path.replace("content.dropoff", "content.pickup") if kind == pb.JOB_KIND_RIDE else path


def _select_compared_columns(columns: Collection[str]) -> Iterator[str]:
    """Yield the COLUMNS keys for the fields that the file sets, either directly or through another column."""
    keys = {*columns} - {"reference", "client", "latitude", "longitude"}
    if "latitude" in columns:
        keys.add("address")
    if "first_name" in columns:
        keys.add("contact")
    keys |= {key for window in keys & WINDOWS.keys() for key in WINDOWS[window]}

    yield from (key for key, column in COLUMNS.items() if key in keys and column.field)


def _format_value(key: str, value: pb.Place | Timestamp | Iterable[pb.Item] | int | str) -> str:
    if isinstance(value, pb.Place):
        return value.label or f"{value.position.latitude:.5f}, {value.position.longitude:.5f}"
    if isinstance(value, Timestamp):
        return value.ToJsonString() if value.seconds else ""
    if not isinstance(value, int | str):
        return ", ".join(f"{item.quantity or 1} × {item.title}" for item in value)
    if key in _ENUMS:
        return value_name(_ENUMS[key], int(value)) if value else ""
    return str(value)
