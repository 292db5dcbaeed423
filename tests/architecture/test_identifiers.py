"""No code joins identifiers with a separator that ids may contain, or splits them at one."""

import ast
from collections.abc import Iterator

import pytest

from tests.support.sources import PACKAGES, nodes_of, sources

TAKES_APART = frozenset(
    {"split", "rsplit", "partition", "rpartition", "startswith", "endswith", "removeprefix", "removesuffix"}
)
APP = "a request_id, which an app chooses for its own calls and nobody takes apart"
# (file, expression) -> why this one is safe.
ALLOWED = {
    ("dispatcher/log/revocations.py", "f'{market_id}.sign-outs'"): "a file name; a market's id holds no slash",
    ("dispatcher/log/revocations.py", "f'{market_id}.erasures'"): "a file name; a market's id holds no slash",
    ("dispatcher/market/people/revocations.py", "body.person_id.startswith(HASHED)"): "no id holds that character",
    ("dispatcher/log/tree/leaves.py", "f'gig-dispatch/{market_id}'"): "one id after a constant",
    (
        "dispatcher/log/tree/checkpoints.py",
        "f'{name}+{self._key_id.hex()}+{b64encode(public_key).decode()}'",
    ): "the form of signed notes; a market's id holds no plus",
    (
        "office/pages/provider_sign_in.py",
        "f\"{quote(client_id, safe='')}:{quote(secret, safe='')}\"",
    ): "HTTP Basic authentication, with both parts escaped",
    ("dispatcher/core/ids.py", "f'{market_id}-{characters}'"): "a token holds no hyphen",
    ("dispatcher/core/ids.py", "record_id.rpartition('-')"): "a token holds no hyphen",
    (
        "services/calls/device_tokens.py",
        "f'{prefix}{device_id}_{secret[:SECRET_BYTES].hex()}'",
    ): "a token whose ends have fixed widths",
    ("dispatcher/core/ids.py", "f'{job_id}.{key.hex()}{suffix}'"): "neither the key nor the suffix has a full stop",
    (
        "load_tests/experiments/preparing.py",
        "', '.join(requests['request_id'].filter(is_impossible)[:MAX_NAMED_AMOUNTS].to_pylist())",
    ): "part of a sentence",
    ("dispatcher/explain/index.py", "f'surge:{job.job_id}'"): "nobody takes it apart",
    ("dispatcher/explain/sentences.py", "', '.join(intervention.job_ids)"): "part of a sentence",
    (
        "dispatcher/market/job_model/stops.py",
        "', '.join((str(stop.stop_id) for stop in get_route(job)))",
    ): "part of a sentence",
    ("dispatcher/log/audit.py", "', '.join((*intervention.job_ids, *people))"): "a text for people to read",
    ("dispatcher/core/ids.py", "SEPARATOR.join(record.decided_by_ids)"): "a text for people to read",
    ("services/cli/operate/couriers.py", "', '.join(courier.job_ids)"): "a text for people to read",
    ("services/cli/server/cluster.py", "', '.join(standby_ids)"): "a text for people to read",
    ("services/cli/server/cluster.py", "', '.join(market_ids)"): "a text for people to read",
    ("services/cli/server/backup.py", "','.join(market_ids)"): "the option --market; a market's id holds no comma",
    ("services/cli/stored_log.py", "', '.join(await list_market_ids(log.database))"): "part of a sentence",
    ("services/server.py", "', '.join(market_ids[:MAX_MARKETS_NAMED])"): "part of a sentence",
    ("dispatcher/measures/measures.py", """f'{{"form":"{schema_id}",'"""): "the start of a JSON text, with a hash",
    ("dispatcher/log/projections.py", "' '.join(job_ids)"): "the database splits them, and ids hold no spaces",
    ("services/metrics/installation.py", "f'{name}-rehearsal-{rehearsal_id}'"): "a label that nobody takes apart",
    ("services/feed/messages.py", "f'{market_id}:{sequence}'"): "a market's id holds no colon",
    ("services/feed/messages.py", "f'{market_id}:{branch}:{sequence}'"): "a market's id holds no colon",
    (
        "services/edge/markets/choice.py",
        "', '.join((f'{market_id} ({metres / 1000:.1f} km away)' for market_id, metres in nearest))",
    ): "part of a sentence",
    (
        "services/worker/privacy/export.py",
        "f'proofs/{job_id}/{sha256}.{extension}'",
    ): "a file name; no id of a job contains a slash",
    ("load_tests/load_generator/playback/runner.py", "f'{courier_id}.{row}'"): APP,
}
# Files whose whole purpose is to read and rewrite what earlier versions wrote, or to name subjects of NATS, whose parts
# hold no dot.
ALLOWED_FILES = frozenset(
    {
        "dispatcher/log/privacy/erasure.py",
        "dispatcher/core/redaction/records.py",
        "services/cluster/bus/subjects.py",
        "services/feed/streams.py",
    }
)


def holds_id(node: ast.AST) -> bool:
    """Return whether a part of the expression has the name of an identifier."""
    for part in ast.walk(node):
        match part:
            case ast.Attribute(attr=name) | ast.Name(id=name) | ast.Subscript(slice=ast.Constant(value=str(name))):
                if name.endswith(("_id", "_ids", "principal")):
                    return True
    return False


def joins(nodes: list[ast.AST]) -> Iterator[ast.expr]:
    """Return the expressions that join identifiers with other text without a space, or split identifiers."""
    for node in nodes:
        match node:
            case ast.JoinedStr(values=values):
                text = "".join(str(part.value) for part in values if isinstance(part, ast.Constant))
                named = any(isinstance(part, ast.FormattedValue) and holds_id(part.value) for part in values)
                if named and len(values) > 1 and not any(sign.isspace() for sign in text):
                    yield node
            case ast.Call(func=ast.Attribute(attr="join"), args=[joined]) if holds_id(joined):
                yield node
            case ast.Call(func=ast.Attribute(attr=name, value=value)) if name in TAKES_APART and holds_id(value):
                yield node
            case ast.BinOp(op=ast.Add() | ast.Mod(), left=left, right=right):
                texts = [side for side in (left, right) if _is_text(side)]
                if texts and (holds_id(left) or holds_id(right)):
                    yield node


def _is_text(node: ast.expr) -> bool:
    return isinstance(node, ast.JoinedStr) or (isinstance(node, ast.Constant) and isinstance(node.value, str))


def found_in_tree() -> set[tuple[str, str]]:
    return {
        (name, ast.unparse(node))
        for name, nodes in sources(*PACKAGES)
        if name not in ALLOWED_FILES
        for node in joins(nodes)
    }


def test_no_identifiers_are_joined_without_a_reason() -> None:
    found = found_in_tree()
    assert not found - set(ALLOWED), "use a tuple, fields of a message, or dispatcher.core.ids.pack"
    assert not set(ALLOWED) - found, "take this out of the list"


@pytest.mark.parametrize(
    "code",
    [
        "f'{job_id}/{side}'",
        "f'{call.actor_id}:{request_id}'",
        "f'review:{row[\"review_id\"]}'",
        "', '.join(names_ids)",
        "job_id + '/' + side",
        "'%s:%s' % (client_id, number)",
        "decision_id.startswith('not-offered:')",
        "event.request.caller_id.split(':')",
    ],
)
def test_a_join_of_identifiers_is_found(code: str) -> None:
    assert list(joins(nodes_of(code)))


@pytest.mark.parametrize("code", ["(job_id, side)", "f'there is no job {job_id}'", "pack((role, person_id))"])
def test_fields_and_sentences_do_not_count_as_joined_identifiers(code: str) -> None:
    assert not list(joins(nodes_of(code)))
