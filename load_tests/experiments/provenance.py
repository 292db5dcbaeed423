"""Record the provenance of a result: the machine, a source code hash and any plugins.

A checkout and the wheel built from it have the same hash.
"""

import hashlib
import os
import pickle
import platform
import sys
from collections.abc import Callable, Mapping, Sequence
from functools import cache, lru_cache, partial
from importlib import import_module
from io import BytesIO
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any

import cloudpickle

from dispatcher.core.plugins import Plugin, PluginError, Plugins

# The packages that a replay can run. In a checkout, `gig` has a second directory with the generated protobuf code.
PACKAGES = ("dispatcher", "geo", "gig", "load_tests", "matching", "ratings", "services")
# Hash only code, presets and tables. Web pages, bytecode and editor backups do not affect results.
SUFFIXES = (".py", ".toml")


@cache
def code_digest() -> str:
    """Return a hash of the installed source code, including uncommitted changes. Computed once per process."""
    return hash_sources({name: _get_package_folders(name) for name in PACKAGES})


def _get_package_folders(package: str) -> list[Path]:
    return [Path(folder) for folder in import_module(package).__path__]


def hash_sources(folders: Mapping[str, Sequence[Path]]) -> str:
    """Hash the names and contents of source files. ``folders`` maps each package name to its directories."""
    sources = {}
    for package, portions in folders.items():
        for folder in reversed(portions):  # as with imports, the first directory wins
            for path in folder.rglob("*"):
                if path.suffix in SUFFIXES and not path.name.startswith((".", "pyproject.")) and path.is_file():
                    sources[f"{package}/{path.relative_to(folder).as_posix()}"] = path

    hasher = hashlib.sha256()
    for name in sorted(sources):
        # Git may change line endings in a checkout.
        content = sources[name].read_bytes().replace(b"\r\n", b"\n")
        hasher.update(name.encode() + b"\0" + hashlib.sha256(content).digest())
    return hasher.hexdigest()


def has_user_code(plugins: Plugins) -> bool:
    """Return whether any plugin is something other than one of our functions with numeric arguments."""
    return not all(_is_built_in(plugin.function) for plugin in plugins.list_active())


def _is_built_in(function: object) -> bool:
    if isinstance(function, partial):
        arguments = (*function.args, *function.keywords.values())
        return _is_built_in(function.func) and all(isinstance(argument, int | float) for argument in arguments)

    is_plain = isinstance(function, FunctionType) and function.__closure__ is None
    return is_plain and (function.__module__ or "").partition(".")[0] in PACKAGES


def pack_plugins(plugins: Plugins) -> bytes:
    """Pickle plugins. The bytes are sent to worker processes, and are also hashed into each run's cache key.

    Code and values from the user's script and from modules that are not installed are pickled by value, so Ray nodes do
    not need those files and every replay starts from the same state.

    Raises:
        PluginError: A plugin cannot be pickled.
    """
    active_plugins = plugins.list_active()
    local_modules = []
    if active_plugins:
        local_modules = [module for name, module in list(sys.modules.items()) if _is_local(name, module)]

    content = BytesIO()
    # Use a single pickler so that plugins that share an object or global still share it after unpickling.
    pickler = _Pickler(content)
    for module in local_modules:
        cloudpickle.register_pickle_by_value(module)
    try:
        for plugin in active_plugins:
            pickler.add(plugin)
    finally:
        for module in local_modules:
            cloudpickle.unregister_pickle_by_value(module)

    return pickle.dumps((len(active_plugins), content.getvalue()))


def unpack_plugins(content: bytes) -> Plugins:
    """Unpickle fresh copies of plugins serialised by ``pack_plugins``. Raises PluginError if a library is missing."""
    count, pickled = pickle.loads(content)
    unpickler = pickle.Unpickler(BytesIO(pickled))
    try:
        plugins = [unpickler.load() for _ in range(count)]
    except ImportError as error:
        raise PluginError(f"a plugin needs {error.name}: install it on {platform.node()}") from error
    return Plugins(**{plugin.kind: plugin for plugin in plugins})


class _Pickler(cloudpickle.Pickler):
    """Pickles user code by value."""

    def add(self, plugin: Plugin) -> None:
        try:
            self.dump(plugin)
        except Exception as error:  # pickling a user's object can raise any exception
            raise PluginError(
                f"the {plugin.kind} {plugin.name} cannot be copied for each replay ({error}): create the offending "
                "object inside the function"
            ) from error

    def reducer_override(self, value: Any) -> object:
        if isinstance(value, CodeType) and value.co_filename:
            # cloudpickle drops the file name, which tracebacks and debuggers need. Pass it as bytes, because Python
            # interns the string, which would then pickle differently after the module is reimported.
            return _restore_filename, (value.replace(co_filename=""), os.fsencode(value.co_filename))
        # A function wrapped in functools.cache, such as ``code_digest``, would otherwise be pickled by name only.
        if isinstance(value, type(code_digest)) and _is_copied(value.__module__):
            return _restore_cache, (value.__wrapped__, value.cache_parameters())

        reduced = super().reducer_override(value)
        if isinstance(value, type) and reduced is not NotImplemented and len(reduced) > 2:
            # Drop the penultimate argument, a random ID. It would make the bytes differ between processes, and make
            # unpickling overwrite the user's own class, leaving its methods with a stale copy of the globals.
            create, (*arguments, _, extra), *state = reduced
            return create, (*arguments, None, extra), *state

        return reduced


def _restore_filename(code: CodeType, file: bytes) -> CodeType:
    return code.replace(co_filename=os.fsdecode(file))


def _restore_cache(function: Callable[..., object], parameters: Mapping[str, Any]) -> object:
    return lru_cache(**parameters)(function)


def _is_copied(module: str) -> bool:
    return module == "__main__" or module in cloudpickle.list_registry_pickle_by_value()


def _is_local(name: str, module: ModuleType) -> bool:
    """Return whether a module was loaded from one of the user's own source files."""
    attributes = vars(module) if type(module) is ModuleType else {}
    file = str(attributes.get("__file__"))
    return file.endswith(".py") and attributes["__name__"] == name and _is_user_package(name.partition(".")[0], file)


@cache
def _is_user_package(package: str, location: str) -> bool:
    """Return whether a package is user code, rather than ours, part of the standard library or installed."""
    path = Path(location)
    is_installed = not {"site-packages", "dist-packages"}.isdisjoint(path.parts) or path.is_relative_to(sys.base_prefix)
    return not (is_installed or package in PACKAGES or package in sys.stdlib_module_names)


def describe_machine() -> dict[str, str | int]:
    """Return the CPU model, core count, Python version and operating system."""
    # On Linux, neither psutil nor platform reports the CPU model.
    info = Path("/proc/cpuinfo")
    lines = info.read_text("utf-8-sig").splitlines() if info.exists() else []
    models = (line.partition(":")[2].strip() for line in lines if line.startswith("model name"))
    model = next(models, platform.processor() or "unknown")

    return {"cpu": model, "cores": os.cpu_count() or 1, "python": platform.python_version(), "os": platform.platform()}
