"""Shared CLI options, including those generated from settings."""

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
# NATS connection settings.
NATS = ("nats", "nats_credentials", "nats_ca", "nats_certificate", "nats_key")
# Settings that other cluster processes use to find this one.
DISCOVERY = ("process_name", "advertised_host")
# Thresholds for the operators' attention list.
ATTENTION = ("long_wait_seconds", "late_seconds", "review_warning_hours")
# Help text for http_address in processes that do not serve web pages.
STATUS_ADDRESS = {"http_address": "Listen address for metrics and health checks (host:port)."}
# Settings of these types keep their type as options. Tuples become repeatable options, and all others become strings.
PLAIN_TYPES = (int, float, bool, Path, Path | None)


def with_settings(
    *names: str,
    kind: type[Settings] = Settings,
    texts: Mapping[str, str] = MappingProxyType({}),
    without_default: Collection[str] = (),
    headings: Mapping[str, str] = MappingProxyType({}),
) -> Callable[[Callable[..., object]], Callable[..., None]]:
    """Return a decorator that adds --config and an option for each named setting to a command.

    The options replace the command's ``settings`` parameter, which receives the settings resolved from the options, the
    environment and the config file. The command may be a coroutine function.

    Args:
        *names: The settings to expose as options.
        kind: The settings class.
        texts: Help text overrides, for settings whose meaning differs from that in `gig serve`.
        without_default: Settings whose default does not apply to this command, and so is hidden from the help.
        headings: The heading under which the help lists each setting.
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
            options[name] = _build_option(
                name, kind, texts.get(name), headings.get(name), has_default=name not in without_default
            )
        setting_parameters = [
            Parameter(name, Parameter.KEYWORD_ONLY, default=None, annotation=option) for name, option in options.items()
        ]

        parameters = []
        for parameter in inspect.signature(command).parameters.values():
            if parameter.name == "settings":
                parameters += setting_parameters
            else:
                parameters.append(parameter.replace(kind=Parameter.KEYWORD_ONLY))

        run.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
        run.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]  # Typer reads it
        return run

    return decorate


def with_stored_log(*extra_settings: str) -> Callable[[Callable[..., object]], Callable[..., None]]:
    """Return a decorator that adds the options for locating a market's log, plus any ``extra_settings``."""
    texts = {"market": "Market ID.", "roads": "Not required, because a log can be read without its road network."}
    return with_settings("database_url", "data_dir", "market", *extra_settings, texts=texts)


def with_options(name: str, factory: Callable[..., object], command: Callable[..., None]) -> Callable[..., None]:
    """Wrap a command so that it accepts a factory's parameters as options and receives the factory's result.

    Args:
        name: The command parameter that receives the result. It is not exposed as an option.
        factory: A callable whose parameters each become an option or argument.
        command: The command to wrap.
    """
    own_parameters = dict(inspect.signature(command).parameters)
    del own_parameters[name]

    @wraps(command)
    def run(**arguments: Any) -> None:
        own_arguments = {key: arguments.pop(key) for key in own_parameters}
        command(**{name: factory(**arguments)}, **own_arguments)

    shared_parameters = inspect.signature(factory).parameters
    parameters = [
        parameter.replace(kind=Parameter.KEYWORD_ONLY)
        for parameter in (*own_parameters.values(), *shared_parameters.values())
    ]
    run.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]  # Typer reads it
    return run


def _build_option(
    name: str, settings_class: type[Settings], help_text: str | None, heading: str | None, *, has_default: bool
) -> Any:
    """Build the Typer annotation for a setting's option.

    Args:
        name: The setting's name.
        settings_class: The class that declares the setting.
        help_text: The option's help text, or None to use the setting's description.
        heading: The heading under which the help lists the option, or None for the general one.
        has_default: Whether to show the setting's default in the help.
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

    option = typer.Option(
        f"--{name.replace('_', '-')}",
        help=help_text or field.description,
        show_default=show_default,
        rich_help_panel=heading,
    )
    return Annotated[option_type | None, option]


def parse_time_option(option: str, text: str | None, zone: Callable[[], tzinfo] | None = None) -> datetime | None:
    """Parse an option as a timezone-aware datetime, or return None if it is unset. Exit with code 2 if it is invalid.

    Args:
        option: The option's name, for error messages.
        text: The option's value, in ISO 8601 format.
        zone: Returns the time zone for values without a UTC offset. If omitted, such values are rejected.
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
