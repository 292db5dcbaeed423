"""Render messages in the operator's language, filling in people's names and job numbers."""

from collections.abc import Callable, Iterable
from typing import Any

from google.protobuf.duration_pb2 import Duration
from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core.formatting import format_choice, format_duration
from dispatcher.core.messages import copy_message, find_messages
from dispatcher.core.reasons import Value
from dispatcher.core.roles import Role
from dispatcher.core.times import duration_us, timestamp_us
from dispatcher.languages import ENGLISH, N_, Language
from dispatcher.languages.quantities import format_amount, format_exact_km, format_market_time
from dispatcher.languages.reasons import write_sentence
from dispatcher.market import Market, queries
from gig.v1 import pb

# Placeholders that refer to people, each with the wording for a known and an unknown person.
_ROLES = {
    Role.CLIENT: (N_("client {name}"), N_("a client")),
    Role.COURIER: (N_("courier {name}"), N_("a courier")),
    Role.OPERATOR: (N_("operator {name}"), N_("an operator")),
    "person": ("{name}", N_("somebody")),
}


class Narrator:
    """Renders translated messages and fills in their placeholders.

    Args:
        market: The source of names, job numbers, the currency and the time zone.
        language: The output language.
        past_job: A job that may no longer be in the market's memory.

    Attributes:
        ids: The IDs of the people mentioned so far, in order, so that access to their data can be logged.
    """

    def __init__(self, market: Market, language: Language = ENGLISH, past_job: pb.Job | None = None) -> None:
        self.language = language.in_zone(queries.time_zone(market))
        self.ids: dict[str, None] = {}
        self._market = market
        self._past_job = past_job

    def gettext(self, message: str, /, **values: Any) -> str:
        """Translate a message and fill in its placeholders. Values without a matching placeholder are ignored.

        ``{client}``, ``{courier}``, ``{operator}``, ``{person}`` and ``{job}`` take IDs. Other placeholders take a
        Timestamp, Duration, Money or preformatted string. Do not start a message with ``{person}``: it may render as
        an ID, which capitalising the sentence would alter.
        """
        texts = {key: self._format_value(key, value) for key, value in values.items() if f"{{{key}}}" in message}
        return self.language.gettext(message, **texts)

    def _format_value(self, key: str, value: Any) -> object:
        if key in _ROLES:
            return self.name_person(value, key)
        if isinstance(value, Timestamp):
            return format_market_time(timestamp_us(value), self.language)
        if isinstance(value, Duration):
            return format_duration(duration_us(value))
        if isinstance(value, pb.Money):
            return self.format_money(value.minor_units, value.currency_code)
        return self.name_job(value) if key == "job" else value

    def name_person(self, person_id: str, role: str = "person") -> str:
        """Return a role and display name, such as "courier Bo". Operators and unnamed people are shown by ID."""
        named_message, anonymous_message = _ROLES[role]
        if not person_id:
            return self.language.gettext(anonymous_message)

        self.ids[person_id] = None
        name = person_id
        if role != Role.OPERATOR:
            name = queries.profile(self._market, person_id).display_name or person_id

        first_word = name.casefold().partition(" ")[0]
        if first_word == role:  # such as "Courier 12", or the ID "operator"
            return name
        return self.language.gettext(named_message, name=name)

    def name_people(self, ids: Iterable[str]) -> str:
        """Return a comma-separated list of people's names, without their roles."""
        return ", ".join(map(self.name_person, ids)) or self.name_person("")

    def name_job(self, job_id: str) -> str:
        """Return a job's number, such as "#42", or its ID if the number is unknown."""
        job = queries.jobs(self._market).get(job_id) or self._past_job
        if job and job.job_id == job_id and job.number:
            return f"#{job.number}"
        return job_id

    def name_jobs(self, ids: Iterable[str]) -> str:
        """Return a comma-separated list of jobs, each formatted by ``name_job``."""
        return ", ".join(map(self.name_job, ids))

    def format_money(self, minor_units: int, currency_code: str = "") -> str:
        """Format an amount of money, by default in the market's currency."""
        return format_amount(minor_units, currency_code or queries.policy(self._market).currency_code, self.language)

    def describe_payment(self, who: str, minor_units: int, currency_code: str) -> str:
        """Describe what ``who`` receives, or pays if the amount is negative. The result has no full stop."""
        message = N_("{who} pays {amount}") if minor_units < 0 else N_("{who} gets {amount}")
        return self.gettext(message, who=who, amount=self.format_money(abs(minor_units), currency_code))

    def format_distance(self, metres: int) -> str:
        """Format a distance without rounding."""
        return format_exact_km(metres, self.language)

    def format_choice(self, enum: Any, number: int) -> str:
        """Translate a value of one of the enums listed in ``dispatcher.languages.vocabulary``."""
        return self.language.gettext(format_choice(enum, number))

    def describe_violations(self, intervention: pb.Intervention) -> str:
        """List the constraints that an intervention's plan violates, each prefixed with its job."""
        copy = copy_message(intervention)
        for value in find_messages(copy, Value):
            if value.job_id:
                value.name = self.name_job(value.job_id)

        write_sentence(copy, self.language)
        return "; ".join(copy.accepted_violations)


def capitalise(sentence: str) -> str:
    """Capitalise the first letter of a sentence, leaving the rest unchanged."""
    return sentence[:1].upper() + sentence[1:]


# A function that describes an event body in one or more sentences.
Describe = Callable[[Any, Narrator], str]


def describe_as(message: str) -> Describe:
    """Return a function that renders ``message``, filling in ``{courier}`` and ``{job}`` from the event body."""

    def describe(body: Any, narrator: Narrator) -> str:
        return narrator.gettext(message, courier=getattr(body, "courier_id", ""), job=getattr(body, "job_id", ""))

    return describe
