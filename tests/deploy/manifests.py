"""Read the Kubernetes manifests of deploy/kubernetes."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

ROOT = Path(__file__).parents[2]
FOLDER = ROOT / "deploy/kubernetes"

# A Kubernetes object.
Manifest = dict[str, Any]


def documents(*names: str) -> Iterator[Manifest]:
    """Yield the objects in these files, or in all files without a name."""
    for path in [FOLDER / name for name in names] or sorted(FOLDER.rglob("*.yaml")):
        yield from yaml.safe_load_all(path.read_text("utf-8"))


def workloads() -> dict[str, Manifest]:
    """Return the objects that start processes, by name."""
    return {one["metadata"]["name"]: one for one in documents() if one.get("kind") in ("Deployment", "StatefulSet")}


def pod(workload: Manifest) -> Manifest:
    found: Manifest = workload["spec"]["template"]["spec"]
    return found


def container(workload: Manifest) -> Manifest:
    (found,) = pod(workload)["containers"]
    return dict(found)


def environment(workload: Manifest) -> dict[str, Manifest]:
    """Return the variables of a workload's container, by name."""
    return {variable["name"]: variable for variable in container(workload)["env"]}
