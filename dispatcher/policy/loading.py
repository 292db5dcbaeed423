"""Load and validate policies from built-in presets and TOML files."""

import os
import re
from collections.abc import Collection, Iterator, Sequence
from functools import cache
from importlib import resources
from operator import attrgetter
from pathlib import Path
from typing import Any

from google.protobuf import json_format

from dispatcher.core.errors import InvalidField, PolicyError
from dispatcher.core.formatting import shorten_for_error
from dispatcher.core.messages import copy_message, get_descriptor
from dispatcher.core.money import is_currency
from dispatcher.core.price_lists import EXTRA_KEY, get_row_key
from dispatcher.core.times import duration_us, timestamp_us
from dispatcher.core.toml_files import parse_toml, read_toml_text
from dispatcher.core.validation import Violation, find_message_violations
from dispatcher.core.validation.json_values import find_json_violations
from dispatcher.policy.defaults import fill_in, get_policy_time_zone
from dispatcher.policy.durations import convert_durations, shorten_limits, to_api_duration
from dispatcher.policy.overrides import Tables, apply_overrides
from dispatcher.policy.recorded_amounts import RECORDED, adapt_to_statute, reject_ignored_changes, uses_recorded_amounts
from dispatcher.policy.retention import inherit_retention, limit_inherited_coarsening
from dispatcher.policy.statutes import is_statutory, statutes
from dispatcher.policy.tariff_rules import find_tariff_violations, is_day
from dispatcher.policy.travel_model import inherit_travel_model
from gig.v1 import pb

DEFAULT = "plain"
# Starts an option of a simulated variant, such as "+statute=" in "plain+statute=nyc-tlc".
VARIANT_OPTION = re.compile(r"\+(\w+)=")
# Name prefixes of the presets that are only for replays.
REPLAY_PRESETS = ("cargo", "mdrp", RECORDED)
# The fields that uniquely identify a row in each list. Lists that are not included here may contain duplicates.
ROW_KEYS = {
    "fares": ("kind", "name"),
    "fares.extras": EXTRA_KEY,
    "fares.distance_bands": ("from_metres",),
    "pays": ("kind", "name"),
    "pays.extras": EXTRA_KEY,
    "pays.distance_bands": ("from_metres",),
    "capacities": ("vehicle_type",),
    "travel.vehicle_speeds": ("vehicle_type",),
    "work.costs": ("vehicle_type",),
    "cancellations": ("kind", "by", "fault", "state"),
    "expenses": ("kind",),
    "standing.rules": ("name",),
    "ratings.exclusions.tags": ("tag",),
}
# The types of work that a floor can count, keyed by settlement period.
_COUNTED = {
    pb.SETTLED_BY_JOB: [pb.COUNTED_WORK_ENGAGED, pb.COUNTED_WORK_TRIP],
    pb.SETTLED_BY_SHIFT: [pb.COUNTED_WORK_ONLINE, pb.COUNTED_WORK_PLANNED],
    pb.SETTLED_BY_PAY_PERIOD: [
        pb.COUNTED_WORK_ONLINE,
        pb.COUNTED_WORK_ENGAGED,
        pb.COUNTED_WORK_TRIP,
    ],
}


@cache
def preset_names() -> tuple[str, ...]:
    """Return the names of the built-in presets."""
    files = resources.files("dispatcher.policy").joinpath("presets").iterdir()
    return tuple(sorted(file.name.removesuffix(".toml") for file in files if file.name.endswith(".toml")))


def operator_presets() -> list[str]:
    """Return the names of the presets intended for real markets, excluding those for replays."""
    return [name for name in preset_names() if not name.startswith(REPLAY_PRESETS)]


def preset(name: str, running: pb.Policy | None = None) -> pb.Policy:
    """Return a copy of a built-in preset. Raise PolicyError if the name is unknown. See ``parse`` for ``running``."""
    if name not in preset_names():
        raise PolicyError(
            f"there is no preset {shorten_for_error(name)!r}. The presets are {', '.join(operator_presets())}"
        )
    return copy_message(_load_preset(name)) if running is None else apply_changes(running, {"extends": name}, name)


def load(name_or_path: str, running: pb.Policy | None = None) -> pb.Policy:
    """Load a policy from a preset name or the path to a TOML file. See ``parse`` for ``running``.

    Raises:
        PolicyError: The file is unreadable or invalid. The error lists every invalid field.
    """
    if name_or_path in preset_names():
        return preset(name_or_path, running)

    if VARIANT_OPTION.search(name_or_path) and not os.path.isfile(name_or_path):
        raise PolicyError(
            f"policy {name_or_path!r}: plugins and +NAME=VALUE options are for simulation only, as in `gig replay`"
        )
    return parse(_read_file(Path(name_or_path)), name_or_path, running, Path(name_or_path))


def load_with_statute(name_or_path: str, statute: str, running: pb.Policy | None = None) -> pb.Policy:
    """Load a policy as ``load`` does, with a law's pay floors instead of those of any other law."""
    load(name_or_path, running)  # report the policy's own errors under its own name
    current_tables = {} if running is None else _to_tables(running)
    origin = f"{name_or_path}+statute={statute}"
    return _build_policy(current_tables, {"extends": name_or_path, "statute": statute}, origin, [Path()])


def _read_file(path: Path) -> str:
    try:
        return read_toml_text(path)
    except (OSError, ValueError) as error:
        raise PolicyError(
            f"cannot read policy {str(path)!r} ({error}). The presets are {', '.join(operator_presets())}"
        ) from error


@cache
def _load_preset(name: str) -> pb.Policy:
    return parse(_read_preset(name), name)


def parse(text: str, origin: str, running: pb.Policy | None = None, path: Path | None = None) -> pb.Policy:
    """Parse a policy from TOML. Keys are the protobuf field names, and durations are strings such as "2h".

    Args:
        text: The TOML source. ``extends = "plain"`` inherits from a preset, and ``remove = ["surge"]`` drops inherited
            parameters (see the ``overrides`` module). ``statute = "prop22"`` or ``"prop22/Oakland"`` imports a law's
            pay floors, and ``new_rates = [{floor = 0, ...}]`` appends rates to a floor.
        origin: The file or preset name to use in error messages.
        running: The policy of the market that this one is for. Its travel model and retention replace the preset's.
        path: The file that the text is from. Only with this can ``extends`` specify another file, relative to this one.

    Raises:
        PolicyError: The policy is invalid. The error lists every invalid field.
    """
    tables = _parse_toml(text, origin)
    current_tables = {} if running is None else _select_for_file(_to_tables(running), tables)
    return _build_policy(current_tables, tables, origin, [path] if path else [])


def apply_changes(policy: pb.Policy, changes: str | Tables, origin: str = "changes") -> pb.Policy:
    """Return a copy of a policy with the given changes applied.

    Args:
        policy: The policy to start from. If the changes use ``extends``, only its travel model and retention are kept.
        changes: TOML source or parsed tables, containing only the parameters to change.
        origin: The file or preset name to use in error messages.

    Raises:
        PolicyError: The changes are invalid, or they result in an invalid policy.
    """
    if isinstance(changes, str):
        changes = _parse_toml(changes, origin)
    return _build_policy(_to_tables(policy), changes, origin, [])


def _to_tables(policy: pb.Policy) -> Tables:
    return json_format.MessageToDict(policy, preserving_proto_field_name=True)


def _select_for_file(running: Tables, file_tables: Tables) -> Tables:
    """Return the market's tables that a file can inherit from. If it extends nothing, that is only the retention."""
    return running if "extends" in file_tables else inherit_retention({}, running)


def _parse_toml(text: str, origin: str) -> Tables:
    """Parse TOML source, raising PolicyError if it is malformed."""
    try:
        return parse_toml(text)
    # ValueError covers both invalid TOML and integers that exceed Python's digit limit.
    except ValueError as error:
        raise PolicyError(f"{origin}: {error}") from error


def _build_policy(current_tables: Tables, changes: Tables, origin: str, files: Sequence[Path]) -> pb.Policy:
    """Apply a file's tables to ``current_tables`` and return the resulting policy. Raise PolicyError if invalid."""
    tables = _resolve_tables(current_tables, changes, origin, files)
    policy = _parse_tables(tables, origin)

    try:
        validate_policy(policy, origin)
    except (ValueError, OverflowError) as error:
        raise PolicyError(f"{origin}: {error}") from error
    except PolicyError as error:
        removed_paths = [path for path in changes.get("remove", ()) if _value_at(tables, path) is None]
        violations = [
            (field, "is required, and cannot be removed" if field in removed_paths else shorten_limits(violation))
            for field, violation in error.violations
        ]
        raise PolicyError.from_violations(origin, violations) from None

    # Not part of ``validate_policy``: an existing market may use a non-ISO code, and cannot change its currency.
    if policy.currency_code != current_tables.get("currency_code") and not is_currency(policy.currency_code):
        raise PolicyError.from_violations(
            origin, [("currency_code", f"{policy.currency_code} is not an ISO 4217 currency code")]
        )
    return policy


def _add_rates(tables: Tables, new_rates: object, origin: str) -> Tables:
    """Return the tables with each new rate appended to the floor it specifies. Raise PolicyError for invalid rows."""
    if not isinstance(new_rates, list) or not all(isinstance(row, dict) for row in new_rates):
        raise PolicyError.from_violations(origin, [("new_rates", "must be a list of tables")])

    floors = list(tables.get("floors") or ())
    for number, row in enumerate(new_rates):
        rate = dict(row)
        index = rate.pop("floor", None)
        violations = list(find_json_violations(rate, get_descriptor(pb.FloorRate)))
        if type(index) is not int or not 0 <= index < len(floors):
            violations.append(("floor", f"must be a zero-based index into floors (the policy has {len(floors)})"))
        if not violations and not rate.get("first_day"):  # an undated row would be overridden by every dated one
            violations.append(("first_day", "is required"))
        if violations:
            raise PolicyError.from_violations(
                origin, [(f"new_rates[{number}].{field}", text) for field, text in violations]
            )

        floors[index] = floors[index] | {"rates": [*floors[index].get("rates", ()), rate]}

    return tables | {"floors": floors}


def _value_at(tables: Tables, path: str) -> Any:
    value: Any = tables
    for name in path.split("."):
        value = (value or {}).get(name)
    return value


def _resolve_tables(current_tables: Tables, changes: Tables, origin: str, files: Sequence[Path]) -> Tables:
    """Apply a file's tables on top of what it extends, or on top of ``current_tables`` if it extends nothing.

    ``files`` lists the files being read, ending with this one. If it is empty, only presets can be extended, so that
    text sent to a server never makes it open a file.
    """
    changes = convert_durations(changes, to_api_duration)
    base = changes.pop("extends", None)
    new_rates = changes.pop("new_rates", [])

    inherited = current_tables
    extends_preset = base in preset_names()
    extends_file = base is not None and not extends_preset
    if extends_file:
        inherited = inherit_travel_model(_resolve_file(current_tables, base, origin, files), {}, changes)
    elif base:
        inherited = _resolve_tables({}, _parse_toml(_read_preset(base), base), base, [])
        inherited = inherit_travel_model(inherited, current_tables, changes)
        inherited = inherit_retention(inherited, current_tables)

    if "statute" in changes:
        tables = _apply_statute(inherited, changes, origin, extends_file=extends_file, extends_preset=extends_preset)
    else:
        tables = apply_overrides(inherited, changes, origin)
    if uses_recorded_amounts(inherited):
        reject_ignored_changes(_parse_tables(inherited, origin), _parse_tables(tables, origin), origin)
    return _add_rates(limit_inherited_coarsening(tables, changes), new_rates, origin)


def _apply_statute(
    inherited: Tables, changes: Tables, origin: str, *, extends_file: bool, extends_preset: bool
) -> Tables:
    """Apply changes whose statute replaces the inherited floors, except any that users wrote in their own files."""
    name = str(changes.pop("statute"))
    statute = statutes().get(name.partition("/")[0])
    if statute is not None:
        inherited = adapt_to_statute(inherited, statute)

    currency = changes.get("currency_code", inherited.get("currency_code"))
    if statute is not None and statute.currency_code != currency:
        problem = f'{name} is in {statute.currency_code}: set currency_code = "{statute.currency_code}" in a new policy'
        raise PolicyError.from_violations(origin, [("statute", f"{problem}, or choose a law in {currency}")])
    law = get_statute_tables(name, currency, origin)

    # Only placeholders and a preset's tariffs are dropped, never those that the user wrote.
    kind = statute.find_only_kind() if statute else ""
    if kind and (extends_preset or uses_recorded_amounts(inherited)):
        tariffs = {side: [row for row in inherited[side] if row["kind"] == kind] for side in ("fares", "pays")}
        inherited = inherited | tariffs

    floors = inherited.get("floors", [])
    own_floors = [floor for floor in floors if extends_file and not is_statutory(floor)]
    own_period = inherited.get("pay_period") if extends_file and own_floors == floors else None
    inherited = inherited | {"floors": own_floors, "pay_period": law["pay_period"] or own_period}
    tables = apply_overrides(inherited, changes, origin)
    if kind:
        _require_only_kind(_parse_tables(tables, origin), name, kind, origin)
    return tables | {"floors": law["floors"] + tables.get("floors", [])}


def _require_only_kind(policy: pb.Policy, statute: str, kind: str, origin: str) -> None:
    """Raise PolicyError unless a policy has tariffs for the kind of job that its law covers, and for no other."""
    if {tariff.kind for tariff in (*policy.fares, *policy.pays)} != {pb.JobKind.Value(kind)}:
        problem = (
            f"{statute} covers only {kind}, but a pay period counts all jobs. Set fares and pays to tariffs of that"
            " kind alone, and run any other kind in a separate market"
        )
        raise PolicyError.from_violations(origin, [("statute", problem)])


def _parse_tables(tables: Tables, origin: str) -> pb.Policy:
    try:
        return json_format.ParseDict(tables, pb.Policy())
    except (json_format.ParseError, ValueError, OverflowError) as error:
        raise PolicyError(f"{origin}: {error}") from error


def _resolve_file(current_tables: Tables, name: object, origin: str, files: Sequence[Path]) -> Tables:
    """Return the tables of the file that the last of ``files`` extends."""
    path = files[-1].parent / str(name) if files else None
    if path is None or not os.path.isfile(path):
        raise PolicyError(
            f"{origin}: extends: there is no preset {'or file ' if files else ''}{shorten_for_error(str(name))!r}. "
            f"The presets are {', '.join(operator_presets())}"
        )
    if any(path.resolve() == file.resolve() for file in files):
        raise PolicyError(f"{origin}: extends: {path} extends itself, directly or through other files")

    tables = _parse_toml(_read_file(path), str(path))
    return _resolve_tables(_select_for_file(current_tables, tables), tables, str(path), [*files, path])


def get_statute_tables(statute_name: str, currency: object, origin: str) -> Tables:
    """Return a statute's policy tables. Raise PolicyError if it is unknown or uses a different currency."""
    laws = {}
    for name, law in statutes().items():
        if law.currency_code == currency:
            laws[name] = law.tables()
            for city in law.cities_with_rates():
                laws[f"{name}/{city}"] = law.tables(city)

    if statute_name not in laws:
        raise PolicyError.from_violations(
            origin, [("statute", f"must be a law in {currency}: {', '.join(laws) or 'none available'}")]
        )
    return laws[statute_name]


@cache
def _read_preset(name: str) -> str:
    return resources.files("dispatcher.policy").joinpath("presets", f"{name}.toml").read_text("utf-8-sig")


def validate_policy(policy: pb.Policy, origin: str = "policy") -> pb.Policy:
    """Fill in a policy's defaults, validate it and return it. Raise PolicyError listing every invalid field."""
    fill_in(policy)

    violations = find_message_violations(policy)
    invalid_fields = {field for field, _ in violations}
    violations += [violation for violation in _find_inconsistencies(policy) if violation[0] not in invalid_fields]
    if violations:
        raise PolicyError.from_violations(origin, violations)
    return policy


def check_servable(policy: pb.Policy, origin: str = "policy", matchers: Collection[str] = ()) -> pb.Policy:
    """Return the policy if a server with these ``matchers`` can run it, or raise PolicyError."""
    if policy.matching.matcher and policy.matching.matcher not in matchers:
        allowed = ", ".join(matchers) or "none"
        problem = f"is not among the server's matchers ({allowed}). Start the server with --matchers MODULE:FUNCTION"
        raise PolicyError.from_violations(origin, [("matching.matcher", problem)])

    if policy.travel.HasField("planar"):
        problem = (
            "is only for benchmark replays, because it treats degrees as metres. "
            "Use the delivery or rides preset, or set travel.straight_line or travel.roads instead"
        )
        raise PolicyError.from_violations(origin, [("travel.planar", problem)])
    return policy


def _find_inconsistencies(policy: pb.Policy) -> Iterator[Violation]:
    """Yield violations for fields that are valid individually but inconsistent with each other."""
    for check in (
        _time_zone_violations,
        find_repeated_rows,
        _speed_violations,
        _surge_violations,
        _nudge_violations,
        _standing_violations,
        _sharing_violations,
        _tariff_violations,
        find_tariff_violations,
        _floor_violations,
        _lost_contact_violations,
        _scheduling_violations,
    ):
        yield from check(policy)


def _time_zone_violations(policy: pb.Policy) -> Iterator[Violation]:
    try:
        get_policy_time_zone(policy)
    except InvalidField as error:
        yield "time_zone", error.description


def find_repeated_rows(policy: pb.Policy) -> Iterator[Violation]:
    """Yield a violation for each row whose key duplicates an earlier row in the same list."""
    for name, key in ROW_KEYS.items():
        for path, rows in _find_lists(policy, name):
            seen = set()
            for index, identity in enumerate(str(get_row_key(row, key)) for row in rows):
                if identity in seen:
                    yield f"{path}[{index}]", f"must not have the same {', '.join(key)} as another row"
                seen.add(identity)


def _find_lists(policy: pb.Policy, name: str) -> list[tuple[str, Any]]:
    """Return (path, rows) for each list with this name. Nested lists appear once per parent row."""
    outer, _, inner = name.rpartition(".")
    if outer not in ROW_KEYS:
        return [(name, attrgetter(name)(policy))]
    return [(f"{outer}[{index}].{inner}", getattr(row, inner)) for index, row in enumerate(attrgetter(outer)(policy))]


def _speed_violations(policy: pb.Policy) -> Iterator[Violation]:
    if policy.travel.HasField("straight_line") and len(policy.travel.straight_line.speeds_mps) not in (1, 24):
        yield "travel.straight_line.speeds_mps", "must contain either 1 speed or 24 hourly speeds"
    if len(policy.travel.roads.speed_factors) not in (0, 1, 24):
        yield "travel.roads.speed_factors", "must contain either 1 factor or 24 hourly factors"


def _nudge_violations(policy: pb.Policy) -> Iterator[Violation]:
    if not policy.HasField("nudges"):
        return

    if not policy.HasField("surge"):
        yield "nudges", 'require surge: add a [surge] table, or add "nudges" to the remove list'
    for name in ("reach", "valid_for"):
        if not policy.nudges.HasField(name):
            yield f"nudges.{name}", "is required"


def _surge_violations(policy: pb.Policy) -> Iterator[Violation]:
    surge = policy.surge
    if not policy.HasField("surge"):
        return

    if policy.travel.HasField("planar"):
        yield "surge", 'requires geographic coordinates, which travel.planar does not use: set remove = ["surge"]'
    if surge.mode == pb.SURGE_MODE_ADDITIVE and not surge.additive_minor_units:
        yield (
            "surge.additive_minor_units",
            "is required with additive surge: set the amount that a multiplier of 200 % adds",
        )

    for index, cap in enumerate(surge.emergency_caps):
        has_both = cap.HasField("start_time") and cap.HasField("end_time")
        if has_both and timestamp_us(cap.end_time) <= timestamp_us(cap.start_time):
            yield f"surge.emergency_caps[{index}].end_time", "must be after start_time"


def _standing_violations(policy: pb.Policy) -> Iterator[Violation]:
    for index, rule in enumerate(policy.standing.rules):
        about_declines = rule.cause == pb.STANDING_CAUSE_DECLINED_SHARE_ABOVE
        if about_declines and not policy.standing.declines_may_count:
            yield (
                f"standing.rules[{index}].cause",
                "must not be based on declined offers unless standing.declines_may_count is true",
            )


def _sharing_violations(policy: pb.Policy) -> Iterator[Violation]:
    sharing = policy.matching.sharing
    if policy.matching.HasField("sharing") and sharing.jobs_per_courier < sharing.jobs_per_offer:
        yield "matching.sharing.jobs_per_courier", "must not be below jobs_per_offer"
    if sharing.one_pickup and sharing.under_way:
        yield "matching.sharing.under_way", "must be false if one_pickup is true"


def _floor_violations(policy: pb.Policy) -> Iterator[Violation]:
    if policy.HasField("floor"):
        yield "floor", "no longer exists: define the guarantee in floors"

    days = {"pay_period.first_day": policy.pay_period.first_day}
    if policy.pay_period.first_day and not policy.pay_period.HasField("length"):
        yield "pay_period.length", "is required with first_day"

    for index, floor in enumerate(policy.floors):
        path = f"floors[{index}]"
        by_job = floor.settled == pb.SETTLED_BY_JOB
        counts_time_online = floor.counts in _COUNTED[pb.SETTLED_BY_SHIFT]

        choices = _COUNTED.get(floor.settled, [floor.counts])
        if floor.counts not in choices:
            names = " or ".join(map(pb.CountedWork.Name, choices))
            yield f"{path}.counts", f"must be {names}, or change settled"
        if floor.kind and not by_job and any(tariff.kind != floor.kind for tariff in policy.pays):
            yield f"{path}.kind", "must be the only kind in pays, because a shift or pay period counts all jobs"

        for row, rate in enumerate(floor.rates):
            rate_path = f"{path}.rates[{row}]"
            days[f"{rate_path}.first_day"] = rate.first_day
            days[f"{rate_path}.last_day"] = rate.last_day
            if rate.last_day and rate.last_day < rate.first_day:
                yield f"{rate_path}.last_day", "must not be before first_day"

            pays_distance = rate.per_mile_thousandths or rate.per_km_thousandths
            if (rate.minimum and not by_job) or (counts_time_online and pays_distance):
                yield rate_path, "minimum requires a per-job floor; distance rates cannot apply to online time"

    for path, day in days.items():
        if day and not is_day(day):
            yield path, 'must be a date such as "2026-01-05"'


def _lost_contact_violations(policy: pb.Policy) -> Iterator[Violation]:
    if duration_us(policy.jobs.lost_contact.end_after) < duration_us(policy.jobs.lost_contact.task_after):
        yield "jobs.lost_contact.end_after", "must not be shorter than task_after"


def _scheduling_violations(policy: pb.Policy) -> Iterator[Violation]:
    scheduling = policy.matching.scheduling
    if not scheduling.HasField("offer_ahead"):
        return

    confirm_before_us = duration_us(scheduling.confirm_before)
    if confirm_before_us - duration_us(scheduling.time_to_confirm) < duration_us(policy.matching.lead_time):
        yield (
            "matching.scheduling.confirm_before",
            "must be at least time_to_confirm plus matching.lead_time, so that the job can be reassigned in time",
        )
    if duration_us(scheduling.offer_ahead) <= confirm_before_us + duration_us(scheduling.time_to_answer):
        yield "matching.scheduling.offer_ahead", "must be longer than confirm_before plus time_to_answer"


def _tariff_violations(policy: pb.Policy) -> Iterator[Violation]:
    if policy.tax_millionths and policy.tax_basis_points:
        yield "tax_millionths", "must not be set together with tax_basis_points"
    if {tariff.kind for tariff in policy.fares} != {tariff.kind for tariff in policy.pays}:
        yield "pays", "must have tariffs for the same kinds of jobs as fares"
