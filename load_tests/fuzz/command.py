"""`gig fuzz`: send invalid input to the services and the file readers."""

from __future__ import annotations

import asyncio
import json
import sys
from typing import Annotated, Any

import platformdirs
import typer
from hypothesis.configuration import set_hypothesis_home_dir
from rich.console import Console
from rich.pretty import pprint

from load_tests.fuzz.files import fuzz_reader
from load_tests.fuzz.readers import READERS
from load_tests.fuzz.services import fuzz_services
from services.cli import options
from services.cli.failures import FAILED, USAGE, fail

fuzz = typer.Typer(no_args_is_help=True)

Seed = Annotated[int, typer.Option(help="Random seed. The same seed draws the same input.")]
# Further failures are only counted.
SHOWN = 10


@fuzz.callback()
def _keep_caches_out_of_the_working_directory() -> None:
    """Send random valid and invalid input, and check that every response is correct or a clear error."""
    set_hypothesis_home_dir(platformdirs.user_cache_path("gig-dispatch") / "hypothesis")


@fuzz.command()
def services(
    messages: Annotated[int, typer.Option(min=1, help="Number of requests.")] = 50_000,
    restarts: Annotated[
        int, typer.Option(min=1, help="Number of restarts of the server: after SIGKILL and a normal stop, in turn.")
    ] = 10,
    seed: Seed = 1,
    as_json: options.Json = False,
) -> None:
    """Send valid, extreme and damaged requests for every method to a new server, which is restarted meanwhile.

    Exit code 1: the server exited or stopped matching; an error was INTERNAL, UNKNOWN or did not name the invalid
    field; a forbidden value was accepted; something acknowledged was lost; or the log is wrong.
    """
    with Console(stderr=True).status("Starting") as status:
        result = asyncio.run(fuzz_services(messages, restarts, seed, status.update))
    _finish(result, result["failures"], as_json)


@fuzz.command()
def files(
    count: Annotated[int, typer.Option(min=1, help="Number of files for each reader.")] = 2000,
    reader: Annotated[str, typer.Option(help="Only this reader.", show_default="all")] = "",
    seed: Seed = 1,
    as_json: options.Json = False,
) -> None:
    """Give every file reader valid files with random changes of values, types and bytes.

    Exit code 1: a reader raised an unexpected error or did not finish.
    """
    if reader and reader not in READERS:
        fail(f"--reader: unknown reader {reader!r}; known readers: {', '.join(READERS)}", USAGE)
    result: dict[str, Any] = {}
    with Console(stderr=True).status("Starting") as status:
        for name in [reader] if reader else READERS:

            def show_progress(done: int, name: str = name) -> None:
                status.update(f"{name}: {done:,} of {count:,} files")

            result[name] = fuzz_reader(READERS[name], count, seed, show_progress)
    _finish(result, [f"{name}: {text}" for name, found in result.items() for text in found["failures"]], as_json)


def _finish(result: dict[str, Any], failures: list[str], as_json: bool) -> None:
    if as_json:
        print(json.dumps(result))
    else:
        pprint(result, max_string=80)
    if failures:
        print(*failures[:SHOWN], sep="\n\n", file=sys.stderr)
        fail(f"failures: {len(failures)}", FAILED)
