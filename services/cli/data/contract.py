"""`gig contract`: export the protobuf schema for clients in other languages."""

from pathlib import Path
from typing import Annotated

import typer

from dispatcher.core.formatting import pluralise
from services.calls.client_contract import DESCRIPTOR_SET, build_contract_files
from services.cli.failures import exit_on_error

contract_app = typer.Typer(help="Export the protobuf schema for clients in other languages.", no_args_is_help=True)

Out = Annotated[Path, typer.Argument(metavar="OUT", help="Output directory.", show_default=False)]


@contract_app.command()
def export(out: Out) -> None:
    """Export the API's `.proto` files, their imports and a descriptor set.

    The export is self-contained and works with protoc, buf, @grpc/proto-loader and grpcurl. Field constraints are
    documented in comments.
    """
    files = build_contract_files()
    with exit_on_error():
        for name, content in files.items():
            path = out / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(content)

    typer.echo(f"{out}: {pluralise(len(files) - 1, '.proto file')} and {DESCRIPTOR_SET}")
