"""Read what a web shop's export says about an order: whether it still needs a delivery, and is paid at the door."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import Enum, IntEnum, auto

from office.imports.cells import tidy
from office.imports.columns import normalize_name
from services.routing.street_names import split_words


def _phrases(text: str) -> frozenset[str]:
    return frozenset(" ".join(split_words(phrase)) for phrase in text.split(","))


def _has_phrase(text: str, phrases: Iterable[str]) -> bool:
    words = f" {' '.join(split_words(text))} "
    return any(f" {phrase} " in words for phrase in phrases)


# --- Columns


class Topic(Enum):
    """What a column of an export is about."""

    STATUS = auto()
    PAYMENT_STATUS = auto()
    CANCELLATION_DATE = auto()
    SHIPPING_METHOD = auto()
    PAYMENT_METHOD = auto()


# These are parts of headings, because German joins its words.
_PAYMENT = ("payment", "financ", "paiement", "reglement", "zahlung", "bezahl", "refund", "invoice", "rechnung")
_SHIPPING = ("shipping", "delivery", "livraison", "expedition", "versand", "liefer")
_METHOD = ("method", "mode", "moyen", "gateway", "type", "option", "zahlungsart", "zahlungsweise", "versandart")
_NOT_THE_ORDER = (
    *("item", "product", "produit", "article", "artikel", "produkt", "stock"),
    *("customer", "client", "kunde", "tax", "steuer", "email", "marketing", "subscription"),
)
# The columns that may hold what a customer pays at the door, best first.
_TOTALS = tuple(
    map(
        normalize_name,
        (
            *("outstanding balance", "amount due", "balance due", "solde restant", "offener betrag"),
            *("order total amount", "order total", "grand total", "total", "total ttc", "total de la commande"),
            *("montant total", "gesamtbetrag", "gesamtsumme", "bestellsumme", "summe"),
        ),
    )
)


def find_topic(heading: str) -> Topic | None:
    """Return what a column says about its orders, or None if it says nothing of the kind."""
    name = normalize_name(heading)

    def has(parts: Iterable[str]) -> bool:
        return any(part in name for part in parts)

    if name in ("cancelledat", "canceledat"):
        return Topic.CANCELLATION_DATE
    if has(("status", "statut")) or "etat" in split_words(heading):
        if has(_NOT_THE_ORDER):
            return None
        return Topic.PAYMENT_STATUS if has(_PAYMENT) else Topic.STATUS
    if name in ("payment", "paiement", "zahlung") or (has(_PAYMENT) and has(_METHOD)):
        return Topic.PAYMENT_METHOD
    return Topic.SHIPPING_METHOD if has(_SHIPPING) and has(_METHOD) else None


def find_total(headings: Iterable[str]) -> str:
    """Return the heading that most likely has what a customer owes, or an empty string."""
    totals = (heading for heading in headings if normalize_name(heading) in _TOTALS)
    return min(totals, key=lambda heading: _TOTALS.index(normalize_name(heading)), default="")


# --- Values

_FILLERS = frozenset({"wc", "order", "commande", "bestellung", "auftrag"})
_OPEN = _phrases(
    "new, open, to do, todo, processing, unfulfilled, not fulfilled, partial, partially fulfilled, partly fulfilled,"
    "nouveau, nouvelle, à faire, en cours, en traitement, en cours de traitement, en préparation, non traité,"
    "non traitée, partiellement traité, partiellement traitée, neu, neue, offen, in Bearbeitung, nicht ausgeführt,"
    "teilweise ausgeführt, teilweise erfüllt"
)
_CLOSED = _phrases(
    "fulfilled, completed, complete, delivered, done, failed, restocked, draft, checkout draft, trash, terminé,"
    "terminée, traité, traitée, livré, livrée, échoué, échouée, brouillon, abgeschlossen, ausgeführt, erfüllt,"
    "erledigt, geliefert, zugestellt, fehlgeschlagen, Entwurf"
)
_CANCELLED = _phrases(
    "cancelled, canceled, refunded, voided, annulé, annulée, remboursé, remboursée, storniert, erstattet, rückerstattet"
)
_PARTLY = _phrases("partial, partially, partly, partiellement, teilweise")
_PAID = _phrases("paid, payé, payée, bezahlt")
_COLLECTED = _phrases(
    "local pickup, local pick up, store pickup, in store pickup, pickup in store, click collect, click and collect,"
    "retrait en magasin, retrait sur place, retrait local, Abholung vor Ort, lokale Abholung, Selbstabholung"
)
# A missed phrase would hand over goods unpaid, so this list goes beyond our languages.
_PAID_AT_DOOR = _phrases(
    "cash, cod, on delivery, espèces, à la livraison, contre remboursement, Nachnahme, bar, Barzahlung, Bargeld,"
    "bei Lieferung, efectivo, contra entrega, contraentrega, contra reembolso, contrareembolso, contrassegno, dinheiro"
)
_PREPAID_CASH = _phrases("cash app")


class Verdict(IntEnum):
    """Whether an order needs a delivery. If its cells disagree, the highest value counts."""

    OPEN = auto()
    UNKNOWN = auto()
    CLOSED = auto()
    CANCELLED = auto()


@dataclass(frozen=True, slots=True)
class Remark:
    """A cell in a column that has a topic."""

    topic: Topic
    heading: str
    text: str

    def judge(self, answers: Mapping[str, bool]) -> Verdict:
        """Return what the cell says. ``answers`` has whether the user wants a text delivered, by ``tidy(text)``."""
        if self.topic is Topic.CANCELLATION_DATE:
            return Verdict.CANCELLED if any(map(str.isdigit, self.text)) else Verdict.OPEN
        if self.topic is Topic.PAYMENT_METHOD or tidy(self.text) in ("", "-"):
            return Verdict.OPEN
        if self.topic is not Topic.PAYMENT_STATUS and (answer := answers.get(tidy(self.text))) is not None:
            return Verdict.OPEN if answer else max(self.judge({}), Verdict.CLOSED)
        if self.topic is not Topic.PAYMENT_STATUS and _has_phrase(self.text, _COLLECTED):
            return Verdict.CLOSED
        if self.topic is Topic.SHIPPING_METHOD:
            return Verdict.OPEN

        # Only the first word can cancel, as in "Cancelled by guest" but not "Not cancelled".
        words = [word for word in split_words(self.text) if word not in _FILLERS]
        if words and words[0] in _CANCELLED and _PARTLY.isdisjoint(words):
            return Verdict.CANCELLED
        if self.topic is Topic.PAYMENT_STATUS or " ".join(words) in _OPEN | _PAID:
            return Verdict.OPEN
        return Verdict.CLOSED if " ".join(words) in _CLOSED else Verdict.UNKNOWN


def judge_order(remarks: Iterable[Remark], answers: Mapping[str, bool]) -> tuple[Verdict, Remark | None]:
    """Return whether an order needs a delivery, and the cell that says so."""
    verdicts = ((remark.judge(answers), remark) for remark in remarks)
    return max(verdicts, key=lambda item: item[0], default=(Verdict.OPEN, None))


def is_paid_at_door(remarks: Iterable[Remark]) -> bool:
    """Return whether an order's payment method is cash on delivery, and no status says that it has been paid."""
    is_due = False
    for remark in remarks:
        if remark.topic is Topic.PAYMENT_STATUS and " ".join(split_words(remark.text)) in _PAID:
            return False
        if remark.topic in (Topic.PAYMENT_METHOD, Topic.PAYMENT_STATUS, Topic.SHIPPING_METHOD):
            is_due |= _has_phrase(remark.text, _PAID_AT_DOOR) and not _has_phrase(remark.text, _PREPAID_CASH)
    return is_due
