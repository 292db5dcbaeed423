"""`gig behaviour`: show the behaviour models."""

from typing import Annotated

import tomli_w
import typer

from load_tests.simulation.behaviour import settings
from load_tests.traces.errors import exit_on_trace_error

behaviour = typer.Typer(help="Show how couriers and clients behave in replays.", no_args_is_help=True)


@behaviour.command()
def show(
    name: Annotated[
        str,
        typer.Argument(help="A preset, a TOML file, or several joined by +.", show_default="list the presets"),
    ] = "",
) -> None:
    """Print a preset as TOML, with the source of each model."""
    with exit_on_trace_error():
        if not name:
            for model in map(settings.load, settings.list_presets()):
                typer.echo(f"{model.name}: {model.description}")
            return

        model = settings.load(name)
        parts = settings.split_names(name)
        if len(parts) > 1:
            typer.echo(tomli_w.dumps(model.model_dump(exclude_none=True)), nl=False)
        else:
            typer.echo(settings.read_toml(parts[0]), nl=False)
