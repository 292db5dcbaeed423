"""Record the provenance of a result: the machine, a source code hash and any plugins.

A checkout and the wheel built from it have the same hash.
"""

from __future__ import annotations

import dis
import hashlib
import os
import pickle
import platform
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache, cached_property, lru_cache
from importlib import import_module
from importlib.util import find_spec
from io import BytesIO
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any

import cloudpickle

from dispatcher.core.plugins import Plugin, PluginError, Plugins

# The packages of the wheel. In a checkout, `gig` has a second folder: the code that is generated from the contract.
PACKAGES = ("dispatcher", "geo", "gig", "load_tests", "matching", "ratings", "services")
# Code, presets and tables. Pages, compiled files and backups of editors do not change results.
SUFFIXES = (".py", ".toml")


@cache
def code_digest() -> str:
    """Return the hash of this installation's sources, with uncommitted changes. Each process reads them once."""
    return hash_sources({name: _get_package_folders(name) for name in PACKAGES})


def _get_package_folders(package: str) -> list[Path]:
    return [Path(folder) for folder in import_module(package).__path__]


def hash_sources(folders: Mapping[str, Sequence[Path]]) -> str:
    """Return a hash of the names and contents of the sources. ``folders``: the folders of each package, by name."""
    sources = {}
    for package, portions in folders.items():
        for folder in reversed(portions):  # as for imports, the first folder wins
            for path in folder.rglob("*"):
                if path.suffix in SUFFIXES and not path.name.startswith((".", "pyproject.")) and path.is_file():
                    sources[f"{package}/{path.relative_to(folder).as_posix()}"] = path

    hasher = hashlib.sha256()
    for name in sorted(sources):
        # Git may change line endings in a checkout.
        content = sources[name].read_bytes().replace(b"\r\n", b"\n")
        hasher.update(name.encode() + b"\0" + hashlib.sha256(content).digest())
    return hasher.hexdigest()


def pack_plugins(plugins: Plugins) -> bytes:
    """Pickle plug-ins. The bytes are sent to worker processes, and are also hashed into each run's cache key.

    The bytes hold the code and the values that the functions use, from the script and from every module that is not
    installed. So a Ray node does not need these files, and each replay begins with the same state. The bytes hold only
    a hash of the sources of a plug-in's own package, and of the user's modules that a function imports while it runs.

    Raises:
        PluginError: A plug-in cannot be pickled.
    """
    active_plugins = plugins.list_active()
    local_modules = []
    if active_plugins:
        local_modules = [module for name, module in list(sys.modules.items()) if _is_local(name, module)]

    content = BytesIO()
    # With one pickler, plug-ins that share an object or a global variable still share its copy.
    pickler = _Pickler(content)
    for module in local_modules:
        cloudpickle.register_pickle_by_value(module)
    try:
        for plugin in active_plugins:
            pickler.add(plugin)
    finally:
        for module in local_modules:
            cloudpickle.unregister_pickle_by_value(module)

    sources = [_hash_plugin_sources(plugin.function) for plugin in active_plugins]
    return pickle.dumps((sources, _hash_imported_sources(pickler.imports), content.getvalue()))


def unpack_plugins(content: bytes) -> Plugins:
    """Return new copies of the plug-ins in a result of ``pack_plugins``. Raises PluginError if a library is missing."""
    sources, _, pickled = pickle.loads(content)
    unpickler = pickle.Unpickler(BytesIO(pickled))
    try:
        plugins = [unpickler.load() for _ in sources]
    except ImportError as error:
        raise PluginError(f"a plug-in needs {error.name}, which {platform.node()} lacks: install it there") from error
    return Plugins(**{plugin.kind: plugin for plugin in plugins})


class _Pickler(cloudpickle.Pickler):
    """Pickles a user's code by value. ``imports`` collects the packages that this code imports when it runs."""

    def __init__(self, content: BytesIO) -> None:
        super().__init__(content)
        self.imports: set[str] = set()

    def add(self, plugin: Plugin) -> None:
        try:
            self.dump(plugin)
        except Exception as error:  # a user's object can raise anything
            raise PluginError(
                f"the {plugin.kind} {plugin.name} cannot be copied for each replay ({error}): create that object "
                "inside the function"
            ) from error

    def reducer_override(self, value: Any) -> object:
        if isinstance(value, CodeType) and value.co_filename:
            # cloudpickle drops the file name. Errors and debuggers need it. Python 3.13 interns it, so as a string it
            # would be pickled differently after the module is imported again.
            return _restore_filename, (value.replace(co_filename=""), os.fsencode(value.co_filename))
        if isinstance(value, cached_property):  # in Python 3.11, it holds a lock
            return cached_property, (value.func,), {"attrname": value.attrname}
        # A function under functools.cache, such as ``code_digest``, would otherwise be pickled only by name.
        if isinstance(value, type(code_digest)) and _is_copied(value.__module__):
            return _restore_cache, (value.__wrapped__, value.cache_parameters())

        reduced = super().reducer_override(value)
        if isinstance(value, FunctionType) and reduced is not NotImplemented:
            self.imports.update(_find_imports(value.__code__, value.__module__ or ""))
        if isinstance(value, type) and reduced is not NotImplemented and len(reduced) > 2:
            # The argument before the last is a random id. With it, the bytes differ in each process, and unpickling
            # overwrites the user's own class, whose methods then keep the global variables of that moment.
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
    """Return whether a module is a user's own source file."""
    attributes = vars(module) if type(module) is ModuleType else {}
    file = str(attributes.get("__file__"))
    return file.endswith(".py") and attributes["__name__"] == name and _is_user_package(name.partition(".")[0], file)


@cache
def _is_user_package(package: str, location: str | Path) -> bool:
    """Return whether a package at this place is neither ours, nor Python's, nor installed."""
    path = Path(location)
    is_installed = not {"site-packages", "dist-packages"}.isdisjoint(path.parts) or path.is_relative_to(sys.base_prefix)
    return not (is_installed or package in PACKAGES or package in sys.stdlib_module_names)


def _find_imports(code: CodeType, module: str) -> Iterator[str]:
    """Yield the top-level packages that the code of a module imports, also in its inner functions."""
    instructions = [instruction for instruction in dis.get_instructions(code) if instruction.opname != "EXTENDED_ARG"]
    # The import's level is loaded two instructions before IMPORT_NAME. It is above 0 for a relative import.
    for level, instruction in zip(instructions, instructions[2:], strict=False):
        if instruction.opname == "IMPORT_NAME":
            yield (module if level.argval else instruction.argval).partition(".")[0]

    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _find_imports(constant, module)


def _hash_imported_sources(packages: set[str]) -> list[str]:
    """Return a hash of each of the user's files in these packages, and in those that they import. No code runs."""
    digests = []
    seen = {"", "__main__"}
    while unseen := packages - seen:
        name = min(unseen)
        seen.add(name)
        for file in _find_user_files(name):
            source = file.read_bytes()
            digests.append(hashlib.sha256(source).hexdigest())
            with suppress(SyntaxError):  # the import reports it
                packages = packages | set(_find_imports(compile(source, file, "exec"), name))

    return digests


def _find_user_files(package: str) -> list[Path]:
    try:
        spec = find_spec(package)
    except ValueError:  # a module that a program has created
        return []
    if spec is None:
        return []

    files = []
    for location in spec.submodule_search_locations or [spec.origin or "-"]:
        path = Path(location)
        if not _is_user_package(package, path):
            continue
        if path.suffix == ".py":
            files.append(path)
        else:
            files.extend(path.rglob("*.py"))

    return sorted(files)


def _hash_plugin_sources(function: object) -> str:
    """Return a hash of the sources of the package or module that defines a function; empty for a script."""
    function = getattr(function, "func", function)  # unwraps a partial
    module_name = getattr(function, "__module__", None) or ""
    name = module_name.partition(".")[0]
    module = sys.modules.get(name)
    if hasattr(module, "__path__"):
        return hash_sources({name: _get_package_folders(name)})

    file = Path(getattr(module, "__file__", None) or "")
    if name == "__main__" or not file.is_file():
        return ""
    return hashlib.sha256(file.read_bytes()).hexdigest()


def describe_machine() -> dict[str, str | int]:
    """Return the processor, the number of cores, and the versions of Python and the operating system."""
    # On Linux, neither psutil nor platform knows the processor's model.
    info = Path("/proc/cpuinfo")
    lines = info.read_text("utf-8-sig").splitlines() if info.exists() else []
    models = (line.partition(":")[2].strip() for line in lines if line.startswith("model name"))
    model = next(models, platform.processor() or "unknown")

    return {"cpu": model, "cores": os.cpu_count() or 1, "python": platform.python_version(), "os": platform.platform()}
