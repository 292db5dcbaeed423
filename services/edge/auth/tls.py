"""TLS and mutual TLS for gRPC and HTTP. A renewed certificate takes effect with the next handshake."""

import logging
import ssl
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc

log = logging.getLogger(__name__)

Stamp = tuple[tuple[int, int, int], ...]


class TlsError(ValueError):
    """The certificates are unusable. The message identifies the files and the problem."""


@dataclass(frozen=True, slots=True)
class TlsFiles:
    """The PEM files for TLS: the certificate chain, its private key and, for mutual TLS, the client CAs."""

    certificate: Path
    key: Path
    client_authorities: Path | None = None

    def read_stamp(self) -> Stamp:
        """Return a value that changes whenever any of the files does. Raises OSError."""
        paths = [path for path in (self.certificate, self.key, self.client_authorities) if path is not None]
        return tuple((stat.st_mtime_ns, stat.st_size, stat.st_ino) for stat in map(Path.stat, paths))


class Certificates:
    """TLS certificates that are reloaded when their files change.

    Raises TlsError if the files are unusable. If they become unusable later, the old certificates remain in use.
    """

    def __init__(self, files: TlsFiles) -> None:
        self._files = files
        try:
            self._stamp = files.read_stamp()
            self._context = _load_ssl_context(files)
            self._configuration = _load_grpc_configuration(files)
        except (OSError, ssl.SSLError, ValueError) as error:
            raise TlsError(f"TLS: {files.certificate}, {files.key}: {error}") from error

    def grpc_credentials(self) -> grpc.ServerCredentials:
        required = self._files.client_authorities is not None
        return grpc.dynamic_ssl_server_credentials(self._configuration, self._on_grpc_handshake, required)

    def http_context(self) -> ssl.SSLContext:
        """Return the SSL context for the HTTP port. Client certificates are optional, as browsers do not send one."""
        self._context.sni_callback = self._on_http_handshake
        return self._context

    def _on_grpc_handshake(self) -> Any:
        """Return the current certificate configuration. gRPC calls this on every handshake."""
        self._refresh()
        return self._configuration

    def _on_http_handshake(self, connection: ssl.SSLObject, _name: str | None, _context: ssl.SSLContext) -> None:
        self._refresh()
        connection.context = self._context

    def _refresh(self) -> None:
        try:
            stamp = self._files.read_stamp()
            if stamp == self._stamp:
                return

            self._stamp = stamp
            context = _load_ssl_context(self._files)
            configuration = _load_grpc_configuration(self._files)
        except (OSError, ssl.SSLError, ValueError) as error:
            log.error("keeping the old certificates: %s", error)
            return

        context.sni_callback = self._on_http_handshake
        self._context = context
        self._configuration = configuration
        log.info("reloaded the certificates")


def _load_ssl_context(files: TlsFiles) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.load_cert_chain(files.certificate, files.key)
    if files.client_authorities is not None:
        context.verify_mode = ssl.CERT_OPTIONAL
        context.load_verify_locations(files.client_authorities)
    return context


def _load_grpc_configuration(files: TlsFiles) -> Any:
    authorities = None if files.client_authorities is None else files.client_authorities.read_bytes()
    pairs = [(files.key.read_bytes(), files.certificate.read_bytes())]
    return grpc.ssl_server_certificate_configuration(pairs, authorities)
