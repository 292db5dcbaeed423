"""Record the provenance of a result: the machine, a source code hash and any plugins.

A checkout and the wheel built from it have the same hash.
"""

import dis
import hashlib
import os
import pickle
import platform
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache, lru_cache, partial
from importlib import import_module
from importlib.util import find_spec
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
    not need those files and every replay starts from the same state. The full source of a plugin's own package, and of
    any user modules that it imports at run time, is included only as a hash.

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

    sources = [_hash_plugin_sources(plugin.function) for plugin in active_plugins]
    return pickle.dumps((sources, _hash_imported_sources(pickler.imports), content.getvalue()))


def unpack_plugins(content: bytes) -> Plugins:
    """Unpickle fresh copies of plugins serialised by ``pack_plugins``. Raises PluginError if a library is missing."""
    sources, _, pickled = pickle.loads(content)
    unpickler = pickle.Unpickler(BytesIO(pickled))
    try:
        plugins = [unpickler.load() for _ in sources]
    except ImportError as error:
        raise PluginError(f"a plugin needs {error.name}: install it on {platform.node()}") from error
    return Plugins(**{plugin.kind: plugin for plugin in plugins})


class _Pickler(cloudpickle.Pickler):
    """Pickles user code by value. ``imports`` collects the packages that the code imports at run time."""

    def __init__(self, content: BytesIO) -> None:
        super().__init__(content)
        self.imports: set[str] = set()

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
        if isinstance(value, FunctionType) and reduced is not NotImplemented:
            self.imports.update(_find_imports(value.__code__, value.__module__ or ""))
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
def _is_user_package(package: str, location: str | Path) -> bool:
    """Return whether a package is user code, rather than ours, part of the standard library or installed."""
    path = Path(location)
    is_installed = not {"site-packages", "dist-packages"}.isdisjoint(path.parts) or path.is_relative_to(sys.base_prefix)
    return not (is_installed or package in PACKAGES or package in sys.stdlib_module_names)


def _find_imports(code: CodeType, module: str) -> Iterator[str]:
    """Yield the top-level packages imported by a code object, including by its nested functions."""
    instructions = [instruction for instruction in dis.get_instructions(code) if instruction.opname != "EXTENDED_ARG"]
    # The import level is loaded two instructions before IMPORT_NAME, and is non-zero for relative imports.
    for level, instruction in zip(instructions, instructions[2:], strict=False):
        if instruction.opname == "IMPORT_NAME":
            yield (module if level.argval else instruction.argval).partition(".")[0]

    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _find_imports(constant, module)


def _hash_imported_sources(packages: set[str]) -> list[str]:
    """Hash each user file in these packages and their transitive imports, without executing any code."""
    digests = []
    seen = {"", "__main__"}
    while unseen := packages - seen:
        name = min(unseen)
        seen.add(name)
        for file in _find_user_files(name):
            source = file.read_bytes()
            digests.append(hashlib.sha256(source).hexdigest())
            with suppress(SyntaxError):  # reported later, when the module is imported
                packages = packages | set(_find_imports(compile(source, file, "exec"), name))

    return digests


def _find_user_files(package: str) -> list[Path]:
    try:
        spec = find_spec(package)
    except ValueError:  # a dynamically created module has no spec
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
    """Hash the source of the package or module that defines a function. Returns an empty string for a script."""
    function = getattr(function, "func", function)  # unwrap functools.partial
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
    """Return the CPU model, core count, Python version and operating system."""
    # On Linux, neither psutil nor platform reports the CPU model.
    info = Path("/proc/cpuinfo")
    lines = info.read_text("utf-8-sig").splitlines() if info.exists() else []
    models = (line.partition(":")[2].strip() for line in lines if line.startswith("model name"))
    model = next(models, platform.processor() or "unknown")

    return {"cpu": model, "cores": os.cpu_count() or 1, "python": platform.python_version(), "os": platform.platform()}
