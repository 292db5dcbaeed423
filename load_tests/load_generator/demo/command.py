"""The `gig demo` command, which starts a server and runs a simulated city against it."""

import asyncio
import calendar
import json
import signal
import socket
import struct
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Annotated
from zoneinfo import ZoneInfo

import numpy as np
import typer
from rich.console import Console

from dispatcher.core.times import SECOND
from geo.travel.roads.files import RoadsError
from gig.client import CallError
from load_tests.cities.city import City, GeneratedCity
from load_tests.cities.routes import run_routers
from load_tests.cities.streets import StreetCity
from load_tests.load_generator.demo.demonstration import (
    FAST_FORWARD_S,
    WARM_UP_S,
    WATCHABLE_SPEED,
    DemoResult,
    DemoSettings,
)
from load_tests.load_generator.demo.screen import Screen, print_summary, summarise_demo
from load_tests.load_generator.demo.staging import QUIET_POLICY
from load_tests.load_generator.demo.summary import describe_pay_cut, measure_evening
from load_tests.load_generator.people.clock import PacedClock, adapt_policy_to_speed
from load_tests.load_generator.processes.server import ServerFailed, ServerProcess, prepare_city_flags
from load_tests.traces.manhattan_data import find_data_folder
from services.cli import options
from services.cli.failures import FAILED, INTERRUPTED, USAGE, exit_on_error, fail
from services.runtime.clock import SharedClock
from services.runtime.settings import Settings, resolve

# --- The server

CLOCK_FILE = "clock"
# A preset's timeouts are scaled for at least this speed, which is enough for the fast-forward and gives a visitor 30 s
# to answer an offer at WATCHABLE_SPEED.
MIN_POLICY_SPEED = 5 * WATCHABLE_SPEED


def _find_evening(city: City) -> datetime:
    """Return 18:00 local time on the previous Friday, which is the hour that Manhattan's demand is modelled on."""
    yesterday = datetime.now(ZoneInfo(city.time_zone or "UTC")) - timedelta(days=1)
    friday = yesterday - timedelta(days=(yesterday.weekday() - calendar.FRIDAY) % 7)
    return friday.replace(hour=18, minute=0, second=0, microsecond=0)


def _new_clock(file: Path, evening: datetime, speed: float) -> PacedClock:
    """Return a clock that reaches ``evening`` at the end of the warm-up."""
    file.unlink(missing_ok=True)  # so that a demo that is still running keeps its own clock
    file.write_bytes(struct.pack("q", (int(evening.timestamp()) - WARM_UP_S) * SECOND))
    return PacedClock(SharedClock(file, speed))


def _new_server(
    folder: Path, city: City, policy: str | None, evening: datetime, speed: float, http_address: str, roads: Path | None
) -> ServerProcess:
    """Configure a server with a new market. ``policy`` is a preset name, a TOML file, or None for the city's own."""
    city_folder = folder / "demo-city"  # ``folder`` itself may contain a real market's policy and zones
    city_folder.mkdir(parents=True, exist_ok=True)
    market = f"demo-{datetime.now().astimezone():%Y%m%d-%H%M%S}"
    changes = () if policy else QUIET_POLICY
    policy = adapt_policy_to_speed(policy or city.policy, max(speed, MIN_POLICY_SPEED), city_folder, city.name, changes)

    flags = ["--market", market, "--time-zone", city.time_zone or "UTC", "--http-address", http_address]
    flags += prepare_city_flags(city, policy, speed, city_folder / "zones.geojson")
    flags += ["--clock-file", str(folder / CLOCK_FILE), "--clock-start", evening.isoformat(), "--run-prometheus"]
    # Raise the rate limit, because a single operator sets hundreds of display names at startup.
    flags += ["--calls-per-second", "1000"]
    if roads is not None:
        flags += ["--roads", str(roads.absolute())]
    return ServerProcess(*flags, data_dir=folder, output=folder / "server.log")


# --- The command

# The default (speed, wall-clock seconds) for scripts, which covers 90 market minutes.
QUICK = (90.0, 60.0)
# The same 90 minutes, slow enough for people to follow in a browser.
WATCHABLE = (WATCHABLE_SPEED, 540.0)

Seconds = Annotated[
    float | None, typer.Option(min=1, help="Duration in seconds at full speed, after the warm-up.", show_default="60")
]
Couriers = Annotated[int, typer.Option(min=1, max=20000, help="Number of couriers.")]
JobsPerMinute = Annotated[float, typer.Option(min=0.1, help="Requests per simulated minute.")]
Speed = Annotated[
    float | None,
    typer.Option(min=0.1, max=600, help="Maximum simulated seconds per wall-clock second.", show_default="90"),
]
Seed = Annotated[int, typer.Option(min=0, help="Random seed for the simulation.")]
HttpAddress = Annotated[
    str | None,
    typer.Option(help="Listen address for web pages and metrics.", show_default="127.0.0.1:9464, or a free port"),
]
PolicyName = Annotated[
    str | None,
    typer.Option("--policy", help="Market policy: a preset or a TOML file.", show_default="city, with no pay floor"),
]
Roads = Annotated[
    Path | None,
    typer.Option(help="Road network from `gig travel roads`, on whose streets the demo runs.", show_default="no map"),
]
DataDir = Annotated[Path | None, typer.Option(help="Directory for the event log.", show_default="demo under data_dir")]


def demo(
    seconds: Seconds = None,
    couriers: Couriers = 420,
    jobs_per_minute: JobsPerMinute = 20.0,
    speed: Speed = None,
    seed: Seed = 7,
    http_address: HttpAddress = None,
    policy: PolicyName = None,
    roads: Roads = None,
    data_dir: DataDir = None,
    as_json: options.Json = False,
) -> None:
    """Simulate a city in your terminal, with riders, restaurants and couriers connected over gRPC.

    The demo starts its own server with PostgreSQL and Prometheus, and fast-forwards until the market is busy. It then
    prints links to the dispatch desk, the dashboards, a courier that you can play and a tracking page. When the demo
    ends or you press Ctrl-C, it summarises how clients and couriers fared.

    In an interactive terminal, the demo runs at 10 times real time for nine minutes so that you can follow along,
    and its pages then stay open until Ctrl-C,
    unless you set --speed or --seconds. If the machine cannot keep up, the clock slows down and the demo takes longer.
    With a preset policy, offers last at least 300 simulated seconds. A policy file should allow as much.
    """
    console = Console(stderr=as_json)
    is_watched = console.is_terminal and not (speed or seconds)
    default_speed, default_seconds = WATCHABLE if is_watched else QUICK
    speed = speed or default_speed
    seconds = seconds or default_seconds

    rng = np.random.default_rng(seed)
    city = _choose_city(roads, rng)
    plan = DemoSettings(
        seconds=seconds, couriers=couriers, jobs_per_minute=jobs_per_minute, seed=seed, governs=True, alone=True
    )
    folder = (data_dir or resolve({}).data_dir / "demo").expanduser().resolve()
    evening = _find_evening(city)
    server = _new_server(folder, city, policy, evening, speed, http_address or _choose_http_address(), roads)

    try:
        with run_routers(roads) as routers:
            screen = Screen(console, city, replace(plan, routers=routers))
            clock = _new_clock(folder / CLOCK_FILE, evening, speed)
            result = asyncio.run(_play(screen, server, clock, stays_up=is_watched))
    except (ServerFailed, RoadsError, OSError) as error:
        fail(str(error), FAILED)
    except CallError as error:
        fail(f"the server responded with {error.code.name}: {error}", FAILED)
    if result is None or result.market_s < FAST_FORWARD_S:
        fail("interrupted during startup", INTERRUPTED)

    log_settings = resolve({"data_dir": folder, "market": result.market.market_id, "database_url": ""})
    with exit_on_error():
        reading = asyncio.run(measure_evening(log_settings, result.window))

    summary = summarise_demo(result, reading, city) | {"data_dir": str(folder), "pay_cut": describe_pay_cut(reading)}
    if as_json:
        print(json.dumps(summary))
    else:
        print_summary(screen.console, city, result, reading, summary)

    if summary["lost"] or summary["doubled"] or summary["offers_doubled"]:
        raise typer.Exit(FAILED)


async def _play(screen: Screen, server: ServerProcess, clock: PacedClock, *, stays_up: bool) -> DemoResult | None:
    """Start the server and run the demo against it. Returns None if interrupted before the demo starts.

    With ``stays_up``, the pages stay available after the demo, until Ctrl-C.
    """
    stop = asyncio.Event()

    def end_early() -> None:
        if not stop.is_set():
            screen.console.print("Ending the demo. The summary follows once all in-flight requests have finished.")
        stop.set()

    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, end_early)

    with screen.console.status("Starting a server with an embedded PostgreSQL"):
        await server.start()
    try:
        if stop.is_set():
            return None
        result = await screen.play(server.target, server.wallet, clock, stop)
        if stays_up and not stop.is_set():
            screen.console.print("The evening is over, and its pages stay open. Press Ctrl-C for the summary.")
            await stop.wait()
        return result
    finally:
        await server.stop()


def _choose_http_address() -> str:
    """Return the default HTTP address, falling back to an ephemeral port if the default is in use."""
    default_address = str(Settings.model_fields["http_address"].default)
    host, _, port = default_address.rpartition(":")

    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind((host, int(port)))
        except OSError:
            return f"{host}:0"
    return default_address


def _choose_city(roads: Path | None, rng: np.random.Generator) -> City:
    if roads is None:
        return _load_manhattan(rng) or GeneratedCity(rng)
    try:
        return StreetCity(roads, rng)
    except RoadsError as error:
        fail(f"roads: {error}", USAGE)


def _load_manhattan(rng: np.random.Generator) -> City | None:
    """Load the Manhattan model, or return None if its data is not installed. Imported lazily, as it needs pyproj."""
    folder = find_data_folder()
    if folder is None:
        return None

    from load_tests.cities.manhattan import Manhattan

    return Manhattan(folder, rng)
