"""Results are reused only for the same code, wherever it is installed."""

import shutil
import tomllib
from pathlib import Path

import pytest

from load_tests.experiments import design
from load_tests.experiments.preparing import parse_variants
from load_tests.experiments.provenance import PACKAGES, hash_sources
from load_tests.simulation.behaviour import settings
from load_tests.traces.formats.parquet import ACTION_FILE, METADATA_FILE, STOP_FILE


def package(folder: Path, files: dict[str, bytes]) -> str:
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)
    return hash_sources({"market": [folder]})


def test_the_hash_ignores_the_place_compiled_files_and_ends_of_lines(tmp_path: Path) -> None:
    checkout = {"a.py": b"x = 1\r\n", "a.py~": b"", ".#a.py": b"", "__pycache__/a.pyc": b""}
    assert package(tmp_path / "checkout", checkout) == package(tmp_path / "wheel", {"a.py": b"x = 1\n"})


def test_an_edit_a_new_name_and_a_preset_change_the_hash(tmp_path: Path) -> None:
    versions = ({"a.py": b"1"}, {"a.py": b"2"}, {"b/a.py": b"1"}, {"a.py": b"1", "plain.toml": b""})
    assert len({package(tmp_path / str(number), files) for number, files in enumerate(versions)}) == len(versions)


def test_the_hash_covers_every_package_of_the_wheel_except_the_office() -> None:
    project = tomllib.loads((Path(__file__).parents[3] / "pyproject.toml").read_text("utf-8-sig"))
    assert set(PACKAGES) == set(project["tool"]["hatch"]["build"]["targets"]["wheel"]["packages"]) - {"office"}


def test_a_run_has_another_digest_with_other_code(short_day_folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    experiment = design.Experiment(
        trace=short_day_folder, variants=parse_variants(["plain"]), behaviour=settings.load("fixed"), seeds=(1,)
    )
    before = design.plan_runs(experiment, Path("out"))
    assert design.plan_runs(experiment, Path("out")) == before
    monkeypatch.setattr(design, "code_digest", lambda: "edited")
    assert design.plan_runs(experiment, Path("out"))[0].digest != before[0].digest


@pytest.mark.parametrize("name", [STOP_FILE, ACTION_FILE, METADATA_FILE])
def test_every_file_of_a_trace_counts(short_day_folder: Path, tmp_path: Path, name: str) -> None:
    changed = Path(shutil.copytree(short_day_folder, tmp_path / "day"))
    (changed / name).write_bytes(b"other")
    assert design.hash_trace(changed) != design.hash_trace(short_day_folder)
