"""A server that all tests share. Its market clock runs 30 times as fast, so that time-outs pass quickly."""

import itertools
import shutil
from collections.abc import AsyncIterator, Callable
from importlib import resources

import grpc
import pytest

from gig.v1 import courier_service_pb2_grpc as courier_rpc
from gig.v1 import job_service_pb2_grpc as job_rpc
from gig.v1 import operations_service_pb2_grpc as operations_rpc
from gig.v1 import oversight_service_pb2_grpc as oversight_rpc
from gig.v1 import pay_service_pb2_grpc as pay_rpc
from gig.v1 import rating_service_pb2_grpc as rating_rpc
from gig.v1 import transparency_service_pb2_grpc as transparency_rpc
from load_tests.load_generator.processes.server import UNLIMITED, ServerProcess, make_data_directory
from tests.support.signing import plant, signed_channel
from tests.support.stream import CourierClient
from tests.support.times import AT_START

SPEED = 30
# A site whose browser apps may call the server.
APP = "https://app.example.com"


def patient_policy() -> str:
    """Return the plain policy with long times to answer, short waits before the next offer, and no limits for silence
    or old positions. It travels as STEADY_TRAVEL does."""
    text = resources.files("dispatcher.policy").joinpath("presets", "plain.toml").read_text("utf-8")
    for before, after in (
        ('time_to_answer = "20s"', 'time_to_answer = "150s"'),
        ("circuity = 1.35\ndistance_exponent = 0.6", "circuity = 1.2"),
        ('reoffer_after = "5min"', 'reoffer_after = "30s"'),
        ('silence_limit = "5min"', 'silence_limit = "86400s"'),
    ):
        assert before in text
        text = text.replace(before, after)
    return text


@pytest.fixture(scope="package")
async def server() -> AsyncIterator[ServerProcess]:
    folder = make_data_directory()
    (folder / "patient.toml").write_text(patient_policy(), "utf-8")
    plant(folder)
    running = ServerProcess(
        *UNLIMITED,
        AT_START,
        "--clock-speed",
        str(SPEED),
        "--policy",
        str(folder / "patient.toml"),
        "--web-origins",
        APP,
        data_dir=folder,
        output=folder / "server.log",
    )
    await running.start()
    yield running
    await running.stop()
    shutil.rmtree(folder)


@pytest.fixture(scope="package")
async def channel(server: ServerProcess) -> AsyncIterator[grpc.aio.Channel]:
    async with signed_channel(server.target) as opened:
        yield opened


@pytest.fixture(scope="package")
def jobs(channel: grpc.aio.Channel) -> job_rpc.JobServiceStub:
    return job_rpc.JobServiceStub(channel)


@pytest.fixture(scope="package")
def couriers(channel: grpc.aio.Channel) -> courier_rpc.CourierServiceStub:
    return courier_rpc.CourierServiceStub(channel)


@pytest.fixture(scope="package")
def oversight(channel: grpc.aio.Channel) -> oversight_rpc.OversightServiceStub:
    return oversight_rpc.OversightServiceStub(channel)


@pytest.fixture(scope="package")
def operations(channel: grpc.aio.Channel) -> operations_rpc.OperationsServiceStub:
    return operations_rpc.OperationsServiceStub(channel)


@pytest.fixture(scope="package")
def pay(channel: grpc.aio.Channel) -> pay_rpc.PayServiceStub:
    return pay_rpc.PayServiceStub(channel)


@pytest.fixture(scope="package")
def ratings(channel: grpc.aio.Channel) -> rating_rpc.RatingServiceStub:
    return rating_rpc.RatingServiceStub(channel)


@pytest.fixture(scope="package")
def transparency(channel: grpc.aio.Channel) -> transparency_rpc.TransparencyServiceStub:
    return transparency_rpc.TransparencyServiceStub(channel)


_islands = itertools.count()


@pytest.fixture
def island() -> tuple[float, float]:
    """Return a place for one test, out of reach of all others: the server is shared."""
    number = next(_islands)
    return -59.0 + 2.0 * (number % 50), -170.0 + 3.0 * (number // 50)


_names = itertools.count()


@pytest.fixture
def name() -> str:
    """Return a prefix for ids that no other test uses."""
    return f"t{next(_names)}"


@pytest.fixture
async def connect(couriers: courier_rpc.CourierServiceStub) -> AsyncIterator[Callable[[str], CourierClient]]:
    """Return a function that makes courier clients. Their streams end with the test."""
    made: list[CourierClient] = []

    def client(courier_id: str) -> CourierClient:
        made.append(CourierClient(couriers, courier_id))
        return made[-1]

    yield client
    for one in made:
        one.cut()
