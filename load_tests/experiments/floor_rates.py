"""Choose the rates at which a replay applies a pay floor whose law did not exist on the trace's days."""

from collections.abc import Collection, Iterable, Iterator
from datetime import date

from google.protobuf.json_format import ParseDict

from dispatcher import policy as policies
from dispatcher.core.errors import PolicyError
from dispatcher.core.messages import copy_message
from dispatcher.core.time_zones import to_local_day
from dispatcher.explain.guarantees import list_caveats
from dispatcher.pricing.floors import AMOUNTS, find_doubtful_rates, find_start_day, get_rates_on
from gig.v1 import pb
from load_tests.experiments.changes import list_policy_changes
from load_tests.simulation.replay.window import find_default_window, get_market_zone
from load_tests.traces.reading import Trace

# The options of a variant that change its policy, as in "fitted.toml+statute=nyc-tlc+rates_on=2024-03-01".
POLICY_OPTIONS = ("statute", "rates_on")
# Starts the source of a rate that was moved from its own date, so that the policy itself records the assumption.
MOVED = "the rates of "


def split_options(text: str) -> tuple[str, dict[str, str]]:
    """Split a variant into its policy and its options. Raise PolicyError if an option is repeated."""
    name, *parts = policies.VARIANT_OPTION.split(text)
    options = dict(zip(parts[::2], parts[1::2], strict=True))
    if 2 * len(options) < len(parts):
        raise PolicyError(f"{text}: a policy can have only one plugin or option of each kind")
    return name, options


def load_variant_policy(text: str, running: pb.Policy | None = None) -> pb.Policy:
    """Load a preset or a file with any of the POLICY_OPTIONS applied. Raise PolicyError."""
    name, options = split_options(text)
    if unknown := options.keys() - POLICY_OPTIONS:
        raise PolicyError(f"{text}: only +statute= and +rates_on= are allowed here, not +{min(unknown)}=")

    if "statute" in options:
        policy = policies.load_with_statute(name, options["statute"], running)
    else:
        policy = policies.load(name, running)
    if "rates_on" in options:
        _use_rates_on(policy.floors, options["rates_on"], text)
    return policy


def load_statute_floors(text: str, currency: str) -> list[pb.PayFloor]:
    """Return the floors of a law such as "nyc-tlc" or "nyc-tlc+rates_on=2024-03-01". Raise PolicyError."""
    name, options = split_options(text)
    if unknown := options.keys() - {"rates_on"}:
        raise PolicyError(f"{text}: only +rates_on= is allowed after a law, not +{min(unknown)}=")

    floors = [ParseDict(table, pb.PayFloor()) for table in policies.get_statute_tables(name, currency, text)["floors"]]
    if not floors:
        raise PolicyError(f"{text}: this law sets no minimum pay")
    if "rates_on" in options:
        _use_rates_on(floors, options["rates_on"], text)
    return floors


def _use_rates_on(floors: Iterable[pb.PayFloor], written_day: str, text: str) -> None:
    """Make the dated floors apply one day's rates on every day. ``text`` is the variant, for error messages."""
    try:
        day = str(date.fromisoformat(written_day))
    except ValueError:
        raise PolicyError(f"{text}: rates_on must be a date such as 2024-03-01") from None

    dated_floors = [floor for floor in floors if find_start_day(floor)]
    if not dated_floors:
        raise PolicyError(f"{text}: rates_on needs a pay floor with dated rates: add +statute=NAME")
    if day < (start_day := min(map(find_start_day, dated_floors))):
        raise PolicyError(f"{text}: there are no rates on {day}; the earliest start on {start_day}")
    if last_days := [rate.row.last_day for rate in find_doubtful_rates(dated_floors, day) if rate.is_expired]:
        raise PolicyError(f"{text}: no rates are known for {day}; the previous ones end on {min(last_days)}")

    for floor in dated_floors:
        _move_rates(floor, day)


def find_trace_days(trace: Trace, policy: pb.Policy) -> tuple[str, str]:
    """Return the first and the last local date of a trace's requests, in ISO 8601."""
    window = find_default_window(trace)
    zone = get_market_zone(trace, policy)
    return str(to_local_day(window.start_us, zone)), str(to_local_day(window.end_us, zone))


def use_nearest_rates(policy: pb.Policy, last_day: str, logged: Collection[pb.PayFloor] = ()) -> pb.Policy:
    """Return a copy of the policy. If its dated floors all start after ``last_day``, their first rates always apply.

    Floors among ``logged`` keep their dates, because they describe what really happened.
    """
    result = copy_message(policy)
    dated_floors = [floor for floor in result.floors if find_start_day(floor) and floor not in logged]
    if all(find_start_day(floor) > last_day for floor in dated_floors):
        for floor in dated_floors:
            # A law's amounts can have different first days, so wait until all of them have a rate.
            days = ([rate.first_day for rate in floor.rates if rate.HasField(name)] for name in AMOUNTS)
            _move_rates(floor, max(min(amount_days, default="") for amount_days in days))
    return result


def _move_rates(floor: pb.PayFloor, day: str) -> None:
    """Replace a floor's rates with an undated copy of those that are in force on ``day``."""
    rates = get_rates_on(floor, day)
    amounts = {name: getattr(rate, name) for name, rate in rates.items()}
    is_verified = all(rate.verified for rate in rates.values())
    del floor.rates[:]
    floor.rates.add(source=MOVED + day, verified=is_verified, **amounts)


def describe_floor_rates(label: str, policy: pb.Policy, first_day: str, last_day: str) -> Iterator[str]:
    """Yield an assumption for each way in which a policy's floors differ from their law between two days."""
    yield from (f"Pay floor of {label}: {caveat}" for caveat in list_caveats(policy.floors))

    moved = {rate.source: None for floor in policy.floors for rate in floor.rates if rate.source.startswith(MOVED)}
    if moved:
        days = f"on {first_day}" if first_day == last_day else f"from {first_day} to {last_day}"
        yield (
            f"Pay floor: {label} applies {' and '.join(moved)} to work {days}, without allowing for inflation. Pay"
            " depends on this. Choose another date by adding +rates_on=YYYY-MM-DD to the policy."
        )

    for start_day in dict.fromkeys(map(find_start_day, policy.floors)):
        if start_day > first_day:
            yield (
                f"Pay floor: {label} has one that is not in force before {start_day}, and pays nothing until then. To"
                f" apply it throughout, add +rates_on={start_day} to the policy."
            )

    doubtful_rates = find_doubtful_rates(policy.floors, last_day)
    for day in dict.fromkeys(rate.row.last_day for rate in doubtful_rates if rate.is_expired):
        yield f"Pay floor: {label} keeps its rates of {day} after that day, because no later ones are known."


def require_covered_jobs(label: str, baseline: pb.Policy, policy: pb.Policy, kinds: Collection[int]) -> None:
    """Raise PolicyError if a policy adds floors that cover none of ``kinds``, or that leave one without tariffs."""
    added = [floor for floor in policy.floors if floor not in baseline.floors]
    dropped = {tariff.kind for tariff in baseline.pays} - {tariff.kind for tariff in policy.pays}
    if any(floor.kind and floor.settled != pb.SETTLED_BY_JOB for floor in added) and dropped.intersection(kinds):
        raise PolicyError(
            f"{label}: its pay floor allows only one kind of job, so the other would be rejected and distort the"
            " comparison. Choose another law, or use only jobs of the kind that it covers"
        )
    if not added or any(not floor.kind or floor.kind in kinds for floor in added):
        return

    relevant = copy_message(policy)
    del relevant.floors[:]
    relevant.floors.extend(floor for floor in policy.floors if floor not in added)
    if not list_policy_changes(baseline, relevant):
        covered = "rides" if added[0].kind == pb.JOB_KIND_RIDE else "deliveries"
        raise PolicyError(
            f"{label}: its pay floor covers only {covered}, and there are none, so it would change nothing. Choose a"
            " law for the other kind of job, or correct the kind in the trace or its layout file"
        )
