"""Generate the Python API reference from signatures and docstrings."""

import inspect
import re
import textwrap
from annotationlib import Format
from collections.abc import Iterator
from functools import cached_property
from types import ModuleType
from typing import Any

from gig import client, research

INTRODUCTION = """# Python API

The public API consists of `gig.research`, `gig.client` and the protobuf messages in `gig.v1`. Any
change to it is listed in the changelog. All other modules are internal and may move.
"""
EXAMPLE = re.compile(r"^Example::\n\n((?:    .*\n|\n)+)", re.MULTILINE)
SECTION = re.compile(r"^(Args|Attributes|Raises|Returns|Yields):\n((?:    .*\n)+)", re.MULTILINE)


def render_page() -> str:
    """Return the text of the page: a section for each module, and one below it for each name."""
    lines = [INTRODUCTION]
    for module in list_public_modules():
        lines += [f"## {module.__name__}\n", _format_docstring(module)]
        for name in module.__all__:
            value = getattr(module, name)
            if not inspect.ismodule(value):
                lines += [f"### {name}\n", *_render_export(name, value)]
    return "\n".join(lines)


def list_public_modules() -> list[ModuleType]:
    """Return the public modules."""
    exports = [getattr(research, name) for name in research.__all__]
    submodules = [value for value in exports if inspect.ismodule(value)]
    return [research, *submodules, client]


def find_public_members(cls: type) -> dict[str, Any]:
    """Return the public methods and properties that a class has from this project."""
    if cls.__name__.startswith("Async"):  # its blocking twin shows the same methods
        return {}

    public_members: dict[str, Any] = {}
    for base in reversed(cls.__mro__):
        if base.__module__ == "builtins":
            continue
        for name, member in vars(base).items():
            is_method_or_property = inspect.isfunction(member) or isinstance(member, property | cached_property)
            if is_method_or_property and not name.startswith("_"):
                public_members[name] = member

    return public_members


def _render_export(name: str, value: Any) -> Iterator[str]:
    if hasattr(value, "DESCRIPTOR"):
        file = value.DESCRIPTOR.file.name.removeprefix("gig/v1/").removesuffix(".proto")
        yield f"`{value.DESCRIPTOR.full_name}` from the [protobuf schema]({file}.md).\n"
    elif inspect.isclass(value) and issubclass(value, Exception):
        yield _format_docstring(value)
    elif inspect.isclass(value):
        yield _format_signature(name, value)
        yield _format_docstring(value)

        for member_name, member in find_public_members(value).items():
            yield _format_signature(f"{name}.{member_name}", member)
            yield _format_docstring(member)
    elif inspect.isfunction(value):
        yield _format_signature(name, value)
        yield _format_docstring(value)
    else:
        # Show classes without their modules.
        text = re.sub(r"(\w+\.)+(?=[A-Z])", "", repr(value))
        yield _format_code(f"{name} = {text}")


def _format_signature(name: str, value: Any) -> str:
    if not callable(value):
        return _format_code(name)

    text = inspect.signature(value, annotation_format=Format.STRING).format(quote_annotation_strings=False)
    text = re.sub(r"(?<=\()self(, )?", "", text)
    # A blocking client has the signatures of its asyncio twin.
    text = re.sub(r"AsyncGenerator\[(.*)\]$", r"Iterator[\1]", text)
    text = re.sub(r"\b\w+_pb\.", "", text)
    return _format_code(textwrap.fill(name + text, 90, subsequent_indent="    "))


def _format_docstring(value: Any) -> str:
    """Return a docstring as Markdown."""
    text = SECTION.sub(_format_section, (inspect.getdoc(value) or "") + "\n")
    return EXAMPLE.sub(lambda example: _format_code(textwrap.dedent(example[1])) + "\n", text)


def _format_section(section: re.Match[str]) -> str:
    title = section[1]
    body = textwrap.dedent(section[2])
    if title not in ("Returns", "Yields"):
        body = re.sub(r"^(\S[^:\n]*):", r"- `\1`:", body, flags=re.MULTILINE)
    return f"**{title}**\n\n{body}"


def _format_code(text: str) -> str:
    return f"```python\n{text.strip()}\n```\n"
