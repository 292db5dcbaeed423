"""`gig contract export` writes a contract that protobuf tools load alone, and that describes the same messages."""

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from google.protobuf import descriptor_pb2, descriptor_pool
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from typer.testing import CliRunner

from gig.v1 import events_pb2 as events_pb
from services.calls.contract import METHODS
from services.cli.main import app

ROOT = Path(__file__).parents[3]
CLI = CliRunner()


@pytest.fixture(scope="module")
def out(tmp_path_factory: pytest.TempPathFactory) -> Path:
    out = tmp_path_factory.mktemp("export") / "contract"
    done = CLI.invoke(app(), ["contract", "export", str(out)])
    assert done.exit_code == 0, done.output
    assert done.output == f"{out}: {len([*out.rglob('*.proto')])} .proto files and gig.binpb\n"
    return out


@pytest.fixture(scope="module")
def compiled(out: Path, tmp_path_factory: pytest.TempPathFactory) -> FileDescriptorSet:
    """Return what protoc reads from the exported files, with their comments."""
    return compiled_by_protoc(out, tmp_path_factory.mktemp("compiled") / "set.binpb")


def compiled_by_protoc(folder: Path, target: Path, *options: str) -> FileDescriptorSet:
    files = sorted(str(path.relative_to(folder)) for path in folder.rglob("*.proto"))
    flags = ("--fatal_warnings", "--include_imports", "--include_source_info", f"-I{folder}", f"-o{target}")
    command = (sys.executable, "-m", "grpc_tools.protoc", *flags, *options, *files)
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    return FileDescriptorSet.FromString(target.read_bytes())


def test_the_descriptor_set_is_what_protoc_makes_of_the_files(out: Path, compiled: FileDescriptorSet) -> None:
    exported = {file.name: file for file in FileDescriptorSet.FromString((out / "gig.binpb").read_bytes()).file}
    for file in compiled.file:
        file = descriptor_pb2.FileDescriptorProto.FromString(file.SerializeToString())
        file.ClearField("source_code_info")
        assert exported.pop(file.name) == file
    assert exported == {}


def signature(field: FieldDescriptor) -> tuple[object, ...]:
    structured = field.message_type or field.enum_type
    group = field.containing_oneof
    return (
        field.name,
        field.number,
        field.type,
        field.is_repeated,
        field.has_presence,
        field.json_name,
        structured and structured.full_name,
        group and group.name,
    )


def test_every_message_has_the_fields_of_ours(compiled: FileDescriptorSet) -> None:
    pool = descriptor_pool.DescriptorPool()
    for file in compiled.file:
        pool.Add(file)
    ours = {method.input_type.file for method in METHODS.values()} | {events_pb.DESCRIPTOR}
    for message in (message for file in ours for message in file.message_types_by_name.values()):
        theirs = pool.FindMessageTypeByName(message.full_name)
        assert [*map(signature, theirs.fields)] == [*map(signature, message.fields)]


def commented(files: FileDescriptorSet) -> Iterator[tuple[tuple[str, tuple[int, ...]], str]]:
    """Yield each comment, with the part of the file that it describes."""
    for file in files.file:
        for location in file.source_code_info.location:
            if location.leading_comments or location.trailing_comments:
                yield (file.name, tuple(location.path)), location.leading_comments + location.trailing_comments


def test_every_comment_is_kept(compiled: FileDescriptorSet) -> None:
    found = dict(commented(compiled))
    ours = FileDescriptorSet.FromString((ROOT / "gen/gig/v1/contract.binpb").read_bytes())
    public = {file.name for file in compiled.file if file.package == "gig.v1"}
    kept = [(part, text) for part, text in commented(ours) if part[0] in public]
    assert len(kept) > 500
    assert [text for part, text in kept if not found.get(part, "").startswith(text)] == []


def test_comments_say_what_fields_accept(out: Path) -> None:
    jobs, policy = ((out / f"gig/v1/{name}.proto").read_text("utf-8") for name in ("job_service", "policy"))
    assert "  // Required.\n  JobSpec spec = 3;\n" in jobs
    assert "  // Defaults to 50.\n  // Accepts: 0 to 500\n  int32 page_size = 3;\n" in jobs
    assert "  oneof what {\n    // Exactly one of these fields is required.\n\n" in jobs
    assert "message PrivacyPolicy {\n  // expire_after must not be shorter than coarsen_after.\n\n" in policy


def test_every_file_has_the_options_for_go_and_java(compiled: FileDescriptorSet) -> None:
    options = {file.name: file.options for file in compiled.file if file.package == "gig.v1"}

    assert {(file.go_package, file.java_package, file.java_multiple_files) for file in options.values()} == {
        ("gig/v1;gigv1", "gig.v1", True)
    }
    assert options["gig/v1/job_service.proto"].java_outer_classname == "JobServiceProto"


def test_messages_between_the_servers_own_processes_are_left_out(out: Path) -> None:
    assert not {"bus.proto", "snapshot.proto"} & {path.name for path in out.rglob("*.proto")}


def test_buf_builds_the_files(out: Path) -> None:
    buf = Path(sys.executable).with_name("buf")
    done = subprocess.run([buf, "build", out], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, "")


def test_a_folder_that_cannot_be_written_is_named(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    done = CLI.invoke(app(), ["contract", "export", str(tmp_path / "file")])
    assert (done.exit_code, done.output) == (1, f"gig: {tmp_path}/file/gig/v1: Not a directory\n")
