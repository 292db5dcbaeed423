"""Translate the reasons that the market stores as English text instead of as a reason code."""

from collections.abc import Mapping

from dispatcher.languages.language import N_, Language

# Maps the text in events to the message shown. Events are never rewritten, so older wordings stay in the table.
MESSAGES = {
    # Jobs.
    "no courier was found in time": N_("no courier was found in time"),
    "the quote was not used in time": N_("the quote expired"),
    "the client did not come": N_("the client didn't show up"),
    "the courier gave up the job": N_("the courier gave up the job"),
    "the goods were returned": N_("the goods were returned"),
    "the order was corrected": N_("the order was corrected"),
    "the pickup was postponed": N_("the pickup was postponed"),
    "the courier's vehicle no longer has room for the job": N_("the courier's vehicle no longer has room for the job"),
    "this was an operator's decision": N_("this was an operator's decision"),
    "an operator decided it": N_("this was an operator's decision"),
    # Withdrawn offers.
    "the client cancelled": N_("the client cancelled"),
    "an operator cancelled": N_("an operator cancelled"),
    "the client changed the job": N_("the client changed the job"),
    "the service was down": N_("the service was down"),
    "the offer never reached the phone": N_("the offer never reached the phone"),
    "the job has expired": N_("the job expired"),
    "the job begins now": N_("it's time to start the job"),
    "an earlier courier continues the job": N_("the previous courier is continuing the job"),
    "you continue your earlier job": N_("the courier is continuing an earlier job"),
    "an operator has blocked this match": N_("an operator blocked this match"),
    "the policy no longer allows so many jobs at once": N_("the policy no longer allows so many jobs at once"),
    "your vehicle no longer has room for it": N_("the courier's vehicle no longer has room for the job"),
    "your plan has changed, and you could no longer serve all stops in time": N_(
        "the courier's route changed, and some stops would have been late"
    ),
    # Shifts.
    "the courier went offline": N_("the courier went offline"),
    "ended after the last job": N_("the courier finished their last job"),
    "the courier's phone was unreachable": N_("the courier's phone was unreachable"),
    "the courier's phone was silent": N_("the courier's phone was unreachable"),
    "the phone was silent": N_("the courier's phone was unreachable"),
    "a human restricted or ended the account": N_("a reviewer restricted or closed the account"),
}
# These are separate because they are short enough for a person to type as a reason for something else.
QUEUE_MESSAGES = {
    "went offline": N_("the courier went offline"),
    "left the zone": N_("the courier left the zone"),
    "took a job": N_("the courier took a job"),
    "declined": N_("the courier declined too many offers"),
    "did not answer offers": N_("the courier missed too many offers"),
}


def format_stored_reason(text: str, language: Language, messages: Mapping[str, str] = MESSAGES) -> str:
    """Translate a reason that the market wrote. Any other text is a person's own words, and is returned unchanged."""
    return language.gettext(messages[text]) if text in messages else text
