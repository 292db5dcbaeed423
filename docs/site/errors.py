"""Generate the reference of error reasons.

Reasons and status codes come from the source code, and their explanations from errors.toml.
"""

import ast
import importlib
import inspect
import re
import tomllib
from collections import defaultdict
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from dispatcher.core import errors
from dispatcher.market.shared.job_checks import check_at_most, check_open
from dispatcher.market.state.standing import Account
from docs.site.markdown import format_table
from gig.v1 import pb
from office.imports.cells import require_one_meaning
from office.imports.orders import _parse_choice
from ratings.standing import Level
from services.calls.errors import _CODES, invalid_argument, with_reason
from services.edge.http.requests import HttpRefusal
from services.edge.limits.limits import Limits

ROOT = Path(__file__).parents[2]
EXPLANATIONS = Path(__file__).with_suffix(".toml")
SERVER_PACKAGES = ("dispatcher", "office", "services")

# The classes and functions that create an error, and its status code. None: their ``code`` argument.
_STATUSES: dict[Any, str | None] = {
    **{error_class: code.name for error_class, code in _CODES.items()},
    errors.DispatchError: "INTERNAL",
    check_at_most: "INVALID_ARGUMENT",
    check_open: "FAILED_PRECONDITION",
    invalid_argument: "INVALID_ARGUMENT",
    require_one_meaning: "INVALID_ARGUMENT",
    _parse_choice: "INVALID_ARGUMENT",
    Limits._refuse: "RESOURCE_EXHAUSTED",
    HttpRefusal: None,
    with_reason: None,
}
STATUSES = {factory.__qualname__: status for factory, status in _STATUSES.items()}
SIGNATURES = {factory.__qualname__: inspect.signature(factory) for factory in _STATUSES}
# Other modules may use the same private names for something else.
PRIVATE_MODULES = {factory.__qualname__: factory.__module__ for factory in _STATUSES if factory.__name__[0] == "_"}
# Factories that derive the reason from another parameter.
DERIVED = {
    "NotFound": ("kind", lambda kind: errors.NotFound(kind, "").reason),
    "_parse_choice": ("key", lambda key: f"BAD_{key.upper()}"),
}
FACTORY_CALL = re.compile(rf"(?:{'|'.join(name.split('.')[-1] for name in STATUSES)}|ErrorInfo)[(,)]")


def _list_values(enum: Any, prefix: str, *without: str) -> list[str]:
    names = [value.name.removeprefix(prefix) for value in enum.DESCRIPTOR.values]
    return [name for name in names if name not in ("UNSPECIFIED", *without)]


# The possible values of each computed reason.
COMPUTED = {
    "f'OFFER_{outcome}'": [f"OFFER_{name}" for name in _list_values(pb.OfferOutcome, "OFFER_OUTCOME_")],
    "f'CHANGE_{name.upper()}'": [
        f"CHANGE_{name}" for name in _list_values(pb.JobChangeState, "JOB_CHANGE_STATE_", "QUOTED")
    ],
    "f'ACCOUNT_{self.level.name}'": [f"ACCOUNT_{level.name}" for level in Level if Account(level=level).is_restricted],
    # These pass on a reason that is found where it originates.
    "f'{prefix.upper()}_NOT_FOUND'": [],
    "f'BAD_{key.upper()}'": [],
    "error.reason": [],
    "info.reason": [],
}
# The status codes of reasons whose code is chosen elsewhere.
INDIRECT_STATUSES = {"INTERNAL": ["INTERNAL"], "INVALID_ENVELOPE": ["INTERNAL", "INVALID_ARGUMENT", "UNIMPLEMENTED"]}


def find_reasons() -> dict[str, set[str]]:
    """Return the status codes of every reason in the server's source code."""
    statuses = defaultdict(set)
    for package in SERVER_PACKAGES:
        for path in (ROOT / package).rglob("*.py"):
            module = ".".join(path.relative_to(ROOT).with_suffix("").parts)
            for reason, status in scan_module(module, path.read_text("utf-8")):
                statuses[reason].add(status)
    return dict(statuses)


def scan_module(module: str, source: str) -> Iterator[tuple[str, str]]:
    """Yield each reason in a module with its status code. Raise ValueError if either cannot be determined."""
    if not FACTORY_CALL.search(source):
        return

    lines = source.split("\n")
    for definition in ast.parse(source).body:
        if not FACTORY_CALL.search("\n".join(lines[definition.lineno - 1 : definition.end_lineno])):
            continue
        for node in ast.walk(definition):
            if isinstance(node, ast.Call):
                yield from _scan_call(module, definition, node)


def _scan_call(module: str, definition: Any, call: ast.Call) -> Iterator[tuple[str, str]]:
    """Yield the reasons and status codes of a call within a top-level definition."""
    owner = getattr(definition, "name", "")
    factory, arguments = _bind_arguments(definition, call)
    parameter, derive_reason = DERIVED.get(factory, ("reason", str))
    reason = arguments.get(parameter)
    if reason is None or PRIVATE_MODULES.get(factory, module) != module:
        return

    expression = ast.unparse(reason)
    if expression == "reason" and any(name.split(".")[0] == owner for name in STATUSES):
        return  # a factory passes on its parameter, and its callers are scanned instead

    if isinstance(reason, ast.Constant):
        names = [str(reason.value)]
    elif isinstance(reason, ast.Name) and expression.isupper():
        names = [getattr(importlib.import_module(module), expression)]
    elif expression in COMPUTED:
        names = COMPUTED[expression]
    else:
        raise ValueError(f"{module}:{call.lineno}: cannot resolve {expression}: extend COMPUTED or _STATUSES")

    is_constructor = _get_name(call.func) == "__init__"
    status = STATUSES.get(owner if is_constructor else factory) or _get_name(arguments.get("code"))
    for name in map(derive_reason, names):
        if status.isupper():
            yield name, status
        elif name in INDIRECT_STATUSES:
            yield from ((name, code) for code in INDIRECT_STATUSES[name])
        else:
            raise ValueError(f"{module}:{call.lineno}: cannot resolve the status of {name}: extend INDIRECT_STATUSES")


def _bind_arguments(definition: Any, call: ast.Call) -> tuple[str, dict[Any, ast.expr]]:
    """Return the name of the callee and, if it creates an error, its arguments by parameter name."""
    name = _get_name(call.func)
    values = call.args
    if name == "partial":
        name = _get_name(values[0])
        values = values[1:]
    elif name == "__init__":
        name = _get_name(definition.bases[0])
    elif isinstance(call.func, ast.Attribute) and _get_name(call.func.value) == "self":
        name = f"{definition.name}.{name}"
        values = [call.func.value, *values]

    keywords = {keyword.arg: keyword.value for keyword in call.keywords}
    if name not in SIGNATURES:
        return name, keywords if name == "ErrorInfo" else {}

    parameters = SIGNATURES[name].parameters
    defaults = {key: ast.Constant(value.default) for key, value in parameters.items() if isinstance(value.default, str)}
    return name, defaults | dict(zip(parameters, values, strict=False)) | keywords


def _get_name(node: ast.expr | None) -> str:
    """Return the last part of a dotted name, or an empty string for any other expression."""
    return node.attr if isinstance(node, ast.Attribute) else getattr(node, "id", "")


def render_page(statuses: Mapping[str, set[str]]) -> str:
    """Return the page. Raise ValueError unless errors.toml lists exactly these reasons."""
    content = tomllib.loads(EXPLANATIONS.read_text("utf-8"))
    other = content["other"]
    listed = set(other["reasons"]).union(*content["apps"].values())
    if new := sorted(statuses.keys() - listed):
        raise ValueError(f"can apps receive {new}? Explain them in {EXPLANATIONS.name}, or list them under [other]")
    if gone := sorted(listed - statuses.keys()):
        raise ValueError(f"{gone} are no longer raised, but apps rely on stable reasons: see {EXPLANATIONS.name}")

    def format_cells(reason: str) -> list[str]:
        return [f"`{reason}`", ", ".join(f"`{status}`" for status in sorted(statuses[reason]))]

    parts = [content["introduction"]]
    for title, explanations in content["apps"].items():
        rows = [[*format_cells(reason), cause, remedy] for reason, (cause, remedy) in sorted(explanations.items())]
        parts.append(f"## {title}\n")
        parts.append(format_table(["reason", "status", "what happened", "what the app should do"], rows))

    parts.append(other["introduction"])
    parts.append(format_table(["reason", "status"], map(format_cells, sorted(other["reasons"]))))
    return "\n".join(parts)
