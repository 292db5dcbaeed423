"""Experiment code that runs on Ray cluster nodes.

Ray ships this module to each node so that it can report a missing or mismatched gig-dispatch installation. Top-level
imports must therefore be limited to the standard library and Ray.
"""

from collections.abc import Mapping, Sequence
from importlib.metadata import PackageNotFoundError, version
from typing import Any

import ray

# The installed packages whose versions affect replay results.
DISTRIBUTIONS = ("gig-dispatch", "numpy", "ortools")


def get_installed_versions() -> dict[str, str]:
    """Return the version of each package in DISTRIBUTIONS, or "none" for any that is not installed."""
    versions = {}
    for name in DISTRIBUTIONS:
        try:
            versions[name] = version(name)
        except PackageNotFoundError:
            versions[name] = "none"
    return versions


def _hash_installed_code() -> str:
    """Return this node's gig-dispatch source hash, or "none" if the installed version is too old to compute one."""
    try:
        from load_tests.experiments.provenance import code_digest
    except ImportError:
        return "none"
    return code_digest()


def replay_on_node(expected_versions: Mapping[str, str], expected_digest: str, inputs: Sequence[Any]) -> Any:
    """Execute a run, provided that this node has the same software as the caller.

    Args:
        expected_versions: The caller's version of each distribution.
        expected_digest: The caller's source hash.
        inputs: Ray object references to the run and its trace. Unpickling them requires gig-dispatch.

    Returns:
        The result files keyed by name, or an error message if the software differs.
    """
    versions = get_installed_versions()
    for distribution, expected_version in expected_versions.items():
        if versions[distribution] != expected_version:
            return (
                f"the Ray node {ray.util.get_node_ip_address()} has {distribution} {versions[distribution]}, and this"
                f" machine has {expected_version}: install the same version on every node"
            )

    if _hash_installed_code() != expected_digest:
        return (
            f"the Ray node {ray.util.get_node_ip_address()} has different gig-dispatch source code from this machine:"
            " install the same code on every node, and restart Ray"
        )

    from load_tests.experiments.runs import execute_run_in_memory

    run, trace = ray.get(list(inputs))
    return execute_run_in_memory(run, trace)
