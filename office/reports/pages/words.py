"""Translation helpers for reports, and display labels for their figures."""

from collections.abc import Mapping, Sequence
from pathlib import Path

from dispatcher.core.exhaustive import require_exhaustive
from dispatcher.core.messages import value_names
from dispatcher.explain import wording as market_wording
from dispatcher.languages import N_, Catalogue
from dispatcher.measures.catalogue.automation.decisions import KINDS
from gig.v1 import pb
from office.reports.figures import GOOD_STARS, REGULAR_WEEKS, UNPAID_CAUSES, WEEKLY_HOURS
from office.reports.layout.parts import Bar, Bars, Blank, Block, Text
from office.reports.layout.wording import Wording
from office.reports.request import Status

CATALOGUE = Catalogue(Path(__file__).with_name("locale"))


def _get_enum_names(enum: object) -> set[str]:
    return {name for number, name in value_names(enum).items() if number}


BOOKED = N_(
    "Pay is counted on the day it is recorded. Top-ups to the guaranteed minimum are counted at the end of the shift "
    "or pay period. Totals include payments for earlier work to people who were not online during the period."
)
DIVISIONS = {
    "activity": N_("By activity level"),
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
    "regular": N_("regular (online in at least {weeks} different weeks)"),
    "occasional": N_("occasional (online in fewer than {weeks} different weeks)"),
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
        "minimum": N_("top-up to the job minimum"),
        "wages": N_("wages"),
        "top_up": N_("pay floor top-ups"),
        "piece": N_("pay for reviews"),
        "stops": N_("extra stops"),
        "zone": N_("prices by zone"),
        "parcels": N_("extra parcels"),
        "weight": N_("heavy loads"),
        "urgency": N_("urgent jobs"),
        "passengers": N_("extra passengers"),
        "extra": N_("other extras"),
        "percentage": N_("percentage extras"),
        "fee": N_("fees"),
        "discount": N_("discounts"),
        "moved_pickup": N_("moved pickups"),
        "carried_over": N_("carried over after a change"),
        "called_off": N_("deliveries cancelled after pickup"),
        "meter": N_("difference between meter fare and estimate"),
        "agreed": N_("prices agreed with clients"),
        "plugin": N_("the operator's own pricing"),
    },
    _get_enum_names(pb.PriceLineKind),
    "words for pay lines in reports",
    without={"tax", "expense", "refund", "settlement", "write_off", "netting", "cash_fare", "cash_on_delivery"},
)
FILTERS = require_exhaustive(
    {
        "vehicle": N_("wrong vehicle type"),
        "capacity": N_("not enough capacity"),
        "skills": N_("missing a required skill"),
        "reach": N_("too far from the pickup"),
        "declined": N_("recently declined or lost the job"),
        "shift_end": N_("shift ends too soon"),
        "nearest": N_("enough other couriers were closer"),
        "zone": N_("vehicle not allowed in the zone"),
        "queue": N_("others were ahead in the queue"),
        "blocked": N_("blocked from this client's jobs"),
        "destination": N_("not on the way to their chosen destination"),
        "promise": N_("would miss a promised time"),
        "pickup_limit": N_("likely to get a closer ride soon"),
        "truncated": N_("matching ran out of time"),
        "reserved": N_("would be late for a reserved job"),
        "position": N_("location out of date"),
    },
    _get_enum_names(pb.EligibilityFilter),
    "words for eligibility filters in reports",
)
DECISIONS = require_exhaustive(
    {
        "offer": N_("who gets an offer"),
        "price": N_("what a job pays, and who is at fault for a cancellation"),
        "surge": N_("surge in each area"),
        "change": N_("what a job pays after it is changed"),
        "score": N_("how a rating changes a score"),
        "exclusion": N_("which ratings do not count"),
        "standing": N_("account status"),
        "flag": N_("whether a report or payment needs to be reviewed"),
        "contest": N_("the outcome of an appeal"),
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
    _get_enum_names(pb.StandingLevel),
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
    _get_enum_names(pb.OfferOutcome),
    "words for the outcomes of offers in reports",
)
UNPAID = require_exhaustive(
    {
        "waiting_for_work": N_("waiting for jobs"),
        "driving_to_pickup": N_("driving to pickups"),
        "waiting_at_pickup": N_("waiting at pickups"),
        "cancelled": N_("driving to jobs that ended up unpaid"),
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
        return Blank(self.gettext("To be completed by the operator:"), self.gettext(message))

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
        return [Bars(self.gettext("Pay breakdown"), bars)] if bars else []
