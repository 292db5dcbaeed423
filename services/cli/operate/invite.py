"""`gig invite`: create a sign-in link for a device."""

import json
from datetime import timedelta
from pathlib import Path
from typing import Annotated
from urllib.parse import urlsplit

import segno
import typer

from dispatcher.core.roles import Role
from gig.v1 import pb
from services.cli import options
from services.cli.connection import RunningServer, with_server
from services.cli.failures import USAGE, fail
from services.cli.operate import lookups

PersonId = Annotated[str, typer.Argument(metavar="ID", help="ID of the person to invite.", show_default=False)]
Name = Annotated[str | None, typer.Option(help="The name that other people see.", metavar="TEXT", show_default=False)]
Phone = Annotated[str | None, typer.Option(help="The person's phone number.", metavar="TEXT", show_default=False)]


@with_server
def invite(
    server: RunningServer,
    roles: Annotated[
        str, typer.Argument(metavar="ROLE", help="One or more roles, separated by commas.", show_default=False)
    ],
    person_id: PersonId,
    name: Name = None,
    phone: Phone = None,
    skill: Annotated[list[str] | None, typer.Option(help="A skill to grant, such as one with its own price.")] = None,
    days: Annotated[float, typer.Option(min=0.00002, max=30, help="Days until the link expires.")] = 3,
    qr: Annotated[Path | None, typer.Option(help="Write the QR code to this .svg or .png file.")] = None,
    as_json: options.Json = False,
) -> None:
    """Print a single-use link and QR code for signing in on one device."""
    if qr is not None and (qr.suffix not in (".svg", ".png") or not qr.parent.is_dir()):
        fail("--qr must be a .svg or .png file in an existing directory", USAGE)

    with server.client() as client:
        response = client.invite(person_id, roles.split(","), timedelta(days=days))
        profile_roles = set(response.invitation.roles) & {Role.CLIENT, Role.COURIER}
        if profile_roles or name or phone or skill:
            request = pb.SetProfileRequest(
                person_id=person_id, display_name=name, phone=phone, roles=sorted(profile_roles), skills=skill
            )
            client.call(request)

    image = segno.make_qr(response.link)
    if qr is not None:
        image.save(str(qr), scale=8, light="white")

    if as_json:
        print(json.dumps(lookups.to_dict(response)))
        return

    if qr is None:
        image.terminal(compact=True)
    print(f"{response.link}\nThe link works once, until {response.invitation.expire_time.ToDatetime():%F %R} UTC.")
    if urlsplit(response.link).hostname in ("127.0.0.1", "localhost", "::1"):
        print("It opens only on the server's machine. Phones need HTTPS and public_url: see docs/guides/production.md.")
