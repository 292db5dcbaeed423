"""The project's source files, each parsed once for all tests that check the code."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from functools import cache
from pathlib import Path

ROOT = Path(__file__).parents[2]
PACKAGES = ("dispatcher", "geo", "load_tests", "matching", "ratings", "services")
# The kinds of nodes that tests look for.
KINDS = (ast.Import, ast.ImportFrom, ast.Call, ast.Attribute, ast.JoinedStr, ast.BinOp)


def nodes_of(code: str) -> list[ast.AST]:
    """Return the imports, calls, attributes, f-strings and binary operations of a piece of code."""
    return [node for node in ast.walk(ast.parse(code)) if isinstance(node, KINDS)]


@cache
def _nodes_of_file(path: Path) -> list[ast.AST]:
    return nodes_of(path.read_text("utf-8"))


def sources(*folders: str) -> Iterator[tuple[str, list[ast.AST]]]:
    """Yield the path from the root and the nodes of each Python file in these folders."""
    for folder in folders:
        for path in sorted((ROOT / folder).rglob("*.py")):
            yield path.relative_to(ROOT).as_posix(), _nodes_of_file(path)
