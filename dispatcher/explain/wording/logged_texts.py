"""Translate the texts that the market has written on the log, such as the arithmetic of a pay line.

Events hold these texts as finished English strings, so each text is matched against the templates (FORMS) that the
market writes. A text that matches none is not translated. Never pass a text that a person wrote.
"""

from __future__ import annotations

import re
from functools import cache
from string import Formatter

from dispatcher.languages import ENGLISH, N_, Language
from dispatcher.languages.quantities import QUANTITY, quantity

# The first matching form wins. Never remove a form: old logs still contain its texts.
# ``{rule}`` is another logged text, ``{word}`` the value of an enum, and ``{name}`` is not translated. All others are
# quantities.
FORMS = (
    # Tariffs and surge.
    N_("base"),
    N_("{distance} × {rate}/km"),
    N_("{duration} × {rate}/min"),
    N_("1 stop × {rate}"),
    N_("{count} stops × {rate}"),
    N_("minimum {amount}"),
    N_("{duration} of waiting × {rate}/min"),
    N_("{duration} of waiting after the first {free} × {rate}/min"),
    N_("{distance} × {per_km}/km and {duration} × {per_minute}/min more to the new pickup"),
    N_("{distance} × {per_km}/km and {duration} × {per_minute}/min less to the new pickup"),
    N_("from the earlier price"),
    N_("{share} of {amount}"),
    N_("{share} of the {amount} fare"),
    N_("{share} of the {amount} that surge adds to the fare"),
    N_("set by an operator's zone"),
    # Other pay.
    N_("adjustment by an operator"),
    N_("correction by an operator"),
    N_("held for a review"),
    N_("released after a review"),
    N_("compensation decided by review {name}"),
    N_("review {name}"),
    N_("tip from the client"),
    N_("compensation from the platform"),
    N_("{share} of the client's cancellation fee of {amount}"),
    N_("{word}, refunded by the client"),
    N_("hourly guarantee: {rate}/h × {duration} online"),
    N_("guarantee for engaged time: {share} × {per_hour}/h × {duration} + {per_mile}/mile × {miles} miles"),
    N_("trip guarantee: ({per_mile}/mile × {miles} miles + {per_minute}/min × {duration}) / {share} utilisation"),
    # Parts and limits of lines.
    N_("{share} of {amount} ({rule})"),
    N_("{part} of {whole} × {amount} ({rule})"),
    N_("{part} of {whole} stops × {amount} ({rule})"),
    N_("{rule} − {amount} earned"),
    N_("{rule}, at least {amount}"),
    N_("{rule}, at most {amount}"),
    N_("{rule}, down to the minimum of {amount}"),
    # Who is at fault.
    N_("no courier had accepted the job yet"),
    N_("the client cancelled within {duration} of the acceptance"),
    N_("the client had used all free cancellations: {count} within {duration}"),
    N_("a courier had reserved the job, and its pickup was near"),
    N_("the courier was already at the pickup"),
    N_("the courier had been en route for {duration}"),
    N_("the courier waited {duration} at the pickup, and the client did not come"),
    N_("the courier was {duration} later than announced to the client"),
    N_("the courier has picked up the job, and their phone has been silent since {name} ({duration})"),
    N_("nobody was at the door"),
    N_("an operator decided it"),
    # Constraints that an operator's plan breaks.
    N_("the job needs another type of vehicle"),
    N_("a zone does not allow the courier's vehicle"),
    N_("room for {amount} more persons is missing"),
    N_("room for {amount} more parcels is missing"),
    N_("the load is {amount} g too heavy"),
    N_("the courier lacks {amount} of the required skills"),
    N_("the way to the pickup is {amount} s too long"),
    N_("the courier is blocked from matches with the client, or has recently declined the job"),
    N_("the pickup is {amount} s after the end of the shift"),
    N_("the courier reaches a reserved job {amount} s late"),
    N_("{amount} s after the latest allowed time"),
    N_("{amount} s after the promised time"),
    N_("the ride takes {amount} s longer than allowed"),
    N_("{amount} s before the job's previous stop"),
    # Ratings and standing.
    N_("tagged {name}: a human looks at it before it counts"),
    N_("tagged {name}, which the rated person could not control"),
    N_("{stars} stars in answer to {others}"),
    N_("the service was away for {duration} during the job"),
    N_("the courier waited {duration} at the pickup for the goods"),
    N_("the job waited {duration} for a courier"),
    N_("no rule applies any longer"),
)
_TEXTS = {"rule": ".+", "word": "[a-z ]+", "name": ".+"}


def reworded(text: str, language: Language) -> str:
    """Return a logged text in a language, with the same numbers."""
    if language == ENGLISH:
        return text
    for form, pattern in _patterns():
        if found := pattern.fullmatch(text):
            values = {name: _value(name, value, language) for name, value in found.groupdict().items()}
            return language.gettext(form, **values)
    return text


def _value(name: str, text: str, language: Language) -> str:
    if name == "rule":
        return reworded(text, language)
    if name == "word":
        return language.gettext(text)
    return text if name == "name" else quantity(text, language)


@cache
def _patterns() -> list[tuple[str, re.Pattern[str]]]:
    return [(form, _pattern(form)) for form in FORMS]


def _pattern(form: str) -> re.Pattern[str]:
    parts = (
        re.escape(text) + (f"(?P<{name}>{_TEXTS.get(name, QUANTITY)})" if name else "")
        for text, name, _format, _conversion in Formatter().parse(form)
    )
    return re.compile("".join(parts))
