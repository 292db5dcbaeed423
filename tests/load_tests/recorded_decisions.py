"""Small replays whose decisions are recorded in recorded_decisions.json.

After a change that is meant to alter decisions, record them again, and explain each difference in CHANGELOG.md:

    .venv/bin/python -m tests.load_tests.recorded_decisions
"""

import hashlib
import json
from collections.abc import Iterable, Iterator
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory

from dispatcher import policy as policies
from dispatcher.core.times import timestamp_us
from dispatcher.market import Market
from gig.v1 import pb
from load_tests.simulation.behaviour import settings
from load_tests.simulation.instances.cargo import CargoSimulation
from load_tests.simulation.instances.cargo_check import apply_cargo_rules
from load_tests.simulation.instances.mdrp import MdrpSimulation, apply_instance_rules
from load_tests.simulation.replay.scenario import prepare_scenario
from load_tests.simulation.replay.trace_replay import TraceReplay
from load_tests.traces import cargo, mdrp
from load_tests.traces.generated import generate_day
from tests.load_tests.recorded_days import busiest_part, cargo_policy, write_cargo_instance
from tests.support.data import DATA_DIR, find_data, require_data

RECORDED = Path(__file__).with_suffix(".json")
# The behaviour for each policy.
GENERATED_DAY = {"plain": "fixed", "greedy": "lively", "shared": "lively", "city": "lively"}
MDRP_INSTANCES = ("0o50t100s1p100", "1o100t100s2p100")
ORDERS = 120
CARGO_POLICIES = ("cargo-batch", "cargo-pooled")


def names() -> list[str]:
    """Return the name of each recorded replay."""
    return [
        *(f"generated day, {policy}, {behaviour}" for policy, behaviour in GENERATED_DAY.items()),
        *(f"mdrp {instance}, busiest {ORDERS} orders" for instance in MDRP_INSTANCES),
        *(f"generated Cargo instance, {policy}" for policy in CARGO_POLICIES),
    ]


def needs_instances(name: str) -> bool:
    """Return whether a replay needs the public MDRP instances, which are not part of the project."""
    return name.startswith("mdrp ")


def replay(name: str, folder: Path) -> list[pb.Event]:
    """Run one of the replays and return its log. ``folder`` is for files that the replay needs."""
    kind, *rest = name.split(", ")
    if kind == "generated day":
        return _generated_day(*rest)
    if kind == "generated Cargo instance":
        instance = cargo.read_instance(write_cargo_instance(folder))
        return (
            CargoSimulation(instance, apply_cargo_rules(policies.load(cargo_policy(rest[0])), instance.network))
            .run()
            .events
        )
    day = mdrp.read_instance(busiest_part(require_data(kind.replace("mdrp ", "mdrp/")), folder / "day", ORDERS))
    return MdrpSimulation(day, apply_instance_rules(policies.load("mdrp"), day.parameters)).run().events


def _generated_day(policy: str, behaviour: str) -> list[pb.Event]:
    trace = generate_day(500, 24, seed=5)
    # Couriers are scarce around noon.
    noon = replace(trace, requests=trace.requests.slice(160, 90))
    scenario = prepare_scenario(noon, policies.load(policy), settings.load(behaviour), seed=1)
    events: list[pb.Event] = []
    TraceReplay(Market.new(), scenario, events.extend).run()
    return events


def decisions(events: Iterable[pb.Event]) -> Iterator[str]:
    """Yield each offer as text: its time, courier, pay and the stops of the plan."""
    for event in events:
        if event.HasField("offer_made"):
            offer = event.offer_made.offer
            stops = " ".join(f"{stop.job_id}/{stop.purpose}" for stop in offer.plan)
            yield f"{timestamp_us(event.time)} {offer.courier_id} {offer.pay.minor_units} {stops}"


def digest(events: Iterable[pb.Event]) -> str:
    """Return the number of offers, and the SHA-256 of all of them."""
    lines = list(decisions(events))
    return f"{len(lines)} offers, {hashlib.sha256(chr(10).join(lines).encode()).hexdigest()}"


def recorded() -> dict[str, str]:
    """Return the recorded digest of each replay."""
    found: dict[str, str] = json.loads(RECORDED.read_text("utf-8-sig"))
    return found


def record() -> None:
    """Run every replay, write the digests, and print those that changed."""
    before = recorded() if RECORDED.exists() else {}
    after = {}
    for name in names():
        if needs_instances(name) and not find_data("mdrp"):
            print(f"kept      {name}: the instances are not in {DATA_DIR}")
            after[name] = before[name]
            continue
        with TemporaryDirectory() as folder:
            after[name] = digest(replay(name, Path(folder)))
        print(f"{'unchanged' if after[name] == before.get(name) else 'CHANGED  '} {name}: {after[name]}")
    RECORDED.write_text(json.dumps(after, indent=2) + "\n", "utf-8")


if __name__ == "__main__":
    record()
