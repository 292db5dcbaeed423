"""Derive the configuration of the edge from the settings: tokens, certificates, limits and connections."""

from __future__ import annotations

import logging
from dataclasses import dataclass
from typing import get_args

from services.edge.auth.issuing import JWKS_FILE, development_issuer
from services.edge.auth.keys import KeyFile, KeysError
from services.edge.auth.tls import Certificates, TlsError, TlsFiles
from services.edge.auth.tokens import Tokens
from services.edge.http.base_map.base_maps import BaseMaps, base_maps
from services.edge.http.connections import HttpLimits
from services.edge.http.live.open_feeds import MAX_PER_PERSON, FeedLimit, FeedLimits
from services.edge.limits.limits import Quotas
from services.runtime import open_files
from services.runtime.settings import Public, Settings, SettingsError

log = logging.getLogger(__name__)


@dataclass(frozen=True, slots=True)
class EdgeConfig:
    """``certificates``: None serves without TLS.

    ``token_required``: the names from the setting ``without_token`` that it does not list.
    """

    tokens: Tokens
    certificates: Certificates | None
    quotas: Quotas
    grpc_connections: int
    http_limits: HttpLimits
    feed_limits: FeedLimits
    token_required: frozenset[str]
    base_maps: BaseMaps


def edge_config(settings: Settings) -> EdgeConfig:
    """Read the keys, certificates and map tiles that the settings name. Raises SettingsError."""
    grpc_connections, http_limits = _connections(settings)
    return EdgeConfig(
        tokens=_tokens(settings),
        certificates=_certificates(settings),
        quotas=Quotas(
            calls_per_second=settings.calls_per_second,
            pings_per_second=settings.pings_per_second,
            streams_per_caller=settings.streams_per_caller,
            capacity=settings.capacity,
            calls_in_flight=settings.calls_in_flight,
            streams=settings.streams,
        ),
        grpc_connections=grpc_connections,
        http_limits=http_limits,
        feed_limits=FeedLimits(
            anonymous=FeedLimit(settings.anonymous_viewers, settings.anonymous_viewers_per_address),
            people=FeedLimit(settings.viewers, MAX_PER_PERSON),
        ),
        token_required=frozenset(get_args(Public)) - set(settings.without_token),
        base_maps=base_maps(settings),
    )


def _tokens(settings: Settings) -> Tokens:
    """Return the check of tokens with the configured keys, or with a development key, which is created if missing."""
    try:
        if settings.token_keys is None:
            development_issuer(settings.data_dir)
            log.info("tokens are checked with the development key in %s", settings.data_dir)
        keys = KeyFile(settings.token_keys or settings.data_dir / JWKS_FILE)
    except (KeysError, OSError) as error:
        setting = "data_dir" if settings.token_keys is None else "token_keys"
        raise SettingsError(f"{setting}: {error}") from error
    return Tokens(keys, settings.token_audience, settings.token_issuer)


def _certificates(settings: Settings) -> Certificates | None:
    if settings.tls_certificate is None or settings.tls_key is None:
        for address in (settings.grpc_address, settings.http_address):
            if not address.startswith(("127.", "localhost:", "[::1]")):
                log.warning("%s is reachable from other machines without TLS: others can read the tokens", address)
        return None
    try:
        return Certificates(TlsFiles(settings.tls_certificate, settings.tls_key, settings.tls_client_ca))
    except TlsError as error:
        raise SettingsError(str(error)) from error


def _connections(settings: Settings) -> tuple[int, HttpLimits]:
    """Return the number of gRPC connections and the limits of the HTTP port. The limit of open files bounds both."""
    files = open_files.raise_limit()
    connections = open_files.connection_limits(files, settings.http_connections, settings.grpc_connections)
    limits = HttpLimits(
        connections=connections.http,
        header_s=settings.http_header_seconds,
        body_s=settings.http_body_seconds,
        idle_s=settings.http_idle_seconds,
        request_s=settings.http_request_seconds,
    )
    return connections.grpc, limits
