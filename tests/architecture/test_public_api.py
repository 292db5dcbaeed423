"""The public names stay as they are, and documentation and examples use no others."""

import inspect
import re
import tomllib
from annotationlib import Format
from collections.abc import Iterator
from dataclasses import fields, is_dataclass
from pathlib import Path
from typing import Any

from docs.site.python import find_public_members, list_public_modules
from gig import _imports
from tests.support.sources import ROOT

PINNED = Path(__file__).with_name("public_api.txt")
INTERNAL = "|".join((*_imports.PACKAGES, "tests", r"gig\.(?!research\b|client\b|v1\b)\w+"))
IMPORT = re.compile(rf"^\s*(?:from ({INTERNAL})(?:\.\w+)* import|import ({INTERNAL})\b).*", re.MULTILINE)


def parameters_of(value: Any) -> str:
    """Return the parameters of a function with their defaults, and without types; nothing for other values."""
    if not inspect.isfunction(value):
        return ""
    signature = inspect.signature(value, annotation_format=Format.STRING)
    parameters = [one.replace(annotation=one.empty) for one in signature.parameters.values()]
    return str(inspect.Signature([one for one in parameters if one.name != "self"]))


def public_names() -> Iterator[str]:
    for module in list_public_modules():
        for name in sorted(module.__all__):
            value = getattr(module, name)
            path = f"{module.__name__}.{name}"
            if not inspect.isclass(value) or hasattr(value, "DESCRIPTOR") or issubclass(value, Exception):
                yield path + parameters_of(value)
                continue
            if is_dataclass(value):
                yield f"{path}({', '.join(field.name for field in fields(value) if field.name[0] != '_')})"
            else:
                yield path + (parameters_of(value.__init__) if module.__name__ == "gig.client" else "")
            yield from (
                f"{path}.{key}{parameters_of(member)}" for key, member in sorted(find_public_members(value).items())
            )


def test_public_names_and_signatures_change_only_on_purpose() -> None:
    assert list(public_names()) == PINNED.read_text("utf-8").splitlines(), (
        f"users rely on these. After an addition, run: python -m {__name__}"
    )


def test_documentation_and_examples_import_only_public_modules() -> None:
    assert IMPORT.search("from gig._imports import ROOT")
    files = [ROOT / "README.md", *(ROOT / "docs").rglob("*.md"), *(ROOT / "examples").glob("*.py")]
    assert [(file.name, found[0]) for file in files for found in IMPORT.finditer(file.read_text("utf-8"))] == []


def test_every_package_of_the_wheel_is_checked_for_being_hidden() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text("utf-8"))
    assert {*_imports.PACKAGES, "gig"} == set(project["tool"]["hatch"]["build"]["targets"]["wheel"]["packages"])


if __name__ == "__main__":
    PINNED.write_text("".join(f"{line}\n" for line in public_names()), "utf-8")
