"""The examples in the API reference complete a ride, and the server responds as they say."""

import json
import re
from typing import Any

import grpc
from google.protobuf.json_format import MessageToDict, Parse
from google.protobuf.message_factory import GetMessageClass

from dispatcher import policy
from docs.site.contract import EXAMPLES, read_examples
from services.calls.contract import METHODS
from services.runtime.settings import Settings
from tests.support.hand_market import hand_market
from tests.support.signing import caller

PLACEHOLDER = re.compile(r"\b[A-Z]+_ID\b")


def check_contains(actual: Any, shown: Any, ids: dict[str, str]) -> None:
    """Check that a response has every value that is shown. A placeholder's first use defines its value."""
    if isinstance(shown, dict):
        assert shown.keys() <= actual.keys()
        for key, value in shown.items():
            check_contains(actual[key], value, ids)
    elif isinstance(shown, list):
        for item, value in zip(actual, shown, strict=True):
            check_contains(item, value, ids)
    elif PLACEHOLDER.fullmatch(str(shown)):
        assert ids.setdefault(shown, actual) == actual
    else:
        assert actual == shown


async def test_the_server_responds_as_the_examples_say(pool, postgres, tmp_path) -> None:
    page = EXAMPLES.read_text("utf-8")
    tokens = {name: person.split() for name, person in re.findall(r"(\w+)=\$\(.*gig token (\w+ \w+)\)", page)}
    examples = read_examples()
    assert len(examples) == page.count("```json")

    ids: dict[str, str] = {}
    async with (
        hand_market(pool, postgres, tmp_path, policy.load(Settings().policy)) as market,
        grpc.aio.insecure_channel(f"127.0.0.1:{market.port}") as channel,
    ):
        for example in examples:
            method = METHODS[example.method]
            text = PLACEHOLDER.sub(lambda match: ids[match[0]], example.request)
            request = Parse(text, GetMessageClass(method.input_type)())

            send = channel.unary_unary(f"/gig.v1.{example.method}")
            payload = await send(request.SerializeToString(), metadata=caller(*tokens[example.token]))
            response = MessageToDict(GetMessageClass(method.output_type).FromString(payload))
            check_contains(response, json.loads(example.response), ids)

            await market.pass_(2)
            await market.round()
