"""Text files are read as UTF-8 with or without a byte order mark, which some editors write."""

import ast
from collections.abc import Iterator

import pytest

from tests.support.sources import PACKAGES, sources


def readings(nodes: list[ast.AST]) -> Iterator[tuple[int, str]]:
    """Yield the line and the codec of each call that reads a text file."""
    for node in nodes:
        if not isinstance(node, ast.Call) or not isinstance(node.func, ast.Attribute):
            continue
        constants = [argument.value for argument in node.args if isinstance(argument, ast.Constant)]
        keywords = {word.arg: getattr(word.value, "value", None) for word in node.keywords}
        if node.func.attr == "read_text":
            yield node.lineno, str(keywords.get("encoding", constants[0] if constants else ""))
        if node.func.attr == "open" and "encoding" in keywords:
            mode = str(keywords.get("mode", constants[0] if constants else "r"))
            if "r" in mode:
                yield node.lineno, str(keywords["encoding"])


@pytest.mark.parametrize("package", PACKAGES)
def test_every_text_file_is_read_with_or_without_a_byte_order_mark(package: str) -> None:
    wrong = [
        f"{name}:{line}: {codec!r}"
        for name, nodes in sources(package)
        for line, codec in readings(nodes)
        if codec != "utf-8-sig"
    ]
    assert not wrong, "read text files with the codec utf-8-sig"
