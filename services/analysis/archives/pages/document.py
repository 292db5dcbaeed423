"""The parts of a document, and the wording of values and keys in one language and one currency.

All text in a document is plain and already translated. Each output format escapes it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from decimal import Decimal
from functools import cache
from pathlib import Path

from dispatcher.core.money import digits_of
from dispatcher.explain.languages import N_, Catalogue
from dispatcher.measures.catalogue.monetisation.hourly_earnings import MINOR_AN_HOUR
from dispatcher.measures.catalogue.monetisation.net_earnings import AMOUNT_UNIT
from services.analysis.archives.figures.figure import Gap, Status
from services.analysis.archives.figures.reconciliation import Quantity, Source
from services.analysis.archives.reading.files import Flaw
from services.analysis.archives.records import Content

# --- Parts


@dataclass(frozen=True, slots=True)
class Text:
    """A paragraph."""

    text: str


@dataclass(frozen=True, slots=True)
class Alert:
    """A paragraph that changes the meaning of the figures near it."""

    text: str


@dataclass(frozen=True, slots=True)
class Tiles:
    """The main figures, as pairs of a label and a value."""

    figures: Sequence[tuple[str, str]]


@dataclass(frozen=True, slots=True)
class TableBlock:
    """A table. The columns in ``words`` hold text, the others numbers. ``collapsed``: hidden until a click."""

    title: str
    head: Sequence[str]
    rows: Sequence[Sequence[str]]
    words: tuple[int, ...] = (0,)
    collapsed: bool = False


@dataclass(frozen=True, slots=True)
class Bar:
    """A bar with one value for each series, and the text beside it."""

    label: str
    values: Sequence[float]
    text: str

    @property
    def total(self) -> float:
        """Return the length of the whole bar."""
        return sum(self.values)


@dataclass(frozen=True, slots=True)
class Bars:
    """A chart of stacked bars. ``series``: the names of at most three parts; empty if the bars are not stacked."""

    title: str
    bars: Sequence[Bar]
    series: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Heat:
    """A chart with a row of 24 hours for each label."""

    title: str
    rows: Sequence[tuple[str, Sequence[float]]]


Block = Text | Alert | Tiles | TableBlock | Bars | Heat


@dataclass(frozen=True, slots=True)
class Section:
    """Blocks under a heading. The terminal leaves out a section that is ``detail``."""

    title: str
    blocks: Sequence[Block]
    detail: bool = False


@dataclass(frozen=True, slots=True)
class Document:
    """A whole document. ``language``: its code. ``alert``: a short warning that every printed page repeats."""

    language: str
    title: str
    subtitle: str
    sections: Sequence[Section]
    alert: str = ""


# --- Values

CATALOGUE = Catalogue(Path(__file__).with_name("locale"))
UNKNOWN = "–"
_LONGEST_NAME = 120


class Wording:
    """Formats for values that an archive can lack: None becomes a dash. Amounts are minor units of ``currency``."""

    def __init__(self, code: str, currency: str = "") -> None:
        self.language = CATALOGUE.language(code)
        self.gettext = self.language.gettext
        self.currency = currency or "XXX"
        # The lines of a pay check repeat their rates and days, and Babel is slow.
        self._money = cache(self.language.money)
        self.date = cache(self.language.date)

    def number(self, value: float | None, digits: int = 0) -> str:
        """Format a number."""
        return UNKNOWN if value is None else self.language.number(value, digits)

    def percent(self, share: float | None, digits: int = 0) -> str:
        """Format a share as a percentage, where 1 is 100 %."""
        return UNKNOWN if share is None else self.language.percent(share, digits)

    def seconds(self, seconds: float | None) -> str:
        """Format a duration."""
        return UNKNOWN if seconds is None else self.language.duration(seconds)

    def hours(self, hours: float | None) -> str:
        """Format a duration that is given in hours."""
        return self.seconds(None if hours is None else hours * 3600)

    def money(self, minor: float | None, currency: str = "") -> str:
        """Format an amount."""
        code = currency or self.currency
        return UNKNOWN if minor is None else self._money(Decimal(round(minor)).scaleb(-digits_of(code)), code)

    def rate(self, thousandths: int, currency: str) -> str:
        """Format thousandths of a minor unit with all their digits."""
        amount = Decimal(thousandths).scaleb(-digits_of(currency) - 3).normalize()
        return self._money(amount, currency, max(digits_of(currency), -int(amount.as_tuple().exponent)))

    def value(self, value: float | None, unit: str, currency: str = "") -> str:
        """Format the value of a measure."""
        if unit in (MINOR_AN_HOUR, AMOUNT_UNIT):
            return self.money(value, currency)
        if unit == "ratio":
            return self.percent(value, 1)
        return self.seconds(value) if unit == "s" else self.number(value, int(bool((value or 0) % 1)))


def printable(name: str) -> str:
    """Return a name from an archive or a policy file shortened if necessary, and without control characters."""
    kept = "".join(filter(str.isprintable, name))
    return kept if len(kept) <= _LONGEST_NAME else kept[:_LONGEST_NAME] + "…"


# --- Words for keys

MEASURES = {
    "courier_time": N_("Time online"),
    "utilisation": N_("Share of time on jobs"),
    "unpaid_time": N_("Share of time without pay"),
    "hourly_earnings_online": N_("Earnings an hour online"),
    "hourly_earnings_engaged": N_("Earnings an hour en route or on job"),
    "hourly_earnings_on_job": N_("Earnings an hour on job"),
    "gross_hourly_earnings_online": N_("Before commission, an hour online"),
    "gross_hourly_earnings_engaged": N_("Before commission, an hour en route or on job"),
    "gross_hourly_earnings_on_job": N_("Before commission, an hour on job"),
    "net_hourly_earnings": N_("After driving costs, an hour online"),
    "net_hourly_earnings_engaged": N_("After driving costs, an hour en route or on job"),
    "net_hourly_earnings_on_job": N_("After driving costs, an hour on job"),
    "take_rate": N_("The platform's share of fares"),
    "deadhead": N_("Share of kilometres driven empty"),
    "offers": N_("Offers received"),
    "acceptance_rate": N_("Share of offers accepted"),
    "offer_frequency": N_("Offers an hour online"),
    "idle_periods": N_("Average wait for a job"),
    "long_days": N_("Shifts of 8 hours or more"),
    "lockouts": N_("Share of time under a restriction"),
    # Only the export of a market of this project has these.
    "floor_top_up": N_("Pay added by guarantees"),
    "ratings_given": N_("Ratings given"),
    "displaced_risk": N_("Time lost to delays and cancellations"),
    "unpaid_commanded_time": N_("Unpaid share of time at the platform's command"),
    "threshold_fragility": N_("One-star ratings until a review"),
}
STATUSES = {Status.EXACT: N_("exact"), Status.BOUNDED: N_("bounded"), Status.UNAVAILABLE: N_("unavailable")}
GAPS = {
    Gap.ONLINE_TIME: N_("Time spent waiting for jobs"),
    Gap.SHIFTS: N_("Start and end of shifts"),
    Gap.TRIPS: N_("Trips"),
    Gap.PAYMENTS: N_("Payments"),
    Gap.COMMISSION: N_("Commission"),
    Gap.OFFERS: N_("Offers"),
    Gap.RESTRICTIONS: N_("Restrictions"),
    Gap.DISTANCES: N_("Distances"),
    Gap.DISTANCE_TO_PICKUP: N_("Distance to the pickup"),
    Gap.DISTANCE_WHILE_WAITING: N_("Distance driven while waiting"),
    Gap.PAY_BEFORE_PICKUP: N_("Pay for the time before a pickup"),
    Gap.COST_PER_KM: N_("Your cost of a kilometre (you can state it)"),
}
CONTENTS = {
    Content.PERIODS: N_("Times online and offline"),
    Content.TRIPS: N_("Trips"),
    Content.PAYMENTS: N_("Payments"),
    Content.OFFERS: N_("Offers"),
    Content.RESTRICTIONS: N_("Restrictions"),
}
FLAWS: dict[str, str] = {
    Flaw.UNREADABLE: N_("unreadable"),
    Flaw.NO_TIME: N_("no time"),
    Flaw.NO_AMOUNT: N_("no amount"),
    Flaw.NO_WORKER: N_("no worker"),
    Flaw.UNKNOWN_STATE: N_("unknown state"),
    Flaw.UNKNOWN_TASK: N_("unknown task"),
    Flaw.OTHER_CURRENCY: N_("another currency"),
    Flaw.TRANSFER: N_("transfer, not pay"),
    Flaw.DUPLICATE: N_("duplicate"),
    Flaw.CUT_OFF: N_("cut off"),
    Flaw.NO_FARES: N_("no fares for that time"),
    Flaw.NO_END: N_("no end"),
    Flaw.NO_CATEGORY: N_("no category"),
    Flaw.NO_COUNT: N_("no count"),
    Flaw.UNPAIRED_TASK: N_("only pickup or only drop-off"),
    Flaw.REPEATED_HOUR: N_("in the hour that occurs twice"),
}
QUANTITIES = {
    Quantity.TRIPS: N_("Trips"),
    Quantity.ACCEPTED: N_("Offers accepted"),
    Quantity.ONLINE_HOURS: N_("Hours online"),
    Quantity.ON_JOB_HOURS: N_("Hours on job"),
}
SOURCES = {
    Source.COMPLETED_TRIPS: N_("File of trips, completed ones"),
    Source.ALL_TRIPS: N_("File of trips, all rows"),
    Source.COMMISSION_LINES: N_("Lines of commission in the payments"),
    Source.OFFER_COUNTS: N_("The platform's hourly counts"),
    Source.STATES: N_("Times online and offline"),
    Source.STATES_WITHOUT_OVERLAPS: N_("The same without overlaps"),
}
