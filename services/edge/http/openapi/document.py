"""Build the OpenAPI document of all methods that HTTP can serve."""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import cache
from importlib.metadata import version
from typing import Any

from google.protobuf.descriptor import MethodDescriptor

from dispatcher.contract_comments import comments
from services.calls.caller import ROLES
from services.calls.contract import METHODS, path_of
from services.calls.methods import METHOD_TABLE
from services.edge.http.failures import CODES
from services.edge.http.openapi.rules import Schema
from services.edge.http.openapi.schemas import Schemas, described

OVERVIEW = (
    "Quote, place and dispatch jobs over HTTP. Send each request as JSON with the method POST. Methods that stream in "
    "both directions are only available over gRPC."
)
ENVELOPE = (
    "In a stream, five bytes precede each message: a byte of flags, and the length as a big-endian integer. The last "
    'message has the flag 2. It is `{}`, or `{"error": …}` after a failure.'
)
ERROR: Schema = {
    "type": "object",
    "required": ["code"],
    "properties": {
        "code": {"type": "string", "enum": [name for name, _ in CODES.values()]},
        "message": {"type": "string", "description": "What is wrong, and what to do."},
        "details": {
            "type": "array",
            "items": {
                "type": "object",
                "required": ["type", "value"],
                "properties": {
                    "type": {"type": "string", "examples": ["google.rpc.BadRequest"]},
                    "value": {"type": "string", "contentEncoding": "base64", "description": "The message in protobuf."},
                    "debug": {"type": "object", "description": "The same message, for people."},
                },
            },
        },
    },
}
PARAMETERS: Schema = {
    "market": {
        "name": "gig-market",
        "in": "header",
        "schema": {"type": "string"},
        "description": "The market, if the server has several.",
    },
    "timeout": {
        "name": "connect-timeout-ms",
        "in": "header",
        "schema": {"type": "integer", "minimum": 0, "maximum": 9_999_999_999},
        "description": "The time in milliseconds after which the caller gives up.",
    },
}


@cache
def document() -> bytes:
    """Return the document as JSON."""
    schemas = Schemas()
    paths = {
        f"/{method.containing_service.full_name}/{method.name}": {"post": _operation(method, schemas)}
        for method in METHODS.values()
        if not method.client_streaming
    }
    services = dict.fromkeys(method.containing_service for method in METHODS.values())
    content = {
        "openapi": "3.1.0",
        "info": {
            "title": "gig-dispatch",
            "version": version("gig-dispatch"),
            "description": OVERVIEW,
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
        },
        "servers": [{"url": "/"}],
        "security": [{"token": []}],
        "tags": [{"name": one.name, **described(comments().get(one.file.name, ""))} for one in services],
        "paths": paths,
        "components": {
            "schemas": {"Error": ERROR} | dict(sorted(schemas.by_name.items())),
            "parameters": PARAMETERS,
            "responses": {"Error": {"description": "The call failed.", "content": _content("json", "Error")}},
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"}},
        },
    }
    return json.dumps(content, ensure_ascii=False).encode()


def _operation(method: MethodDescriptor, schemas: Schemas) -> Schema:
    streams = method.server_streaming
    encoding = "connect+json" if streams else "json"
    request, answer = schemas.message(method.input_type), schemas.message(method.output_type)
    return {
        "operationId": f"{method.containing_service.name}_{method.name}",
        "tags": [method.containing_service.name],
        **described(*_sentences(method)),
        "parameters": [{"$ref": f"#/components/parameters/{name}"} for name in PARAMETERS],
        "requestBody": {"required": True, "content": {f"application/{encoding}": {"schema": request}}},
        "responses": {
            "200": {
                "description": "A stream of answers." if streams else "The answer.",
                "content": {f"application/{encoding}": {"schema": answer}},
            },
            "default": {"$ref": "#/components/responses/Error"},
        },
    }


def _sentences(method: MethodDescriptor) -> Iterator[str]:
    yield comments().get(method.full_name, "")
    roles = METHOD_TABLE[path_of(method)].access.roles
    yield f"Callers: {', '.join(role for role in ROLES if role in roles)}."
    if method.server_streaming:
        yield ENVELOPE


def _content(encoding: str, schema: str) -> dict[str, Any]:
    return {f"application/{encoding}": {"schema": {"$ref": f"#/components/schemas/{schema}"}}}
