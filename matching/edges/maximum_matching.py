"""Maximum-cardinality bipartite matching: assign as many jobs as possible, ignoring costs."""

import numpy as np

from geo.units import Ints
from matching.problem import MISSING


def find_maximum_matching(job: Ints, courier: Ints, job_count: int) -> Ints:
    """Find a maximum-cardinality matching.

    This uses the OR-Tools max-flow solver. SciPy's ``maximum_bipartite_matching`` is faster when there are spare
    couriers, but takes many minutes on 5,000 jobs and 5,000 couriers.

    Args:
        job (E,): The job in each candidate pair.
        courier (E,): The courier in each candidate pair.
        job_count: The total number of jobs.

    Returns:
        The courier matched to each job, or MISSING, shape (jobs,).
    """
    courier_by_job = np.full(job_count, MISSING)
    if not job.size:
        return courier_by_job

    # The nodes are the jobs, the couriers, a source and a sink. The job-courier arcs come first.
    courier_count = int(courier.max()) + 1
    source = job_count + courier_count
    sink = job_count + courier_count + 1
    tails = np.concatenate([job, np.full(job_count, source), job_count + np.arange(courier_count)])
    heads = np.concatenate([job_count + courier, np.arange(job_count), np.full(courier_count, sink)])

    from ortools.graph.python.max_flow import SimpleMaxFlow  # lazy import: the server process never runs a solver

    graph = SimpleMaxFlow()
    arcs = graph.add_arcs_with_capacity(tails, heads, np.ones(tails.size, np.int64))
    graph.solve(source, sink)

    matched_pairs = np.flatnonzero(graph.flows(arcs[: job.size]))
    courier_by_job[job[matched_pairs]] = courier[matched_pairs]
    return courier_by_job


def find_greedy_matching(job: Ints, courier: Ints, job_count: int, passes: int) -> Ints:
    """Build a greedy matching and return each job's courier, or MISSING.

    In each pass, every unmatched job tries its first unmatched courier. Pairs must be grouped by job.
    """
    courier_by_job = np.full(job_count, MISSING)
    is_free = np.ones(int(courier.max(initial=0)) + 1, bool)

    for _ in range(passes):
        # Each job proposes to its first courier, and each courier accepts the first proposal.
        proposals = np.flatnonzero(np.diff(job, prepend=MISSING))
        taken_couriers, winners = np.unique(courier[proposals], return_index=True)
        courier_by_job[job[proposals[winners]]] = taken_couriers
        is_free[taken_couriers] = False

        open_pairs = np.flatnonzero((courier_by_job[job] == MISSING) & is_free[courier])
        job = job[open_pairs]
        courier = courier[open_pairs]

    return courier_by_job
