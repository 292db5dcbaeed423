"""Shared CLI options, including those generated from settings."""

from __future__ import annotations

import asyncio
import inspect
import os
from collections.abc import Callable, Collection, Mapping
from datetime import datetime, tzinfo
from functools import wraps
from inspect import Parameter
from pathlib import Path
from types import MappingProxyType
from typing import Annotated, Any, get_origin

import typer
from pydantic_core import PydanticUndefined

from services.cli.failures import USAGE, exit_on_error, fail
from services.runtime.settings import FILE, Settings, Unit, resolve

ConfigFile = Annotated[
    Path | None,
    typer.Option("--config", help="TOML settings file.", envvar="GIG_CONFIG", show_default=f"./{FILE}, if any"),
]
LogFile = Annotated[
    Path | None,
    typer.Argument(help="Log file from `gig log export`.", show_default="the log in the market's database"),
]
TlsCa = Annotated[
    Path | None,
    typer.Option(
        "--tls-ca",
        help="CA certificate (PEM) used to verify the server. Enables TLS.",
        show_default="no TLS",
    ),
]
Json = Annotated[bool, typer.Option("--json", help="Print only a single JSON object to standard output.")]
Reason = Annotated[str, typer.Option(help="Reason for the change, visible to the people affected.")]
Preview = Annotated[bool, typer.Option("--preview", help="Show what would happen without changing anything.")]
# Settings of a connection to NATS.
NATS = ("nats", "nats_credentials", "nats_ca", "nats_certificate", "nats_key")
# Settings that say where the other processes of a cluster find this one.
DISCOVERY = ("process_name", "advertised_host")
# Settings that decide what needs an operator's attention.
ATTENTION = ("long_wait_seconds", "late_seconds", "review_warning_hours")
# The help text of http_address for processes that have no web pages.
STATUS_ADDRESS = {"http_address": "Listen address for metrics and health checks (host:port)."}
# Settings of these types get an option of the same type. A tuple gets a repeatable option, and other types a string.
PLAIN_TYPES = (int, float, bool, Path, Path | None)


def with_settings(
    *names: str,
    kind: type[Settings] = Settings,
    texts: Mapping[str, str] = MappingProxyType({}),
    without_default: Collection[str] = (),
) -> Callable[[Callable[..., object]], Callable[..., None]]:
    """Give a command the option --config and one option for each of these settings.

    The command must have a parameter ``settings``. On the command line, the options take its place. The command gets
    the settings from these options, the environment and the file. It may be a coroutine function.

    Args:
        *names: The settings that get an option.
        kind: The settings class.
        texts: Help for settings that mean something else here than for `gig serve`.
        without_default: Settings whose default does not apply here.
    """

    def decorate(command: Callable[..., object]) -> Callable[..., None]:
        @wraps(command)
        def run(**arguments: Any) -> None:
            flags = {name: arguments.pop(name) for name in names}
            with exit_on_error():
                file = arguments.pop("config")
                if not file and os.path.isfile(FILE):
                    file = Path(FILE)

                result = command(**arguments, settings=resolve(flags, file, kind=kind))
                if inspect.iscoroutine(result):
                    asyncio.run(result)

        options: dict[str, Any] = {"config": ConfigFile}
        for name in names:
            options[name] = _build_option(name, kind, texts.get(name), has_default=name not in without_default)
        setting_parameters = [
            Parameter(name, Parameter.KEYWORD_ONLY, default=None, annotation=option) for name, option in options.items()
        ]

        parameters = []
        for parameter in inspect.signature(command, eval_str=True).parameters.values():
            if parameter.name == "settings":
                parameters += setting_parameters
            else:
                parameters.append(parameter.replace(kind=Parameter.KEYWORD_ONLY))

        run.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
        run.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]  # Typer reads it
        return run

    return decorate


def with_stored_log(*extra_settings: str) -> Callable[[Callable[..., object]], Callable[..., None]]:
    """Give a command the options for the settings that identify the log of a market, and for ``extra_settings``."""
    texts = {"market": "Market ID.", "roads": "Not required, because a log can be read without its road network."}
    return with_settings("database_url", "data_dir", "market", *extra_settings, texts=texts)


def with_options(name: str, factory: Callable[..., object], command: Callable[..., None]) -> Callable[..., None]:
    """Give a command the options of a factory, and pass it the object that the factory builds from them.

    Args:
        name: The command's parameter that receives the object. It does not become an option.
        factory: Builds the object. Each of its parameters becomes an option or argument.
        command: The command to wrap.
    """
    own_parameters = dict(inspect.signature(command, eval_str=True).parameters)
    del own_parameters[name]

    @wraps(command)
    def run(**arguments: Any) -> None:
        own_arguments = {key: arguments.pop(key) for key in own_parameters}
        command(**{name: factory(**arguments)}, **own_arguments)

    shared_parameters = inspect.signature(factory, eval_str=True).parameters
    parameters = [
        parameter.replace(kind=Parameter.KEYWORD_ONLY)
        for parameter in (*own_parameters.values(), *shared_parameters.values())
    ]
    run.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]  # Typer reads it
    return run


def _build_option(name: str, settings_class: type[Settings], help_text: str | None, *, has_default: bool) -> Any:
    """Return the annotation from which Typer builds the option for a setting.

    Args:
        name: The name of the setting.
        settings_class: The class that declares it.
        help_text: The option's help. None for the setting's own description.
        has_default: Whether the help shows the setting's default.
    """
    field = settings_class.model_fields[name]
    option_type: Any = field.annotation if field.annotation in PLAIN_TYPES else str
    if get_origin(field.annotation) is tuple:
        option_type = list[str]

    default = field.default if has_default else None
    if isinstance(default, tuple):
        default = ", ".join(default)
    show_default: str | bool = False
    if default and default is not PydanticUndefined:
        show_default = f"{default} {Unit.get_name(field)}".strip()

    option = typer.Option(f"--{name.replace('_', '-')}", help=help_text or field.description, show_default=show_default)
    return Annotated[option_type | None, option]


def parse_time_option(option: str, text: str | None, zone: Callable[[], tzinfo] | None = None) -> datetime | None:
    """Return the time that an option gives, or None if it is not set. Exits with code 2 for an invalid time.

    Args:
        option: The name of the option, for error messages.
        text: Its value, in ISO 8601.
        zone: Finds the time zone of a time without an offset. Without it, such a time is invalid.
    """
    if text is None:
        return None

    try:
        time = datetime.fromisoformat(text)
    except ValueError:
        fail(f"{option}: {text!r} is not an ISO 8601 time such as 2025-05-16T06:00-04:00", USAGE)

    if time.tzinfo is not None:
        return time
    if zone is None:
        fail(f"{option}: {text!r} has no time zone; add Z or an offset such as -04:00", USAGE)
    return time.replace(tzinfo=zone())
