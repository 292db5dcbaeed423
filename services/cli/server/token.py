"""`gig token` creates development tokens, and `gig keys` creates token signing keys."""

import json
import re
import time
from pathlib import Path
from typing import Annotated, Literal

import typer

from dispatcher.core.roles import Role
from services.calls.caller import ALL_MARKETS, PERSON_ID
from services.cli import options
from services.cli.failures import USAGE, exit_on_error, fail
from services.edge.auth.issuing import (
    Issuer,
    format_jwks,
    load_development_issuer,
    new_key,
    read_private_key,
    write_private_key,
)
from services.runtime.settings import LIFETIME, PATTERNS, Settings, parse_lifetime

keys_app = typer.Typer(help="Create token signing keys and publish the public keys.", no_args_is_help=True)

PersonRole = Annotated[Role, typer.Argument(help="Role to grant.")]
PersonId = Annotated[str, typer.Argument(metavar="ID", help="The person's ID, as used in client_id or courier_id.")]
Lifetime = Annotated[str, typer.Option(help="Time until the token expires, for example 30min, 12h or 7d.")]
Key = Annotated[
    Path | None,
    typer.Option(help="Private key from `gig keys new`.", show_default="the development key in data_dir"),
]
AllMarkets = Annotated[bool, typer.Option("--all-markets", help="Make the token valid in all markets.")]
MARKET_HELP = "Market in which the token is valid. Repeatable. Optional if the server has only one market."
Algorithm = Annotated[Literal["ES256", "EdDSA"], typer.Option(help="Signature algorithm.")]


@options.with_settings(
    "data_dir", "token_audience", "token_issuer", "token_max_lifetime", "market", texts={"market": MARKET_HELP}
)
def token(
    role: PersonRole,
    person_id: PersonId,
    settings: Settings,
    lifetime: Lifetime = "12h",
    all_markets: AllMarkets = False,
    key: Key = None,
    as_json: options.Json = False,
) -> None:
    """Create a development token.

    In production, your identity provider issues the tokens: see `gig serve --oidc-issuer`.
    """
    if not PERSON_ID.fullmatch(person_id):
        fail("ID must be 1 to 128 letters, digits or ._:@-", USAGE)
    seconds = _parse_lifetime(lifetime, settings.token_max_lifetime)

    if all_markets:
        markets = [ALL_MARKETS]
    elif settings.origin("market") == "default":
        markets = []
    else:
        markets = list(settings.market)

    text = load_issuer(key, settings).token(role, person_id, seconds, markets)
    if as_json:
        print(json.dumps({"token": text, "role": role, "id": person_id, "expires": int(time.time()) + seconds}))
    else:
        print(text)


def load_issuer(key: Path | None, settings: Settings) -> Issuer:
    """Return an issuer that signs with the key file, or with the development key if ``key`` is None.

    Raises KeysError or OSError.
    """
    if key is not None:
        return Issuer(read_private_key(key), settings.token_audience, settings.token_issuer)
    return load_development_issuer(settings.data_dir, settings.token_audience, settings.token_issuer)


@keys_app.command()
def new(
    path: Annotated[Path, typer.Argument(help="Output file, which must not already exist.")],
    algorithm: Algorithm = "ES256",
) -> None:
    """Create a private key in a file that only you can read."""
    with exit_on_error():
        try:
            write_private_key(path, new_key(algorithm))
        except FileExistsError:
            fail(f"{path} already exists: choose another name", USAGE)
    typer.echo(f"Created {path}. To publish its public part, run: gig keys jwks {path}", err=True)


@keys_app.command("jwks")
def publish(
    keys: Annotated[
        list[Path], typer.Argument(help="Private keys. When rotating keys, pass both the new and the old one.")
    ],
) -> None:
    """Print the public keys as a JSON Web Key Set for `gig serve --token-keys`."""
    with exit_on_error():
        print(format_jwks([Issuer(read_private_key(path)) for path in keys]), end="")


def _parse_lifetime(text: str, max_lifetime: str) -> int:
    if not re.fullmatch(LIFETIME, text):
        fail(f"--lifetime {PATTERNS[LIFETIME]}, not {text!r}", USAGE)
    if parse_lifetime(text) > parse_lifetime(max_lifetime):
        fail(
            f"--lifetime must be at most {max_lifetime}; or raise --token-max-lifetime, here and for the server", USAGE
        )
    return parse_lifetime(text)
