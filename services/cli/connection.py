"""Call a running server from a command."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

import typer

from services.cli.failures import FAILED, USAGE, fail
from services.cli.server.token import issuer_of
from services.client import CallError, InvalidRequest, NotAuthenticated, OperatorClient, Retries, Server, Unavailable
from services.runtime.settings import Settings

ADDRESS = "localhost:50051"
# Wall seconds until a call without a response fails.
CALL_LIMIT_S = 10.0

Target = Annotated[str, typer.Option(envvar="GIG_TARGET", help="gRPC address of the server, host:port.")]
Token = Annotated[
    str | None,
    typer.Option(envvar="GIG_TOKEN", help="Your token.", show_default="signed with the development key in data_dir"),
]


@dataclass(frozen=True, slots=True)
class RunningServer:
    """A running server. ``token``: the user's token; None to sign a token with the development key."""

    target: str
    token: str | None
    authorities: Path | None
    settings: Settings

    @contextmanager
    def client(self, role: str, person_id: str) -> Iterator[OperatorClient]:
        """Yield a client of the server. A failed call ends the command."""
        token = self.token or issuer_of(None, self.settings).token(role, person_id, CALL_LIMIT_S)
        # Do not retry, so that the command fails at once if no server responds.
        retries = Retries(limit_s=CALL_LIMIT_S, codes=frozenset())
        server = Server(self.target, market=self.settings.named_market, tls=self.authorities or False, retries=retries)
        try:
            with OperatorClient(server, person_id, token) as client:
                yield client
        except Unavailable as error:
            fail(f"no server responds at {self.target}: run gig serve, or set --target or GIG_TARGET ({error})", FAILED)
        except NotAuthenticated as error:
            fail(f"{error}; {self._origin_of_token()}", USAGE)
        except CallError as error:
            fail(error.message, USAGE if isinstance(error, InvalidRequest) else FAILED)

    def _origin_of_token(self) -> str:
        """Return where the refused token came from, and how to use another one."""
        if self.token:
            return "the token came from --token or GIG_TOKEN"
        key = f"the token was signed with the development key in {self.settings.data_dir}"
        return f"{key}: set --data-dir to the server's, or set --token"
