"""Experiment definitions. Each run replays the same trace with one policy and one seed."""

import hashlib
from dataclasses import dataclass
from pathlib import Path

from dispatcher.core.plugins import NO_PLUGINS, Plugins
from dispatcher.measures import Window
from geo.travel.roads.table import RoadTable
from gig.v1 import pb
from load_tests.experiments.provenance import code_digest, has_user_code, pack_plugins
from load_tests.simulation.behaviour.settings import Behaviour
from load_tests.traces.errors import ExperimentError
from load_tests.traces.writing import FILES

# The name of a policy or behaviour that `gig calibrate` fitted.
CALIBRATED = "calibrated"


@dataclass(frozen=True, slots=True)
class Variant:
    """A policy and its plugins, with a label for reports."""

    label: str
    policy: pb.Policy
    plugins: Plugins = NO_PLUGINS

    @property
    def folder_name(self) -> str:
        """The name of the directory for this variant's runs. Tools and guides depend on this naming scheme."""
        return self.label.replace("/", "_")


@dataclass(frozen=True, slots=True, kw_only=True)
class Experiment:
    """A comparison of policies on one trace.

    Attributes:
        trace: The directory containing a Parquet trace.
        variants: The policies to compare. The first is the baseline.
        behaviour: The behaviour model for clients and couriers.
        seeds: The random seeds. Each variant is replayed once per seed.
        own_travel: Whether each policy keeps its own travel model.
        keeps_logs: Whether to keep each replay's event log.
        is_audited: Whether to audit each replay. Requires ``keeps_logs``.
        zones: The market's zones as GeoJSON, or an empty string for no zones.
        roads: The road network that couriers drive on.
        window: The measurement window. By default, from the trace's first request to its last.

    Raises:
        ExperimentError: A label is not a valid directory name, or two labels map to the same directory.
    """

    trace: Path
    variants: tuple[Variant, ...]
    behaviour: Behaviour
    seeds: tuple[int, ...]
    own_travel: bool = False
    keeps_logs: bool = False
    is_audited: bool = False
    zones: str = ""
    roads: RoadTable | None = None
    window: Window | None = None

    def __post_init__(self) -> None:
        labels: dict[str, str] = {}
        for variant in self.variants:
            label = variant.label
            if not (isinstance(label, str) and label.strip(". ") and label.isprintable()):
                raise ExperimentError(f"variants: {label!r:.60} is not a valid label: use a name such as 'patient'")

            # Some file systems are case-insensitive.
            folder = variant.folder_name.casefold()
            if folder in labels:
                raise ExperimentError(f"variants: {labels[folder]!r} and {label!r} would share a folder: rename one")
            labels[folder] = label


@dataclass(frozen=True, slots=True, kw_only=True)
class Run:
    """A single replay with one policy and one seed.

    Attributes:
        digest: A hash of all inputs that affect the result, used as the cache key.
        plugins: The plugins, serialised by ``pack_plugins``.
        has_user_code: Whether a plugin may read inputs that ``digest`` does not cover, such as files.
    """

    label: str
    policy_bytes: bytes
    behaviour_json: str
    seed: int
    trace: Path
    folder: Path
    digest: str
    own_travel: bool
    keeps_log: bool
    plugins: bytes
    has_user_code: bool
    zones: str = ""
    roads: RoadTable | None = None
    window: Window | None = None


def plan_runs(experiment: Experiment, out: Path) -> list[Run]:
    """List an experiment's runs, ordered by seed and then by policy so that paired runs are adjacent."""
    trace_hash = hash_trace(experiment.trace)
    behaviour_json = experiment.behaviour.model_dump_json()
    plugins = [pack_plugins(variant.plugins) for variant in experiment.variants]

    runs = []
    for seed in experiment.seeds:
        for variant, plugin_bytes in zip(experiment.variants, plugins, strict=True):
            policy_bytes = variant.policy.SerializeToString(deterministic=True)
            parts = [
                trace_hash.encode(),
                variant.label.encode(),  # The cached results contain the label.
                policy_bytes,
                behaviour_json.encode(),
                plugin_bytes,
                f"{seed} {experiment.own_travel} {experiment.window} {code_digest()}".encode(),
            ]
            if experiment.zones:
                parts.append(experiment.zones.encode())
            if experiment.roads:
                parts += [experiment.roads.digest, experiment.roads.name.encode()]
            digest = hashlib.sha256(b"".join(hashlib.sha256(part).digest() for part in parts)).hexdigest()

            folder = out / "cells" / variant.folder_name / f"seed-{seed}"
            runs.append(
                Run(
                    label=variant.label,
                    policy_bytes=policy_bytes,
                    behaviour_json=behaviour_json,
                    seed=seed,
                    trace=experiment.trace,
                    folder=folder,
                    digest=digest,
                    own_travel=experiment.own_travel,
                    keeps_log=experiment.keeps_logs,
                    plugins=plugin_bytes,
                    has_user_code=has_user_code(variant.plugins),
                    zones=experiment.zones,
                    roads=experiment.roads,
                    window=experiment.window,
                )
            )

    return runs


def hash_trace(folder: Path) -> str:
    """Return a hash of a Parquet trace's files."""
    hasher = hashlib.sha256()
    for name in sorted(FILES):
        if (folder / name).exists():
            hasher.update(name.encode() + hashlib.sha256((folder / name).read_bytes()).digest())
    return hasher.hexdigest()
