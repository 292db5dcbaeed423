"""`gig`: the commands of this layer, and the commands that higher layers register as entry points."""

from __future__ import annotations

import os
from functools import cache
from importlib import import_module
from importlib.metadata import EntryPoint, entry_points, version
from typing import Annotated, Any

import typer

from services.cli.lazy import LazyCommand, LazyGroup

# Entry points of this group add commands. The top-level package of such a command may hold COMMAND_HELP, a dictionary
# from the command's name to its line in the list of commands.
GROUP = "gig.commands"
# The commands of this layer: the place of the function, and the line in the list of commands.
COMMANDS = {
    "serve": ("services.cli.serve:serve", "Run the server, with its web pages and its database."),
    "edge": ("services.cli.edge:edge", "Run an edge of a cluster, which accepts the calls of apps."),
    "worker": ("services.cli.worker:worker", "Run a worker of a cluster, which serves markets."),
    "token": ("services.cli.token:token", "Issue an access token for an app or a person."),
    "contract": ("services.cli.contract:contract_app", "Export the API's definition for other languages."),
    "config": ("services.cli.config:config", "Show the settings of `gig serve` and where each comes from."),
    "backup": ("services.cli.backup:backup", "Back up a market, also while it runs."),
    "restore": ("services.cli.backup:restore", "Restore a market from a backup, up to any event."),
    "postgres": ("services.cli.postgres:postgres_app", "Install or find the PostgreSQL of `gig serve`."),
    "nats": ("services.cli.nats:nats_app", "Install or find the NATS server that clusters use."),
    "measures": ("services.cli.measures:measures", "Show how a market treats and pays its couriers."),
    "observe": ("services.cli.observe:observe", "Collect the server's metrics with Prometheus."),
    "keys": ("services.cli.token:keys_app", "Make keys that sign tokens, and publish their public parts."),
    "feed": ("services.cli.feed:feed_app", "Publish the events of all markets to NATS, or print them."),
    "webhooks": ("services.cli.webhooks:webhooks_app", "Deliver events to HTTP endpoints."),
    "log": ("services.cli.log:log_app", "Export, show, check, audit or repair a market's event log."),
    "ledger": ("services.cli.ledger:ledger_app", "Check that the money in a market's log balances."),
    "job": ("services.cli.job:job_app", "Find, cancel, assign, correct or refund jobs."),
    "courier": (
        "services.cli.courier:courier_app",
        "Find, admit, pay and notify couriers, and end shifts.",
    ),
    "review": ("services.cli.review:review_app", "List, open, claim and decide reviews."),
    "attention": ("services.cli.attention:attention", "List what needs an operator's attention."),
    "policy": ("services.cli.policy:policy_app", "Show, compare or publish policies."),
    "travel": ("services.cli.travel:travel_app", "Fit and evaluate travel times, and prepare road networks."),
    "zones": ("services.cli.zones:zones_app", "Check zone documents, and pause new jobs in a zone."),
}
# The list of commands, grouped by who needs them. Commands of other packages follow under OTHER_PANEL.
PANELS = {
    "Try it": ("demo",),
    "Run a server": ("serve", "config", "keys", "backup", "restore", "log", "observe", "postgres"),
    "Run a cluster": ("edge", "worker", "cluster", "nats"),
    "Operate a market": ("attention", "job", "courier", "review", "policy", "zones", "travel", "ledger"),
    "Build apps": ("token", "contract", "webhooks", "feed"),
    "Analyse a market or a platform": ("measures", "tables", "worker-data"),
    "Research policies": ("replay", "counterfactual", "sweep", "calibrate", "trace", "behaviour", "study"),
    "Test and measure": ("load", "bench", "fuzz"),
}
OTHER_PANEL = "Other commands"
HELP = """Dispatch for on-demand work: match jobs to couriers, price and pay them, and explain every decision.

Start with `gig demo` (a city in your terminal), then `gig serve` (the server) and `gig replay` (a recorded day).

Commands marked with * need the extra `research`.
"""


class Commands(LazyGroup):
    """The group of all commands."""

    def __init__(self, **attributes: Any) -> None:
        super().__init__(_commands(), **attributes)


def app() -> typer.Typer:
    cli = typer.Typer(
        cls=Commands, help=HELP, no_args_is_help=True, add_completion=False, pretty_exceptions_enable=False
    )
    cli.callback()(_start)
    return cli


def _print_version(requested: bool) -> None:
    if requested:
        typer.echo(f"gig-dispatch {version('gig-dispatch')}")
        raise typer.Exit


Version = Annotated[
    bool, typer.Option("--version", callback=_print_version, is_eager=True, help="Show the version and exit.")
]


def _start(_version: Version = False) -> None:
    """Warn about GIG_ environment variables that are not settings, because they may be misspelt."""
    if any(variable.upper().startswith("GIG_") for variable in os.environ):
        from services.runtime.cluster_settings import ClusterSettings
        from services.runtime.settings import unknown_variables

        for sentence in unknown_variables(os.environ, ClusterSettings):
            typer.secho(f"gig: {sentence}", err=True, fg=typer.colors.YELLOW)


@cache
def _commands() -> tuple[LazyCommand, ...]:
    """Return every command in the order of the list. A command of this layer replaces an entry point of its name."""
    found = {name: (EntryPoint(name, place, GROUP), line) for name, (place, line) in COMMANDS.items()}
    for entry in entry_points(group=GROUP):
        package = import_module(entry.module.partition(".")[0])
        found.setdefault(entry.name, (entry, getattr(package, "COMMAND_HELP", {}).get(entry.name, "")))
    panel_of = {name: panel for panel, names in PANELS.items() for name in names if name in found}
    panel_of |= {name: OTHER_PANEL for name in sorted(found) if name not in panel_of}
    return tuple(LazyCommand(*found[name], panel) for name, panel in panel_of.items())
