"""Run an experiment on a Ray cluster, with one task per replay."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import ray
from ray import cloudpickle
from ray.exceptions import RayError, RayTaskError

from load_tests.experiments import ray_node
from load_tests.experiments.design import Run
from load_tests.experiments.provenance import code_digest
from load_tests.experiments.runs import write_results
from load_tests.experiments.workers import Advance, Workers
from load_tests.traces.errors import ClusterError
from load_tests.traces.reading import read_trace

# How many times to retry a replay whose node or process was killed.
MAX_RETRIES = 10


class RayWorkers(Workers):
    """Runs replays on the Ray cluster that this process is connected to.

    The trace is sent to each node once. Tasks return their result files, so no shared file system is needed.
    """

    def __init__(self) -> None:
        super().__init__()
        cloudpickle.register_pickle_by_value(ray_node)
        self._versions = ray_node.get_installed_versions()
        self._traces: dict[Path, Any] = {}
        self._task = ray.remote(num_cpus=1, max_retries=MAX_RETRIES)(ray_node.replay_on_node)

    def _replay(self, runs: Sequence[Run], advance: Advance) -> None:
        pending_runs = {self._submit(run): run for run in runs}
        while pending_runs:
            (task,), _ = ray.wait(list(pending_runs), num_returns=1)
            write_results(pending_runs.pop(task), _fetch_result(task))
            advance(len(runs) - len(pending_runs))

    def _submit(self, run: Run) -> Any:
        if run.trace not in self._traces:
            self._traces[run.trace] = ray.put(read_trace(run.trace))
        inputs = [ray.put(run), self._traces[run.trace]]
        return self._task.remote(self._versions, code_digest(), inputs)


def _fetch_result(task: Any) -> dict[str, bytes]:
    """Return a finished task's result files. Re-raises the task's exception, or raises ClusterError."""
    try:
        result = ray.get(task)
    except RayTaskError as error:
        raise error.cause from None
    except RayError as error:
        raise ClusterError(f"Ray abandoned a replay after {MAX_RETRIES} retries: {error}") from error

    if isinstance(result, str):
        raise ClusterError(result)
    return dict(result)
