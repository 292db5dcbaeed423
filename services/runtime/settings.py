"""Settings of the server, each declared once: its name, type, default, unit and help text.

Options take precedence over GIG_ environment variables, variables over a TOML file, and the file over the defaults.
"""

from __future__ import annotations

import difflib
import os
import re
import tomllib
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from ipaddress import ip_address
from pathlib import Path
from typing import Annotated, Any, Literal, Self, TypeVar, get_args, overload
from urllib.parse import urlsplit

import platformdirs
from pydantic import (
    AfterValidator,
    AwareDatetime,
    BeforeValidator,
    Field,
    PrivateAttr,
    SecretStr,
    ValidationError,
    field_serializer,
    model_validator,
)
from pydantic.fields import FieldInfo
from pydantic_core import ErrorDetails, PydanticCustomError
from pydantic_settings import BaseSettings, EnvSettingsSource, InitSettingsSource, SettingsConfigDict
from yarl import URL

from dispatcher.core.errors import InvalidField
from dispatcher.core.time_zones import parse_time_zone
from dispatcher.core.times import END_OF_EVENTS_S, EPOCH
from geo.zones.documents import MAX_BYTES

PREFIX = "GIG_"
# Commands read this file in the current folder, unless they are given another one.
FILE = "gig.toml"
# Environment variables that are not settings: options of some commands, and a switch for tests.
OTHER_VARIABLES = ("GIG_CONFIG", "GIG_TARGET", "GIG_TOKEN", "GIG_TOOLS_REQUIRED")
# Bytes: the largest zone document, and the other fields of its message.
MAX_MESSAGE_BYTES = MAX_BYTES + (64 << 10)


S = TypeVar("S", bound="Settings")


class SettingsError(ValueError):
    """A setting has an invalid value. The message names the setting and says what to do."""


@dataclass(frozen=True, slots=True)
class Unit:
    """The unit of a setting, in the plural."""

    name: str

    @staticmethod
    def get_name(field: FieldInfo) -> str:
        """Return the unit of a setting's field, empty for a setting without one."""
        return next((rule.name for rule in field.metadata if isinstance(rule, Unit)), "")


def default_data_dir() -> Path:
    """Return the user's data directory. Root gets /var/lib/gig-dispatch, which PostgreSQL's user can access."""
    if os.geteuid() == 0:
        return Path("/var/lib/gig-dispatch")
    return Path(platformdirs.user_data_dir("gig-dispatch"))


ADDRESS = r"^(\[[0-9a-fA-F:]+\]|[^:\s]*):[0-9]{1,5}$"
MARKET = r"^[A-Za-z0-9._-]{1,64}$"
# Names of processes are parts of NATS subjects, which dots and spaces would divide.
NAME = r"^[A-Za-z0-9_-]{1,64}$"
PERSON = r"^[A-Za-z0-9._:@-]{0,128}$"
HTTP_URL = r"^(https?://[^/\s?#]+[^\s?#]*)?$"
GEOCODER = r"^((photon|nominatim|pelias)\+https?://[^/\s?#]+[^\s#]*)?$"
LIFETIME = r"^[1-9][0-9]{0,5}[smhd]$"
UNITS_S = {"s": 1, "m": 60, "h": 3600, "d": 86400}
# The error message for a value that does not match each pattern.
PATTERNS = {
    LIFETIME: "must be a time such as 30m, 12h or 7d",
    ADDRESS: "must be host:port, for example 127.0.0.1:50051 or [::1]:50051",
    MARKET: "must be 1 to 64 letters, digits or ._-",
    NAME: "must be 1 to 64 letters, digits, _ or -",
    PERSON: "must be up to 128 letters, digits or ._:@-",
    HTTP_URL: "must be a URL that begins with http:// or https://",
    GEOCODER: "must be a URL after photon+, nominatim+ or pelias+, for example photon+http://localhost:2322",
}
MAX_PORT = 65_535
# Hosts with which a server listens on all networks.
ALL_NETWORKS = ("", "0.0.0.0", "[::]")
# Replaying this many events takes about as long as saving a snapshot: a second.
SNAPSHOT_EVERY = 5_000
METRICS_ADDRESS = "127.0.0.1:9465"


def is_local(address: str) -> bool:
    """Return whether only this machine reaches an address (host:port)."""
    host = address.rpartition(":")[0].strip("[]")
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _check_port(address: str) -> str:
    """Return the address. Raises if its port is too large, because some systems would use the port modulo 65,536."""
    port = int(address.rpartition(":")[2])
    if port > MAX_PORT:
        raise PydanticCustomError("port", f"port {port} must be at most {MAX_PORT}")
    return address


# Hosts with ports, separated by commas, after the name and password.
HOSTS = re.compile(r"((\[[^\[\]]*\]|[^:\[\],]*)(:[0-9]{1,5})?(,|$))*")


def _check_database_url(url: str) -> str:
    """Return the URL if it has a valid form. The error does not repeat the URL, because it may contain a password."""
    scheme, _, rest = url.partition("://")
    hosts = re.split(r"[/?#]", rest, maxsplit=1)[0].rpartition("@")[2]
    if url and (scheme not in ("postgresql", "postgres") or not HOSTS.fullmatch(hosts)):
        raise PydanticCustomError(
            "database_url",
            "must be a URL such as postgresql://user:password@host:5432/name; "
            "write other characters than letters and digits in the password as %XX",
        )
    return url


def _check_geocoder(setting: str) -> str:
    """Return the setting. Raises if its URL has an invalid host or port, and does not repeat its password."""
    try:
        URL(setting.partition("+")[2])
    except ValueError:
        raise PydanticCustomError("geocoder", PATTERNS[GEOCODER]) from None
    return setting


def _check_time_zone(name: str) -> str:
    """Return the name of a time zone, or an empty one. Raises if there is no such zone."""
    if not name:
        return ""

    try:
        return parse_time_zone("time_zone", name).key
    except InvalidField as error:
        raise PydanticCustomError("time_zone", error.description) from error


def parse_map_centre(text: str) -> tuple[float, float]:
    """Return the degrees of a text such as 42.51,1.52. Raises ValueError."""
    with suppress(ValueError):
        latitude, longitude = map(float, text.split(","))
        if abs(latitude) <= 85 and abs(longitude) <= 180:  # Web Mercator maps end at about 85 degrees of latitude
            return latitude, longitude
    raise ValueError("must be latitude,longitude in degrees, such as 42.51,1.52")


def _check_position(text: str) -> str:
    if text:
        parse_map_centre(text)
    return text


def _check_router(url: str) -> str:
    """Return a router's URL, or an empty one. The error does not repeat the URL, because it may contain a password."""
    try:
        parts = urlsplit(url)
        is_valid = parts.scheme in ("http", "https") and parts.hostname and parts.port != 0 and " " not in url
    except ValueError:
        is_valid = False

    if url and not is_valid:
        text = "must be the http:// or https:// URL of an OSRM or Valhalla server, such as http://localhost:5000"
        raise PydanticCustomError("router", text)
    return url


def _path_or_url(value: Any) -> Path | str | None:
    """Return a URL as a string, and a path as a Path."""
    if not isinstance(value, Path | str | None):
        raise PydanticCustomError("roads", "must be a path or a URL")
    if isinstance(value, str) and "://" in value:
        return _check_router(value)
    return Path(value) if value else None


def _to_string_list(value: Any) -> list[str] | None:
    """Return a string, or a list of strings from a repeated option, as a list. Return None for anything else."""
    if isinstance(value, str):
        return [value]
    if isinstance(value, list) and all(isinstance(text, str) for text in value):
        return value
    return None


def _split_names(value: Any) -> Any:
    """Split strings of names that are separated by commas or spaces."""
    texts = _to_string_list(value)
    if texts is None:
        return value
    return " ".join(texts).replace(",", " ").split()


# What browsers send as the origin of a page: in lower case, without a path.
ORIGIN = re.compile(r"[a-z][a-z0-9+.-]*://([a-z0-9._-]+|\[[0-9a-f:]+\])(:[0-9]{1,5})?")
DEFAULT_PORTS = {"http": ":80", "https": ":443"}


def _check_origin(origin: str) -> str:
    """Return an origin, or ``*`` for all. Raises if no browser sends it in this form."""
    if origin != "*" and not ORIGIN.fullmatch(origin):
        example = "must be an origin in lower case, such as https://app.example.com, or * for all"
        raise PydanticCustomError("origin", f"{origin!r} {example}")

    scheme, _, host = origin.partition("://")
    if host.endswith(DEFAULT_PORTS.get(scheme, "/")):
        raise PydanticCustomError("origin", f"{origin!r} must not name the default port, because browsers leave it out")
    return origin


def _check_public_url(url: str) -> str:
    """Return the origin of a URL without a path, as browsers write it, or an empty string."""
    if not url:
        return ""

    try:
        parts = URL(url)
        is_valid = parts.scheme in DEFAULT_PORTS and parts.host and parts.path_qs == "/" and parts.user is None
    except ValueError:
        is_valid = False

    if not is_valid:
        raise PydanticCustomError("public_url", "must be a URL without a path, such as https://gig.example.com")
    return str(parts.origin())


def is_protected_url(url: str) -> bool:
    """Return whether requests to a URL are safe from the network: it has https, or is on this machine."""
    try:
        parts = URL(url)
        if parts.scheme == "https":
            return bool(parts.host)
        return parts.scheme == "http" and is_local(f"{parts.host}:0")
    except ValueError:
        return False


def _check_issuer(url: str) -> str:
    """Return the URL of an identity provider, or an empty one."""
    if url and (not is_protected_url(url) or re.search(r"[\s?#@]|/\.well-known/", url)):
        text = "must be the issuer's URL, such as https://id.example.com/realms/gig; http:// works only on this machine"
        raise PydanticCustomError("oidc_issuer", text)
    return url


def parse_lifetime(lifetime: str) -> int:
    """Return the seconds of a time that matches LIFETIME."""
    return int(lifetime[:-1]) * UNITS_S[lifetime[-1]]


def _split_markets(value: Any) -> Any:
    """Split strings of market ids that are separated by commas."""
    texts = _to_string_list(value)
    if texts is None:
        return value
    return [name.strip() for name in ",".join(texts).split(",")]


def _check_distinct(names: tuple[str, ...]) -> tuple[str, ...]:
    """Return the names. Raises if one occurs twice."""
    duplicates = [name for name, count in Counter(names).items() if count > 1]
    if duplicates:
        raise PydanticCustomError("twice", f"{', '.join(duplicates)} occurs more than once: name each market once")
    return names


Address = Annotated[str, Field(pattern=ADDRESS), AfterValidator(_check_port)]
# The pages and services that settings can open to callers without a token.
Public = Literal["health", "reflection", "metrics", "live"]
MarketIds = Annotated[
    tuple[Annotated[str, Field(pattern=MARKET)], ...], BeforeValidator(_split_markets), AfterValidator(_check_distinct)
]
PublicNames = Annotated[tuple[Public, ...], BeforeValidator(_split_names)]
Origins = Annotated[tuple[Annotated[str, AfterValidator(_check_origin)], ...], BeforeValidator(_split_names)]
Seconds = Annotated[float, Field(gt=0), Unit("seconds")]


class Settings(BaseSettings):
    """The settings of `gig serve`."""

    model_config = SettingsConfigDict(env_prefix=PREFIX, enable_decoding=False, extra="forbid", frozen=True)

    grpc_address: Address = Field(
        "127.0.0.1:50051",
        description="Address for gRPC, host:port. Port 0 picks a free port; host 0.0.0.0 listens on all networks.",
    )
    http_address: Address = Field(
        "127.0.0.1:9464", description="Address for web pages, calls over HTTP and health checks, host:port."
    )
    metrics_address: Address | None = Field(
        None,
        description="Address for metrics, host:port. It needs no token and has no TLS, so let only Prometheus reach "
        f"it. Without it, http_address if only this machine reaches the server, or else {METRICS_ADDRESS}.",
    )
    public_url: Annotated[str, AfterValidator(_check_public_url)] = Field(
        "",
        description="URL at which people open the web pages, such as https://gig.example.com. Set it behind a proxy. "
        "Without it, the server uses the address that each request names.",
    )
    database_url: Annotated[str, AfterValidator(_check_database_url)] = Field(
        "",
        description="URL of a PostgreSQL server, reached directly or through session pooling. Without it, an embedded "
        "PostgreSQL runs in data_dir.",
    )
    data_dir: Annotated[Path, AfterValidator(Path.expanduser)] = Field(
        default_factory=default_data_dir, description="Folder of the embedded PostgreSQL and the development key."
    )
    backups: Path | None = Field(
        None,
        description="Folder for backups, best on another disk. The server makes one each hour and before an upgrade, "
        "and deletes them after 30 days. Without it, the server makes none.",
    )
    postgres_bin: Path | None = Field(
        None,
        description="Folder with the programs of PostgreSQL 15 or newer for the embedded PostgreSQL. Without it, the "
        "server uses the one from `gig postgres install`, or else the system's.",
    )
    market: MarketIds = Field(
        ("main",),
        description="Id of the market. To serve several markets in one process, repeat the option, or separate the ids "
        "by commas.",
    )
    markets: Path | None = Field(
        None,
        description="TOML file with a table for each market to serve, named by its id. A table may set policy, zones, "
        "roads, router and geocoder for its market; the other settings apply to all. With market, only these markets "
        "of the file are served.",
    )
    policy: str = Field(
        "plain",
        description=(
            "Policy of a new market: the name of a preset, or a TOML file. Choose delivery or rides for a market of "
            "that kind; plain is the simplest, and serves both. An existing market keeps its own."
        ),
    )
    time_zone: Annotated[str, AfterValidator(_check_time_zone)] = Field(
        "", description="Time zone of a new market, such as Europe/Paris. Without it, that of the policy, or else UTC."
    )
    zones: Path | None = Field(
        None, description="GeoJSON file with the zones of a new market. Without it, the market serves the whole world."
    )
    clock_speed: float = Field(
        1.0, gt=0, le=3600, description="Speed of the market's clock. 1 is real time; demonstrations run faster."
    )
    clock_start: AwareDatetime | None = Field(
        None,
        ge=EPOCH,
        lt=EPOCH + timedelta(seconds=END_OF_EVENTS_S),
        description="Time at which the market's clock starts, such as 2026-03-31T23:50Z, to test a night tariff or the "
        "end of a month. Never set it in production. A market whose log ends later continues from there.",
    )
    clock_file: Path | None = Field(
        None,
        description="File through which `gig demo` moves the market's clock. With it, the pages and the log of a new "
        "market say that they are simulated.",
    )
    roads: Annotated[Path | str | None, BeforeValidator(_path_or_url)] = Field(
        None,
        description="Roads for prices and travel times: the path of a network from `gig travel roads`, or the URL of "
        "an OSRM or Valhalla server. Without it, couriers travel in straight lines.",
    )
    router: Annotated[str, AfterValidator(_check_router)] = Field(
        "",
        description="URL of an OSRM or Valhalla server to ask for routes if roads is a path. Without it, the server "
        "runs OSRM itself. In the URL of OSRM, {profile} stands for car, bicycle or foot.",
    )
    geocoder: Annotated[str, Field(pattern=GEOCODER), AfterValidator(_check_geocoder)] = Field(
        "",
        description="Server that looks up addresses: its URL after photon+, nominatim+ or pelias+, such as "
        "photon+http://localhost:2322. Without it, the addresses come from the map that roads names.",
    )
    map_tiles: Path | None = Field(
        None,
        description="PMTiles file with the streets of the map on the desk, in the schema of Protomaps or "
        "OpenMapTiles. Without it, the map shows the streets of the road network, if the market has one.",
    )
    map_centre: Annotated[str, AfterValidator(_check_position)] = Field(
        "", description="Where a map without streets and zones opens: latitude,longitude, such as 42.51,1.52."
    )
    first_operator: str = Field(
        "",
        pattern=PERSON,
        description="Id of an operator. While no operator has an invited device, each start prints a link that signs "
        "this one in. It has no effect with oidc_issuer.",
    )
    solver_processes: Annotated[int, Unit("processes")] = Field(
        2, ge=1, le=64, description="Processes that match jobs to couriers. They share the parts of a large round."
    )
    matchers: Annotated[tuple[str, ...], BeforeValidator(_split_names)] = Field(
        (),
        description="Your own matchers that a policy may name, each as module:function. The solver processes import "
        "them from the installed packages or the working directory.",
    )
    oidc_issuer: Annotated[str, AfterValidator(_check_issuer)] = Field(
        "",
        description="URL of an identity provider (OpenID Connect). The server accepts its tokens, and the web pages "
        "sign people in there. The development key then does not work.",
    )
    oidc_audience: str = Field("", description="Audience (aud) of the provider's tokens. Required with oidc_issuer.")
    oidc_client_id: str = Field(
        "", description="Client id of the web pages at the provider. Without it, oidc_audience."
    )
    oidc_client_secret: SecretStr = Field(
        SecretStr(""),
        description="Secret of that client, if it has one. Set it in the environment or the file: other users of this "
        "machine can read options.",
    )
    oidc_scopes: Annotated[tuple[str, ...], BeforeValidator(_split_names)] = Field(
        (),
        description="Scopes that the web pages ask for besides openid. Without it, profile, offline_access, markets "
        "and the value of role_claim, where the provider offers them.",
    )
    role_claim: str = Field(
        "role", min_length=1, description="Claim with a person's roles: its name, or a path such as realm_access.roles."
    )
    token_max_lifetime: str = Field(
        "7d", pattern=LIFETIME, description="Longest life of a token, such as 12h. Tokens that live longer are refused."
    )
    token_keys: Path | None = Field(
        None,
        description="Public keys that check tokens: a JWKS or PEM file, read again when it changes. Without it and "
        "oidc_issuer, the server creates a development key in data_dir, and `gig token` signs with it.",
    )
    token_audience: str = Field(
        "gig-dispatch", min_length=1, description="Audience (aud) that tokens must have, except the provider's."
    )
    token_issuer: str = Field(
        "", description="Issuer (iss) that tokens must have, except the provider's. Without it, any issuer is accepted."
    )
    without_token: PublicNames | None = Field(
        None,
        description="What works without a token: any of health, reflection, metrics and live (the desk, which "
        "shows no personal data). Without it, all of them if only this machine reaches the server, or else health.",
    )
    web_origins: Origins = Field(
        (),
        description="Origins whose browser apps may call the methods over HTTP, such as https://app.example.com. * "
        "allows all. Without it, only the server's own pages can call them.",
    )
    tls_certificate: Path | None = Field(
        None, description="PEM file with the server's certificate and its chain. Turns on TLS for gRPC and HTTP."
    )
    tls_key: Path | None = Field(None, description="PEM file with the private key of tls_certificate.")
    tls_client_ca: Path | None = Field(
        None,
        description="PEM file with certificate authorities. Clients must then have a certificate from one of them "
        "(mutual TLS), except for web pages.",
    )
    message_bytes: Annotated[int, Unit("bytes")] = Field(
        MAX_MESSAGE_BYTES, ge=1 << 16, le=64 << 20, description="Largest gRPC message that the server accepts."
    )
    calls_per_second: Annotated[int, Unit("calls per second")] = Field(
        50, ge=1, description="Calls that one person may make. A burst may be 5 times as large."
    )
    pings_per_second: Annotated[int, Unit("positions per second")] = Field(
        20,
        ge=1,
        description="Positions that one courier may send. A burst may be 60 times as large, and at least 1000.",
    )
    streams_per_caller: Annotated[int, Unit("streams")] = Field(
        64, ge=1, description="Streams that one person may have open."
    )
    streams: Annotated[int, Unit("streams")] = Field(20_000, ge=1, description="Streams that may be open in total.")
    capacity: Annotated[int, Unit("calls per second")] = Field(
        1000,
        ge=1,
        description="Calls that the server accepts in total. It asks other callers to retry later, except for calls "
        "that finish work.",
    )
    calls_in_flight: Annotated[int, Unit("calls")] = Field(
        256, ge=1, description="Calls that the server handles at a time. It asks other callers to retry later."
    )
    http_connections: Annotated[int, Unit("connections")] = Field(
        1024,
        ge=1,
        description="Connections to the HTTP port. When all are in use, the server closes the one idle longest.",
    )
    http_header_seconds: Seconds = Field(10, description="Time limit to receive the headers of an HTTP request.")
    http_body_seconds: Seconds = Field(
        10, description="Time limit to receive the body of an HTTP request. Photos and zones get more."
    )
    anonymous_viewers: Annotated[int, Unit("streams")] = Field(
        100, ge=0, description="Streams of the desk that may be open without a token."
    )
    anonymous_viewers_per_address: Annotated[int, Unit("streams")] = Field(
        50, ge=0, description="Streams of the desk that may be open without a token from one address."
    )
    snapshot_every: Annotated[int, Unit("events")] = Field(
        SNAPSHOT_EVERY,
        ge=100,
        description="Minimum number of events between two snapshots. A large market waits longer, so that snapshots"
        " use about a tenth of a core at most.",
    )
    long_wait_seconds: Seconds = Field(
        300, description="Jobs that wait longer for a courier are in the list of what needs attention."
    )
    late_seconds: Annotated[float, Unit("seconds")] = Field(
        300, ge=0, description="Jobs that are later than promised by more than this need attention."
    )
    review_warning_hours: Annotated[float, Unit("hours")] = Field(
        48, ge=0, description="Reviews need attention for this long before their deadline."
    )
    prometheus_url: str = Field(
        "",
        pattern=HTTP_URL,
        description="URL of your own Prometheus, such as http://127.0.0.1:9090. The desk draws its dashboards from it, "
        "and lists its firing alerts.",
    )
    run_prometheus: bool = Field(
        False,
        description="Run a Prometheus in data_dir, unless prometheus_url names one. If this machine has none, the "
        "server installs it from conda-forge.",
    )
    allow_private_endpoints: bool = Field(
        False,
        description="Let webhooks and push messages go to private networks and to this machine. Every client and "
        "courier can then make the server send requests there.",
    )
    take_over: bool = Field(
        False,
        description="Stop another server that serves the market from the same database_url, and serve it here. "
        "Without it, this server does not start in that case.",
    )
    ready_file: Path | None = Field(
        None, description="File that the server writes when it is ready: a JSON object with its ports."
    )
    _origins: dict[str, str] = PrivateAttr(default_factory=dict)
    _file: Path | None = PrivateAttr(None)

    @property
    def file(self) -> Path | None:
        """Return the file from which the settings were read, if any."""
        return self._file

    def origin(self, name: str) -> str:
        """Return where the value of a setting comes from: flag, environment NAME, file PATH or default."""
        return self._origins.get(name, "default")

    @property
    def only_market(self) -> str:
        """Return the id of the market, for commands that work with one. Raises SettingsError unless there is one."""
        if len(self.market) > 1:
            raise SettingsError(
                f"market ({self.origin('market')}): this command works with one market, not with "
                f"{', '.join(self.market)}: set --market to one of them"
            )
        if self.markets is not None and "market" not in self.model_fields_set:
            raise SettingsError(f"this command works with one market: set --market to one of those in {self.markets}")
        return self.market[0]

    @property
    def named_market(self) -> str:
        """Return the market id to send with calls to a server, or an empty string if the setting is not set."""
        return "" if self.origin("market") == "default" else self.only_market

    @property
    def target(self) -> str:
        """Return the address at which commands on the server's machine call it."""
        host, _, port = self.grpc_address.rpartition(":")
        return f"localhost:{port}" if host in ALL_NETWORKS else self.grpc_address

    @property
    def is_exposed(self) -> bool:
        """Return whether other machines reach the server, directly or through a proxy."""
        addresses = [self.grpc_address, self.http_address]
        if self.public_url:
            addresses.append(f"{URL(self.public_url).host}:0")
        return not all(map(is_local, addresses))

    @property
    def token_required(self) -> frozenset[str]:
        """Return the names of the pages and services that could work without a token, but need one."""
        names: frozenset[str] = frozenset(get_args(Public))
        if self.without_token is not None:
            return names - set(self.without_token)
        if self.is_exposed:
            return names - {"health"}
        return frozenset()

    @property
    def own_metrics_address(self) -> str | None:
        """Return the address of the port for metrics, or None if there is no such port."""
        return self.metrics_address or (METRICS_ADDRESS if self.is_exposed else None)

    @property
    def roads_path(self) -> Path | None:
        """Return the path of the prepared road network, or None if there is none."""
        return self.roads if isinstance(self.roads, Path) else None

    @property
    def router_url(self) -> str:
        """Return the URL of the router that the operator runs, or an empty string if there is none."""
        return self.roads if isinstance(self.roads, str) else self.router

    @field_serializer("market")
    def _join_markets(self, names: tuple[str, ...]) -> str:
        return ",".join(names)

    @model_validator(mode="after")
    def _provider_is_complete(self) -> Self:
        if self.oidc_issuer and not self.oidc_audience:
            raise ValueError("oidc_issuer needs oidc_audience: set it to the audience (aud) of the provider's tokens")
        for name in ("oidc_audience", "oidc_client_id", "oidc_client_secret", "oidc_scopes"):
            if getattr(self, name) and not self.oidc_issuer:
                raise ValueError(f"{name} needs oidc_issuer: set it to the URL of the identity provider")
        return self

    @model_validator(mode="after")
    def _tls_is_complete(self) -> Self:
        if (self.tls_certificate is None) != (self.tls_key is None):
            raise ValueError("set both tls_certificate and tls_key, or neither")
        if self.tls_client_ca is not None and self.tls_certificate is None:
            raise ValueError("tls_client_ca needs tls_certificate and tls_key: set them too")
        return self


@overload
def resolve(flags: Mapping[str, Any], file: Path | None = None) -> Settings: ...
@overload
def resolve(flags: Mapping[str, Any], file: Path | None = None, *, kind: type[S]) -> S: ...
def resolve(flags: Mapping[str, Any], file: Path | None = None, *, kind: type[Settings] = Settings) -> Settings:
    """Return the settings from ``flags``, the environment, the file and the defaults, in this order of precedence.

    Args:
        flags: The options of the command line, by setting. A value of None counts as not set.
        file: A TOML file with settings.
        kind: The class of the settings.

    Raises:
        SettingsError: The file cannot be read, or a setting is invalid.
    """
    set_flags = {name: value for name, value in flags.items() if value is not None}
    flag_source = InitSettingsSource(kind, set_flags)
    environment_source = EnvSettingsSource(kind)
    # TomlConfigSettingsSource would ignore a file that does not exist.
    file_source = InitSettingsSource(kind, {} if file is None else _read_settings(file, kind))
    sources = (flag_source, environment_source, file_source)

    origins = dict.fromkeys(file_source(), f"file {file}")
    origins |= {name: f"environment {_to_variable_name(name)}" for name in environment_source()}
    origins |= dict.fromkeys(flag_source(), "flag")

    try:
        # Pydantic's stubs do not know this argument.
        arguments: Any = {"_build_sources": (sources, {})}
        settings = kind(**arguments)
    except ValidationError as error:
        violations = "; ".join(_format_violation(violation, origins) for violation in error.errors())
        raise SettingsError(violations) from error

    settings._origins = origins
    settings._file = file if file and file.is_file() else None
    return settings


def _read_settings(file: Path, kind: type[Settings]) -> dict[str, Any]:
    """Return the settings of a file, with relative paths resolved against the file's folder."""
    values = read_toml(file, "settings")
    for name, field in kind.model_fields.items():
        text = values.get(name)
        if not isinstance(text, str) or not text or "://" in text or text.startswith("~"):
            continue

        is_path = Path in (field.annotation, *get_args(field.annotation))
        # A policy can also be the name of a preset.
        if is_path or (name == "policy" and (file.parent / text).is_file()):
            values[name] = str(file.parent / text)
    return values


def _format_violation(violation: ErrorDetails, origins: Mapping[str, str]) -> str:
    """Return an error message that names the setting, its origin and the valid values."""
    name = ".".join(map(str, violation["loc"][:1]))
    if violation["type"] == "extra_forbidden":
        return f"{name} ({origins[name]}): there is no such setting; gig config lists all settings"
    if not name:
        return describe_violation(violation)
    return f"{name} ({origins[name]}): {describe_violation(violation)}"


def describe_violation(violation: ErrorDetails) -> str:
    """Return what is wrong with a value, without the name of its setting."""
    if violation["type"] == "string_pattern_mismatch":
        return PATTERNS[violation["ctx"]["pattern"]]
    return re.sub(r"^(Input|String) should ", "must ", violation["msg"].removeprefix("Value error, "))


def read_toml(file: Path, file_kind: str) -> dict[str, Any]:
    """Parse a TOML file. ``file_kind``: what errors call the file, such as "settings". Raises SettingsError."""
    try:
        return tomllib.loads(file.read_text("utf-8-sig"))
    except (OSError, ValueError, RecursionError) as error:  # ValueError: no UTF-8, no TOML, a number too long to read
        raise SettingsError(f"cannot read the {file_kind} file {file}: {error}") from error


def _to_variable_name(name: str) -> str:
    return f"{PREFIX}{name.upper()}"


def find_unknown_variables(environment: Mapping[str, str], kind: type[Settings] = Settings) -> Iterator[str]:
    """Yield a warning for each GIG_ variable that is not a setting of ``kind``, and suggest a similar name."""
    known_names = [*map(_to_variable_name, kind.model_fields), *OTHER_VARIABLES]
    for variable in sorted(environment):
        if variable.upper().startswith(PREFIX) and variable.upper() not in known_names:
            suggestions = difflib.get_close_matches(variable.upper(), known_names, n=1, cutoff=0.75)
            hint = f"did you mean {suggestions[0]}?" if suggestions else "gig config lists all settings"
            yield f"the environment variable {variable} is ignored: there is no such setting; {hint}"
