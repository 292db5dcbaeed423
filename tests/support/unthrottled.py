"""Run background work, such as reports and previews, at normal priority and without cooldowns.

In production it only gets the spare time of one core, and tests that run in parallel leave none.
"""

from collections.abc import Callable
from importlib import import_module
from pathlib import Path

from services.runtime import warm_process

_ROOT = str(Path(__file__).parents[2])
# The checkout goes early on the path, because a dependency also installs a package named "tests".
_PROGRAM = f"""
import sys
sys.path.insert(1, {_ROOT!r})
from services.__main__ import main
from tests.support.unthrottled import unthrottle
unthrottle(setattr)
main()
"""
# The arguments with which Python runs an unthrottled `gig` command.
LAUNCHER = ("-c", _PROGRAM)


def unthrottle(set_attribute: Callable[[object, str, object], None]) -> None:
    """Lift the limits on this process's background work, using ``setattr`` or a reversible equivalent."""
    set_attribute(warm_process, "_lower_priority", _import_modules)
    set_attribute(warm_process, "COOLDOWN_FACTOR", 0.0)


def _import_modules(*modules: str) -> None:
    for module in modules:
        import_module(module)
