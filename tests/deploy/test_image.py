"""The container image gets the locked packages and the sources of all its own."""

import re
from fnmatch import fnmatchcase
from pathlib import Path

from tests.deploy.manifests import ROOT


def locked(name: str) -> set[str]:
    """Return the packages of a lock file with their versions."""
    return set(re.findall(r"^[\w.-]+==[^\s;]+", (ROOT / name).read_text("utf-8"), re.MULTILINE))


def test_the_image_has_the_versions_that_the_tests_use() -> None:
    for name in ("locks/image.lock", "locks/build.lock"):
        assert locked(name) <= locked("locks/dev.lock"), f"{name} differs from locks/dev.lock: run make lock"


def test_the_sources_of_every_package_reach_the_build() -> None:
    packages = re.search(r"^packages = \[(.*)\]$", (ROOT / "pyproject.toml").read_text("utf-8"), re.MULTILINE)
    assert packages is not None
    sent = (ROOT / ".dockerignore").read_text("utf-8").splitlines()
    assert {f"!{name}" for name in re.findall(r'"(\w+)"', packages[1])} <= set(sent)


def is_ignored(path: Path) -> bool:
    """Apply .dockerignore: the last pattern that matches a path or one of its parents decides."""
    ignored = False
    for line in (ROOT / ".dockerignore").read_text("utf-8").splitlines():
        pattern = line.removeprefix("!").strip("/")
        if not pattern or pattern.startswith("#"):
            continue

        # A pattern is anchored at the root of the build context, unless it starts with **.
        names = pattern.removeprefix("**/").split("/")
        starts = range(len(path.parts) if pattern.startswith("**/") else 1)
        windows = (path.parts[start : start + len(names)] for start in starts)
        if any(len(parts) == len(names) and all(map(fnmatchcase, parts, names)) for parts in windows):
            ignored = not line.startswith("!")
    return ignored


def test_every_copy_source_exists_and_survives_the_ignore_file() -> None:
    text = (ROOT / "deploy/Containerfile").read_text("utf-8").replace("\\\n", " ")
    copies = [line.split()[1:-1] for line in text.splitlines() if line.startswith("COPY ") and "--from" not in line]
    sources = {word for words in copies for word in words if not word.startswith("--")} - {"."}
    assert sources
    assert is_ignored(Path("tests/conftest.py"))

    for source in sources:
        paths = [path.relative_to(ROOT) for path in ROOT.glob(source)]
        assert paths, f"{source} does not exist"
        assert not any(map(is_ignored, paths)), f".dockerignore excludes {source}"
