"""Only rules are removed from the text of a `.proto` file."""

import subprocess
import sys
from pathlib import Path

from google.protobuf import descriptor_pool
from google.protobuf.descriptor_pb2 import FileDescriptorSet

from services.calls.client_contract import replace_rules_with_comments

DESCRIPTORS = Path(__file__).parents[3] / "gen/gig/v1/contract.binpb"
SOURCE = """syntax = "proto3";
package gig.test;
import "buf/validate/validate.proto";
message Tip {
  option deprecated = true;
  repeated int32 cents = 1 [
    deprecated = true,  // ça va
    (buf.validate.field).repeated = {max_items: 9}, packed = true
  ];
}
"""
WITHOUT_RULES = """syntax = "proto3";
package gig.test;
message Tip {
  option deprecated = true;
  // Accepts: at most 9 items
  repeated int32 cents = 1 [deprecated = true, packed = true];
}
"""


def test_other_options_of_messages_and_fields_stay(tmp_path: Path) -> None:
    (tmp_path / "tip.proto").write_text(SOURCE, "utf-8")
    flags = (f"--descriptor_set_in={DESCRIPTORS}", f"-I{tmp_path}", "--include_source_info", f"-o{tmp_path}/tip.binpb")
    subprocess.run([sys.executable, "-m", "grpc_tools.protoc", *flags, "tip.proto"], check=True)
    (file,) = FileDescriptorSet.FromString((tmp_path / "tip.binpb").read_bytes()).file
    tip = descriptor_pool.Default().AddSerializedFile(file.SerializeToString())
    assert replace_rules_with_comments(SOURCE.encode(), file.source_code_info, tip).decode() == WITHOUT_RULES
