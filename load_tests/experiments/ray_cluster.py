"""Start Ray on this machine, or connect to a Ray cluster."""

import logging
import os
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from tempfile import TemporaryDirectory
from typing import Any

import grpc
import ray
from ray.exceptions import RayError

from load_tests.traces.errors import ClusterError

LOCAL = "local"
AUTO = "auto"
CONNECT_TIMEOUT_S = 5.0
NO_CLUSTER = "no Ray cluster is running on this machine: set RAY_ADDRESS, run ray start --head, or use --ray local"


@contextmanager
def ray_cluster(address: str, processes: int) -> Iterator[None]:
    """Connect to Ray for the duration of the block. If Ray is already initialised, the existing connection is used.

    Args:
        address: "local" starts Ray on this machine and stops it on exit. "auto" joins the cluster at RAY_ADDRESS or the
            one running on this machine. Any other value must be HOST:PORT or ray://HOST:PORT.
        processes: For "local", the number of replays to run in parallel.

    Raises:
        ClusterError: The cluster fails to start or cannot be reached.
    """
    if ray.is_initialized():
        yield
        return

    os.environ["RAY_USAGE_STATS_ENABLED"] = "0"
    if address == LOCAL:
        # Set a token, or Ray would write one to the home directory. Ray reads it only once per process.
        os.environ["RAY_AUTH_TOKEN"] = os.environ.get("RAY_AUTH_TOKEN") or secrets.token_hex(32)
        # Use /tmp, because TMPDIR may be too long for Ray's socket paths.
        with (
            TemporaryDirectory(prefix="gig-ray-", dir="/tmp", ignore_cleanup_errors=True) as folder,
            _connect(address=LOCAL, num_cpus=processes, include_dashboard=False, _temp_dir=folder),
        ):
            yield
        return

    if address == AUTO:
        address = os.environ.get("RAY_ADDRESS") or AUTO
    if address != AUTO:
        _require_server(address)
    with _connect(address=address):
        yield


@contextmanager
def _connect(**options: Any) -> Iterator[None]:
    try:
        ray.init(log_to_driver=False, logging_level=logging.ERROR, **options)
    except (ConnectionError, RayError, RuntimeError, ValueError) as error:
        ray.shutdown()
        if options["address"] == AUTO and isinstance(error, ConnectionError):
            raise ClusterError(NO_CLUSTER) from error
        raise ClusterError(f"cannot use Ray ({options['address']}): {error}") from error

    try:
        yield
    finally:
        ray.shutdown()


def _require_server(address: str) -> None:
    """Raise ClusterError unless a gRPC server responds at the address. Ray itself would retry for two minutes."""
    target = address.removeprefix("ray://")
    if not target:
        raise ClusterError(f"the Ray address {address!r} is missing a host: use HOST:PORT or ray://HOST:PORT")
    if os.environ.get("RAY_USE_TLS", "0") != "0":
        return

    with grpc.insecure_channel(target, options=[("grpc.enable_http_proxy", 0)]) as channel:
        check: grpc.UnaryUnaryMultiCallable[bytes, bytes] = channel.unary_unary("/grpc.health.v1.Health/Check")
        try:
            check(b"", timeout=CONNECT_TIMEOUT_S, wait_for_ready=True)
        except grpc.RpcError as error:
            if error.code() == grpc.StatusCode.DEADLINE_EXCEEDED:  # any other error means that a server responded
                raise ClusterError(
                    f"cannot reach a Ray cluster at {address}: check the address, and that the cluster is running"
                ) from None
