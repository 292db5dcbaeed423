"""Translation helpers for reports, and display labels for their figures."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.core.messages import value_names
from dispatcher.explain import wording as market_wording
from dispatcher.languages import N_, Catalogue
from dispatcher.measures.catalogue.automation.decisions import KINDS
from gig.v1 import courier_service_pb2 as courier_pb
from gig.v1 import offer_pb2 as offer_pb
from gig.v1 import policy_pb2 as policy_pb
from gig.v1 import types_pb2 as types_pb
from services.backoffice.documents.parts import Bar, Bars, Blank, Block, Text
from services.backoffice.documents.wording import Wording
from services.backoffice.reports.figures import GOOD_STARS, REGULAR_WEEKS, UNPAID_CAUSES, WEEKLY_HOURS
from services.backoffice.reports.request import Status

CATALOGUE = Catalogue(Path(__file__).with_name("locale"))


def _get_enum_names(enum: object) -> set[str]:
    return {name for number, name in value_names(enum).items() if number}


BOOKED = N_(
    "Pay counts on the day when it is booked, and a top-up to a pay floor at the end of its shift or pay period. The "
    "figures for everyone include late pay for people who were not online in the period."
)
DIVISIONS = {
    "activity": N_("By level of activity"),
    "regularity": N_("By regularity"),
    "status": N_("By employment status"),
    "vehicle": N_("By vehicle"),
    "score": N_("By score"),
}
_STATUSES = {
    "employee": N_("employee"),
    "self_employed": N_("self-employed"),
    "intermediary": N_("engaged through an intermediary"),
    "member": N_("member of the co-operative"),
}
_LABELS = require_exhaustive(_STATUSES, {status.label for status in Status}, "words for statuses") | {
    "not_stated": N_("status not stated"),
    "activity_0": N_("under {hours[0]} hours a week"),
    "activity_1": N_("{hours[0]} to under {hours[1]} hours a week"),
    "activity_2": N_("{hours[1]} to under {hours[2]} hours a week"),
    "activity_3": N_("{hours[2]} hours a week or more"),
    "regular": N_("regular: online in {weeks} weeks or more"),
    "occasional": N_("occasional: online in fewer than {weeks} weeks"),
    "high_score": N_("{stars} stars or more"),
    "low_score": N_("under {stars} stars"),
    "unrated": N_("no rating"),
    "unspecified": N_("vehicle not stated"),
}
PAY_LINES = require_exhaustive(
    {
        "base": N_("base pay"),
        "distance": N_("distance"),
        "time": N_("time"),
        "waiting": N_("waiting"),
        "surge": N_("surge"),
        "tip": N_("tips"),
        "cancellation": N_("cancellations"),
        "adjustment": N_("adjustments"),
        "minimum": N_("raise to a job's minimum"),
        "wages": N_("wages"),
        "top_up": N_("top-up to a pay floor"),
        "piece": N_("pay for reviews"),
        "stops": N_("further stops"),
        "zone": N_("prices by zone"),
        "parcels": N_("further parcels"),
        "weight": N_("heavy loads"),
        "urgency": N_("urgent jobs"),
        "moved_pickup": N_("moved pickups"),
        "carried_over": N_("carried over after a change"),
        "called_off": N_("deliveries that were called off"),
        "meter": N_("the taximeter's difference from the estimate"),
        "agreed": N_("prices agreed with clients"),
        "plugin": N_("the operator's own pricing"),
    },
    _get_enum_names(types_pb.PriceLineKind),
    "words for pay lines in reports",
    without={"tax", "expense", "refund", "settlement", "write_off", "netting", "cash_fare", "cash_on_delivery"},
)
FILTERS = require_exhaustive(
    {
        "vehicle": N_("another type of vehicle is needed"),
        "capacity": N_("too little capacity"),
        "skills": N_("a skill is missing"),
        "reach": N_("too far from the pickup"),
        "declined": N_("recently declined or lost the job"),
        "shift_end": N_("the shift ends too soon"),
        "nearest": N_("enough others are nearer"),
        "zone": N_("a zone bars the vehicle"),
        "queue": N_("others are ahead in a queue"),
        "blocked": N_("blocked for this client"),
        "destination": N_("away from the chosen destination"),
        "promise": N_("a promised time would be missed"),
        "pickup_limit": N_("a nearer ride is likely soon"),
        "truncated": N_("the round ran out of time"),
        "reserved": N_("late for a reserved job"),
        "position": N_("the last position is too old"),
    },
    _get_enum_names(offer_pb.EligibilityFilter),
    "words for eligibility filters in reports",
)
DECISIONS = require_exhaustive(
    {
        "offer": N_("who gets an offer"),
        "price": N_("the pay of a job, and the fault for a cancellation"),
        "surge": N_("surge in each area"),
        "change": N_("the pay after a change to a job"),
        "score": N_("the score after a rating"),
        "exclusion": N_("which ratings do not count"),
        "standing": N_("the standing of an account"),
        "flag": N_("whether a report or a payment needs a review"),
        "contest": N_("the outcome of a contest"),
        "intervention": N_("interventions by operators"),
    },
    KINDS,
    "words for decisions in reports",
)
STANDINGS = require_exhaustive(
    {
        "watch": N_("put on watch"),
        "under_review": N_("put under review"),
        "restricted": N_("restricted"),
        "ended": N_("ended"),
        "good": N_("back in good standing"),
    },
    _get_enum_names(policy_pb.StandingLevel),
    "words for standings in reports",
)
OFFER_OUTCOMES = require_exhaustive(
    {
        "accepted": N_("accepted"),
        "declined": N_("declined"),
        "timed_out": N_("not answered in time"),
        "withdrawn": N_("withdrawn"),
        "taken": N_("taken by another courier"),
    },
    _get_enum_names(courier_pb.OfferOutcome),
    "words for the outcomes of offers in reports",
)
UNPAID = require_exhaustive(
    {
        "waiting_for_work": N_("waiting for jobs"),
        "driving_to_pickup": N_("driving to pickups"),
        "waiting_at_pickup": N_("waiting at pickups"),
        "cancelled": N_("driving to jobs that ended without pay"),
    },
    UNPAID_CAUSES,
    "words for unpaid time in reports",
)


class Words(Wording):
    """Formatting and translation helpers for one document.

    Attributes:
        market: The ``dispatcher.explain`` translations in the same language, for sentences about the policy.
    """

    def __init__(self, code: str, currency: str) -> None:
        super().__init__(CATALOGUE.language(code), currency)
        self.market = market_wording.CATALOGUE.language(code)

    def translate_key(self, table: Mapping[str, str], key: str) -> str:
        """Return a key's translated label from ``table``, falling back to the key itself."""
        return self.gettext(table.get(key, key))

    def format_group(self, labels: Sequence[str]) -> str:
        """Return a group's display name. Labels that are not in ``_LABELS`` are treated as vehicle types."""
        limits = {"hours": WEEKLY_HOURS, "weeks": REGULAR_WEEKS, "stars": self.number(GOOD_STARS, 1)}
        names = []
        for label in labels:
            if label in _LABELS:
                names.append(self.gettext(_LABELS[label], **limits))
            else:
                names.append(self.market.gettext(label))

        return " + ".join(names) or self.gettext("everyone")

    def text(self, message: str, /, **values: object) -> Text:
        """Return a translated paragraph."""
        return Text(self.gettext(message, **values))

    def blank(self, message: str) -> Blank:
        """Return a blank field for the operator to fill in."""
        return Blank(self.gettext("For the operator to write:"), self.gettext(message))

    def share_chart(self, title: str, table: Mapping[str, str], values: Mapping[str, float]) -> list[Block]:
        """Return a bar chart of each count's share of the total, or an empty list if all counts are zero."""
        total = sum(values.values())
        bars = [
            Bar(self.translate_key(table, key), [count], self.percent(count / total, 1))
            for key, count in values.items()
            if count
        ]
        return [Bars(self.gettext(title), bars)] if bars else []

    def pay_chart(self, pay: Mapping[str, int]) -> list[Block]:
        """Return a bar chart of pay by line, or an empty list if there is no pay."""
        labels = {**PAY_LINES, "other": N_("other pay")}
        bars = [
            Bar(self.translate_key(labels, line), [max(amount, 0)], self.money(amount)) for line, amount in pay.items()
        ]
        return [Bars(self.gettext("Pay by line"), bars)] if bars else []
