"""Serve the web UI's translations, which are loaded by office/web/shared/language.js."""

import asyncio
import json
from functools import cache
from pathlib import Path

from aiohttp import web
from babel.messages import Message

from dispatcher.languages import CODES, Catalogue

CATALOGUE = Catalogue(Path(__file__).with_name("locale"))
# The URL path of each language's file, without the leading slash. The first language, English, does not need one.
PATHS = {f"assets/messages.{code}.json": code for code in CODES[1:]}


def routes() -> list[web.AbstractRouteDef]:
    return [web.get(f"/{path}", _serve) for path in PATHS]


async def _serve(request: web.Request) -> web.StreamResponse:
    text = await asyncio.to_thread(_render_json, PATHS[request.path[1:]])
    response = web.Response(text=text, content_type="application/json", headers={"Cache-Control": "no-cache"})
    response.enable_compression()
    return response


@cache
def _render_json(code: str) -> str:
    """Render a language's translations as JSON, keyed by message, or by ``context|message`` if it has a context.

    A plural message is keyed by its singular, and maps to both forms.
    """
    messages = (message for message in CATALOGUE.read(code) if message.id and message.string)
    return json.dumps({_get_key(message): message.string for message in messages}, ensure_ascii=False)


def _get_key(message: Message) -> str:
    text = message.id if isinstance(message.id, str) else message.id[0]
    return f"{message.context}|{text}" if message.context else text
