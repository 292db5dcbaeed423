"""Load the translations for a request's preferred language."""

import asyncio
from typing import Any

from dispatcher.explain.wording import CATALOGUE
from dispatcher.languages import ENGLISH, Language
from services.calls.call import Call


async def load_language(call: Call[Any]) -> Language:
    """Return a request's language. Translations load in a thread, because the first use reads them from disk."""
    if call.language == ENGLISH.code:
        return ENGLISH
    return await asyncio.to_thread(CATALOGUE.language, call.language)
