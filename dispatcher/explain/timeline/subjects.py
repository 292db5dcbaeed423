"""Extract the searchable parts of an event: the jobs and people involved, and any user-written text."""

import re
import unicodedata
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from dispatcher.core.events import BODIES, get_bodies_with, get_event_job_ids
from dispatcher.core.exhaustive import require_known_keys
from gig.v1 import pb

# Events that have a courier ID but are unrelated to the courier's work.
_TECHNICAL_EVENTS = frozenset({"courier_clock_estimated", "evidence_saved"})

_IdReader = Callable[[Any], Sequence[str]]

# Longer words are truncated. PostgreSQL's limit is 2,046 bytes.
MAX_WORD_LENGTH = 100
WORD = re.compile(r"\w+")
# The policy's history is stored with the job histories under this key, which is not a valid job ID.
POLICY_HISTORY_ID = "#policy"


# --- Jobs and people


def get_history_job_ids(event: pb.Event, kind: str) -> Sequence[str]:
    """Return the IDs of the jobs whose history includes an event. ``kind`` is the name of its body field."""
    read = _JOB_READERS.get(kind)
    if read is None:
        return get_event_job_ids(event)
    return [job_id for job_id in read(getattr(event, kind)) if job_id]


def get_history_person_ids(event: pb.Event, kind: str) -> Sequence[str]:
    """Return the IDs of the people whose history includes an event.

    These are usually couriers. Account events can refer to anyone, and series events refer to the series' client.
    """
    read = _PERSON_READERS.get(kind)
    if read is None:
        return ()
    return [person_id for person_id in read(getattr(event, kind)) if person_id]


def _get_rating_courier(rating: pb.Rating) -> str:
    """Return the courier who gave or received a rating."""
    return rating.rated_id if rating.rater == pb.ACTOR_CLIENT else rating.rater_id


# Events that refer to a job without changing it. All other events are covered by ``get_event_job_ids``.
_JOB_READERS: dict[str, _IdReader] = require_known_keys(
    {
        # A series has its own history, just like a job.
        "series_continued": lambda body: (body.series.series_id, body.job_id),
        "series_created": lambda body: (body.series.series_id,),
        "series_changed": lambda body: (body.series.series_id,),
        "series_ended": lambda body: (body.series.series_id,),
        # So does the policy. The initial policy is not indexed, because it is always the second event.
        "policy_set": lambda body: (POLICY_HISTORY_ID,) if body.policy.version > 1 else (),
        "policy_announced": lambda _body: (POLICY_HISTORY_ID,),
        "round_settled": lambda body: body.newly_planned_job_ids,
        "contact_lost": lambda body: body.job_ids,
        "progress_flagged": lambda body: (body.flag.job_id,),
        "rating_revised": lambda body: (body.rating.job_id,),
        "review_opened": lambda body: (body.review.job_id,),
        "review_decided": lambda body: (body.review.job_id,),
    },
    BODIES,
    "jobs whose history contains an event",
)

# Events whose person ID is somewhere other than ``body.courier_id`` or ``body.series.client_id``.
_OTHER_PERSON_READERS: dict[str, _IdReader] = require_known_keys(
    {
        "offer_made": lambda body: (body.offer.courier_id,),
        "reservation_offered": lambda body: (body.offer.courier_id,),
        "nudge_sent": lambda body: (body.nudge.courier_id,),
        "progress_flagged": lambda body: (body.flag.courier_id,),
        "tip_added": lambda body: (body.job.courier_id,),
        "job_rated": lambda body: (_get_rating_courier(body.rating),),
        "rating_revised": lambda body: (_get_rating_courier(body.rating),),
        "standing_changed": lambda body: (body.change.person_id,),
        "review_opened": lambda body: (body.review.subject_id,),
        "review_statement_added": lambda body: (body.person_id,),
        "review_decided": lambda body: (body.review.subject_id,),
        "courier_admitted": lambda body: (body.admission.courier_id,),
        "operator_acted": lambda body: (body.intervention.courier_id,),
        "person_invited": lambda body: (body.invitation.person_id,),
        "profile_set": lambda body: (body.profile.person_id,),
        "key_created": lambda body: (body.device.person_id,),
        "signed_out": lambda body: (body.person_id,),
    },
    BODIES,
    "people whose history contains an event",
)

_PERSON_READERS: dict[str, _IdReader] = {
    **dict.fromkeys(get_bodies_with("courier_id") - _TECHNICAL_EVENTS, lambda body: (body.courier_id,)),
    **dict.fromkeys(get_bodies_with("series"), lambda body: (body.series.client_id,)),
    **_OTHER_PERSON_READERS,
}

# The event kinds that are indexed in histories.
IN_HISTORIES = frozenset({*_JOB_READERS, *_PERSON_READERS})


# --- Full-text search


def get_event_texts(event: pb.Event, kind: str) -> Iterable[str]:
    """Return the user-written text in an event. ``kind`` is the name of its body field."""
    read = _TEXT_READERS.get(kind)
    return () if read is None else read(getattr(event, kind))


def extract_words(texts: Iterable[str]) -> list[str]:
    """Return the distinct words in ``texts``, lower-cased and with accents removed."""
    words: dict[str, None] = {}
    for text in texts:
        if text:
            words.update(dict.fromkeys(word[:MAX_WORD_LENGTH] for word in WORD.findall(normalise_text(text))))
    return list(words)


def build_search_condition(text: str) -> str:
    """Build a tsquery that matches every word of ``text`` as a prefix. It is empty if there are no words."""
    return " & ".join(f"'{word}':*" for word in extract_words([text]))


def normalise_text(text: str) -> str:
    """Convert a string to lower case and strip its accents."""
    letters = unicodedata.normalize("NFKD", text.casefold())
    if letters.isascii():
        return letters
    return "".join(letter for letter in letters if not unicodedata.combining(letter))


def _get_job_texts(body: pb.JobPlaced | pb.StopChanged) -> Iterator[str]:
    yield body.job.reference
    for stop in body.job.stops:
        details = stop.details
        yield stop.place.label
        yield details.instructions
        yield details.contact_reference
        yield details.contact_name
        yield details.phone
        groups = re.findall(r"\d+", details.phone)
        yield from ("".join(groups[first:]) for first in range(len(groups) - 1))  # as typed without spaces or prefix

    for item in body.job.items:
        yield item.title
        yield item.reference


def _get_answer_texts(body: pb.OfferAnswered | pb.ReservationAnswered) -> tuple[str, ...]:
    # For all other outcomes, the reason is generated by the market.
    return (body.reason,) if body.outcome == pb.OFFER_OUTCOME_DECLINED else ()


def _get_change_texts(body: pb.ChangeAnswered) -> tuple[str, ...]:
    if body.change.state == pb.JOB_CHANGE_STATE_DECLINED:
        return (body.change.reason,)
    return ()


def _get_reason(body: Any) -> tuple[str]:
    return (body.reason,)


_TEXT_READERS: dict[str, Callable[[Any], Iterable[str]]] = require_known_keys(
    {
        "job_placed": _get_job_texts,
        "stop_changed": _get_job_texts,
        "offer_answered": _get_answer_texts,
        "reservation_answered": _get_answer_texts,
        "reservation_ended": _get_reason,
        "change_answered": _get_change_texts,
        "job_cancelled": _get_reason,
        "stop_reported": _get_reason,
        "job_released": _get_reason,
        "job_failed": _get_reason,
        "courier_offline": _get_reason,
        "courier_closing": _get_reason,
        "pair_blocked": _get_reason,
        "rating_revised": _get_reason,
        "job_rated": lambda body: (body.rating.comment,),
        "standing_changed": lambda body: (body.change.reason,),
        "review_opened": lambda body: (body.review.statement,),
        "review_statement_added": lambda body: (body.statement,),
        "review_decided": lambda body: (body.review.answer,),
        "operator_acted": lambda body: (body.intervention.reason, body.intervention.notice),
    },
    BODIES,
    "texts that people write in events",
)
