"""The call that CONTRIBUTING.md shows is a real one."""

import re

from tests.support.sources import ROOT

STEP = re.compile(r"^\d\. [^`]*`([^`]+)`.*?```\w+\n(.*?)```", re.MULTILINE | re.DOTALL)


def test_each_piece_of_the_example_stands_in_the_file_that_its_step_names() -> None:
    section = (ROOT / "CONTRIBUTING.md").read_text("utf-8").partition("### An RPC method")[2].partition("\n### ")[0]
    steps = STEP.findall(section)
    assert len(steps) == 3
    for path, code in steps:
        source = " ".join((ROOT / path).read_text("utf-8").split())
        assert [piece for piece in code.split("\n\n") if " ".join(piece.split()) not in source] == [], path
