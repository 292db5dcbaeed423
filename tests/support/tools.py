"""Find programs that some tests need. If one is missing, the test is skipped, or fails if GIG_TOOLS_REQUIRED is set."""

import os
import shutil
from typing import NoReturn

import pytest


def require_program(program: str) -> str:
    """Return the path of a program. Skip or fail the test if it is not installed."""
    # Debian installs some in /usr/sbin, which is not on the path of every user.
    found = shutil.which(program) or shutil.which(program, path="/usr/sbin")
    if found is None:
        skip_or_fail(f"{program} is not installed: see CONTRIBUTING.md")
    return found


def skip_or_fail(reason: str) -> NoReturn:
    if os.environ.get("GIG_TOOLS_REQUIRED"):
        pytest.fail(reason)
    pytest.skip(reason)
