"""Export the protobuf schema for client developers, as `.proto` files and a descriptor set.

The export replaces validation rules with comments and adds file options for Go and Java.
"""

import json
import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from importlib import resources
from itertools import accumulate
from typing import Any, NamedTuple

from buf.validate import validate_pb2
from google.protobuf import descriptor_pool
from google.protobuf.descriptor import Descriptor, FileDescriptor
from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    FieldDescriptorProto,
    FileDescriptorProto,
    FileDescriptorSet,
    FileOptions,
    OneofDescriptorProto,
    SourceCodeInfo,
)

from dispatcher.core.validation.rules import describe_field_rules, describe_message_rules, describe_oneof_rules
from gig.v1 import events_pb2 as events_pb
from services.calls.contract import SERVICES

# --- Rules (buf.validate) as comments

# The maximum length of a generated comment line.
MAX_LINE_LENGTH = 120
RULES_FILE = validate_pb2.DESCRIPTOR.name
# All validation rules are extensions with this field number.
RULES = validate_pb2.field.number
# A path identifies a part of a file: a sequence of field numbers (from descriptor.proto) and list indexes.
type Path = tuple[int, ...]
IMPORTS = FileDescriptorProto.DEPENDENCY_FIELD_NUMBER
MESSAGES = FileDescriptorProto.MESSAGE_TYPE_FIELD_NUMBER
FIELDS = DescriptorProto.FIELD_FIELD_NUMBER
GROUPS = DescriptorProto.ONEOF_DECL_FIELD_NUMBER
MESSAGE_OPTIONS = DescriptorProto.OPTIONS_FIELD_NUMBER
FIELD_OPTIONS = FieldDescriptorProto.OPTIONS_FIELD_NUMBER
GROUP_OPTIONS = OneofDescriptorProto.OPTIONS_FIELD_NUMBER


class Edit(NamedTuple):
    """A replacement for the bytes from ``start`` up to, but not including, ``end``."""

    start: int
    end: int
    text: bytes


def replace_rules_with_comments(source: bytes, info: SourceCodeInfo, file: FileDescriptor) -> bytes:
    """Replace the validation rules in a `.proto` file with comments, leaving everything else unchanged.

    Args:
        source: The file's contents.
        info: The source locations reported by protoc.
        file: The file's descriptor.
    """
    for edit in sorted(_Editor(source, info).edits(file), reverse=True):
        source = source[: edit.start] + edit.text + source[edit.end :]
    return source


class _Editor:
    def __init__(self, source: bytes, info: SourceCodeInfo) -> None:
        self._source = source
        self._line_starts = [0, *accumulate(map(len, source.splitlines(keepends=True)))]
        self._byte_ranges = {tuple(location.path): self._to_byte_range(location.span) for location in info.location}

    def _to_byte_range(self, span: Sequence[int]) -> tuple[int, int]:
        """Convert a protoc span to a half-open byte range. A single-line span omits its end line."""
        start_line, start_column, *middle, end_column = span
        end_line = middle[0] if middle else start_line
        return self._line_starts[start_line] + start_column, self._line_starts[end_line] + end_column

    def edits(self, file: FileDescriptor) -> Iterator[Edit]:
        for index, imported in enumerate(file.dependencies):
            if imported.name == RULES_FILE:
                start, end = self._byte_ranges[IMPORTS, index]
                is_only_import = self._source[start - 2 : start] == self._source[end : end + 2] == b"\n\n"
                newlines = 2 if is_only_import else 1
                yield Edit(start, end + newlines, b"")

        for index, message in enumerate(file.message_types_by_name.values()):
            yield from self._message_edits((MESSAGES, index), message)

    def _message_edits(self, path: Path, message: Descriptor) -> Iterator[Edit]:
        yield from self._statement_edits((*path, MESSAGE_OPTIONS), describe_message_rules(message))

        for index, group in enumerate(message.oneofs):
            yield from self._statement_edits((*path, GROUPS, index, GROUP_OPTIONS), describe_oneof_rules(group))

        for index, field in enumerate(message.fields):
            field_path = (*path, FIELDS, index)
            if (*field_path, FIELD_OPTIONS) in self._byte_ranges:
                yield from self._field_edits(field_path, describe_field_rules(field))

    def _statement_edits(self, path: Path, sentences: Iterable[str]) -> Iterator[Edit]:
        """Yield edits that replace a message's or oneof's rules, which are standalone option statements."""
        for start, end in self._find_options(path, rules=True):
            yield Edit(start, end, self._format_comment(start, sentences).rstrip() + b"\n")

    def _field_edits(self, path: Path, sentences: Iterable[str]) -> Iterator[Edit]:
        """Yield edits that remove the rules from a field's options and describe them in a comment above it."""
        start, _ = self._byte_ranges[path]
        yield Edit(start, start, self._format_comment(start, sentences))

        other_ranges = self._find_options((*path, FIELD_OPTIONS), rules=False)
        other_options = [self._source[begin:end] for begin, end in other_ranges]
        brackets = b" [" + b", ".join(other_options) + b"]" if other_options else b""

        start, end = self._byte_ranges[*path, FIELD_OPTIONS]
        declaration_end = len(self._source[:start].rstrip())
        yield Edit(declaration_end, end, brackets)

    def _find_options(self, path: Path, rules: bool) -> list[tuple[int, int]]:
        """Return the byte ranges of the rules under a path or, if ``rules`` is false, of its other options."""
        depth = len(path)
        return [
            byte_range
            for option_path, byte_range in self._byte_ranges.items()
            if len(option_path) > depth and option_path[:depth] == path and (option_path[depth] == RULES) is rules
        ]

    def _format_comment(self, start: int, sentences: Iterable[str]) -> bytes:
        """Return comment lines to insert before a statement, followed by the statement's indentation."""
        indentation = " " * (start - self._source.rindex(b"\n", 0, start) - 1)
        text_width = MAX_LINE_LENGTH - len(indentation) - len("// ")
        lines = [line for sentence in sentences for line in textwrap.wrap(sentence, text_width)]
        return "".join(f"// {line}\n{indentation}" for line in lines).encode()


# --- The files

DESCRIPTOR_SET = "gig.binpb"
PACKAGE = events_pb.DESCRIPTOR.package
BUILT_IN = "google.protobuf"
# The files that clients need: the services, the change feed's events and the error details.
ROOTS = frozenset(service.file.name for service in SERVICES.values()) | {
    events_pb.DESCRIPTOR.name,
    "google/rpc/error_details.proto",
}


def build_contract_files() -> Mapping[str, bytes]:
    """Return the contents of the exported files, keyed by path.

    The google.protobuf files appear only in the descriptor set, because they ship with every protobuf tool.
    """
    files = _load_public_files()
    contents = {file.name: _read_source(file) for file in files if file.package != BUILT_IN}

    for file in files:
        _remove_rules(file)
        file.ClearField("source_code_info")
        if file.package == PACKAGE:
            file.options.MergeFrom(FileOptions(**_build_language_options(file)))
    return contents | {DESCRIPTOR_SET: FileDescriptorSet(file=files).SerializeToString()}


def _load_public_files() -> list[FileDescriptorProto]:
    """Return the file descriptors that clients need, with dependencies first."""
    descriptors = resources.files(PACKAGE).joinpath("contract.binpb").read_bytes()

    needed = set(ROOTS)
    files = []
    for file in reversed(FileDescriptorSet.FromString(descriptors).file):
        if file.name in needed:
            needed |= {*file.dependency} - {RULES_FILE}
            files.append(file)
    return files[::-1]


def _read_source(file: FileDescriptorProto) -> bytes:
    """Return a `.proto` file's source for export. The original is installed next to its generated Python code."""
    source = resources.files(file.package).joinpath(file.name.rpartition("/")[2]).read_bytes()
    if file.package != PACKAGE:
        return source

    descriptor = descriptor_pool.Default().FindFileByName(file.name)
    source = replace_rules_with_comments(source, file.source_code_info, descriptor)

    package = f"\npackage {PACKAGE};\n"
    options = "".join(
        f"option {name} = {json.dumps(value)};\n" for name, value in _build_language_options(file).items()
    )
    return source.replace(package.encode(), f"{package}\n{options}".encode())


def _build_language_options(file: FileDescriptorProto) -> dict[str, Any]:
    """Return the file options that the Go and Java code generators need.

    All files form a single Go package that never imports its own path, so it works in any module.
    """
    words = file.name.rpartition("/")[2].removesuffix(".proto").split("_")
    return {
        "go_package": "gig/v1;gigv1",
        "java_multiple_files": True,
        "java_outer_classname": "".join(map(str.capitalize, words)) + "Proto",
        "java_package": PACKAGE,
    }


def _remove_rules(file: FileDescriptorProto) -> None:
    if RULES_FILE in file.dependency:
        file.dependency.remove(RULES_FILE)

    for message in file.message_type:
        parts: tuple[Any, ...] = (message, *message.field, *message.oneof_decl)
        for part in parts:
            for option, _ in part.options.ListFields():
                if option.number == RULES:
                    part.options.ClearExtension(option)
            if not part.options.ListFields():
                part.ClearField("options")
