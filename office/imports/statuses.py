"""Read what a web shop's export says about an order: whether it still needs a delivery, and is paid at the door."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, IntEnum, auto

from dispatcher.core.errors import InvalidField
from dispatcher.core.formatting import shorten_for_error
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
    # A status or a part of the address.
    STATE = auto()
    PAYMENT_STATUS = auto()
    # A date or "yes".
    CANCELLATION = auto()
    PAYMENT = auto()
    SHIPPING_METHOD = auto()
    PAYMENT_METHOD = auto()


# These are parts of headings, because German joins its words.
_PAYMENT = ("payment", "financ", "paiement", "reglement", "zahlung", "bezahl", "refund", "invoice", "rechnung")
_SHIPPING = ("shipping", "delivery", "livraison", "expedition", "versand", "liefer")
_METHOD = ("method", "mode", "moyen", "gateway", "type", "option", "zahlungsart", "zahlungsweise", "versandart")
_NOT_THE_ORDER = (
    *("item", "product", "produit", "article", "artikel", "produkt", "stock", "packing", "picking", "preparation"),
    *("tax", "steuer", "email", "marketing", "subscription", "province"),
)
_CUSTOMER = ("customer", "client", "kunde")
_ORDER = ("order", "commande", "bestell", "auftrag")
_TOPICS = {
    normalize_name(name): topic
    for topic, names in {
        Topic.STATUS: "order state",
        Topic.STATE: "state",
        Topic.CANCELLATION: "cancelled, canceled, cancelled at, canceled at, cancelled on, canceled on, annulé, "
        "annulée, annulée le, cancellation date, date d'annulation, storniert, storniert am, Stornodatum",
        Topic.PAYMENT: "paid, paid at, paid on, paid date, date paid, payé, payée, payée le, bezahlt, bezahlt am",
        Topic.PAYMENT_METHOD: "payment, paid by, paiement, règlement, Zahlung, Zahlart",
        Topic.SHIPPING_METHOD: "carrier, transporteur",
    }.items()
    for name in names.split(",")
}
# The columns that may hold what a customer pays at the door, best first.
_BALANCES = tuple(
    map(normalize_name, ("outstanding balance", "amount due", "balance due", "solde restant", "offener betrag"))
)
_TOTALS = _BALANCES + tuple(
    map(
        normalize_name,
        (
            *("order total amount", "order total", "grand total", "total", "total ttc", "total de la commande"),
            *("montant total", "gesamtbetrag", "gesamtsumme", "bestellsumme", "summe", "total price", "total amount"),
            *("amount", "montant", "betrag", "price", "prix", "preis", "total paid", "total payé"),
        ),
    )
)


def find_topic(heading: str) -> Topic | None:
    """Return what a column says about its orders, or None if it says nothing of the kind."""
    name = normalize_name(heading)

    def has(parts: Iterable[str]) -> bool:
        return any(part in name for part in parts)

    if name in _TOPICS:
        return _TOPICS[name]
    if has(("status", "statut")) or "etat" in split_words(heading):
        if has(_NOT_THE_ORDER) or (has(_CUSTOMER) and not has(_ORDER)):
            return None
        return Topic.PAYMENT_STATUS if has(_PAYMENT) else Topic.STATUS
    if has(_PAYMENT) and has(_METHOD):
        return Topic.PAYMENT_METHOD
    return Topic.SHIPPING_METHOD if has(_SHIPPING) and has(_METHOD) else None


def find_total(headings: Iterable[str]) -> str:
    """Return the heading that most likely has what a customer owes, or an empty string."""
    totals = (heading for heading in headings if normalize_name(heading) in _TOTALS)
    return min(totals, key=lambda heading: _TOTALS.index(normalize_name(heading)), default="")


# --- Values

_FILLERS = _phrases("wc, order, commande, Bestellung, Auftrag, payment, paiement, Zahlung, fully, vollständig")
_YES = _phrases("yes, y, true, x, 1, oui, vrai, ja, wahr")
_DATE = re.compile(r"[1-9]\d{3}(?![.,]\d\d?$)|\d[-./]\d+[-./]\d")
_NOT = _phrases("not, to, be, non, pas, à, nicht")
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
_PAID = _phrases("paid, payé, payée, réglé, réglée, bezahlt")
_PAYMENT_MADE = _phrases("completed, complete, captured, accepté, abgeschlossen")
_PAYMENT_LOST = _phrases("expired, chargeback, expiré, abgelaufen")
_COLLECTED_START = tuple(
    f"{phrase} " for phrase in _phrases("pickup, pick up, collection, retrait, à emporter, Abholung")
)
_DELIVERY = _phrases("delivery, livraison, Lieferung")
_COLLECTED = _phrases(
    "local pickup, local pick up, store pickup, in store pickup, pickup in store, click collect, click and collect,"
    "retrait en magasin, retrait sur place, retrait local, Abholung vor Ort, lokale Abholung, Selbstabholung"
)
# A missed phrase would hand over goods unpaid, so this list goes beyond our languages.
_CASH = _phrases(
    "cash, cod, c o d, espèces, liquide, contre remboursement, Nachnahme, bar, Barzahlung, Bargeld, efectivo,"
    "contra entrega, contraentrega, contra reembolso, contrareembolso, contrassegno, dinheiro"
)
_AT_DOOR = _phrases("on delivery, at door, at the door, à la livraison, au livreur, bei Lieferung, bei Übergabe")
_PREPAID_CASH = _phrases("cash app")
_PREPAID = _PREPAID_CASH | _phrases(
    "card, cards, credit, debit, visa, mastercard, amex, online, prepaid, bank, bacs, transfer, sepa, invoice, gift,"
    "paypal, stripe, shopify payments, shop pay, apple pay, google pay, amazon pay, klarna, mollie, square, ideal,"
    "twint, bancontact, woopayments, carte, cb, virement, en ligne, facture, Karte, Kreditkarte, Vorkasse, Rechnung,"
    "Überweisung, Banküberweisung, Lastschrift, sofort"
)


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
        if self.topic is Topic.CANCELLATION:
            return Verdict.CANCELLED if self.is_yes else Verdict.OPEN
        if self.topic in (Topic.PAYMENT_METHOD, Topic.PAYMENT) or tidy(self.text) in ("", "-"):
            return Verdict.OPEN
        if self.topic is not Topic.PAYMENT_STATUS and (answer := answers.get(tidy(self.text))) is not None:
            return Verdict.OPEN if answer else max(self.judge({}), Verdict.CLOSED)
        if self.topic is not Topic.PAYMENT_STATUS and _has_phrase(self.text, _COLLECTED):
            return Verdict.CLOSED
        if self.topic is Topic.SHIPPING_METHOD:
            is_collected = f"{' '.join(split_words(self.text))} ".startswith(_COLLECTED_START)
            return Verdict.CLOSED if is_collected and not _has_phrase(self.text, _DELIVERY) else Verdict.OPEN

        # Only the first word can cancel, as in "Cancelled by guest" but not "Not cancelled".
        words = [word for word in split_words(self.text) if word not in _FILLERS]
        if words and words[0] in _CANCELLED and _PARTLY.isdisjoint(words):
            return Verdict.CANCELLED
        status = " ".join(words)
        if status in (_PAYMENT_LOST if self.topic is Topic.PAYMENT_STATUS else _CLOSED):
            return Verdict.CLOSED
        return Verdict.UNKNOWN if self.topic is Topic.STATUS and status not in _OPEN | _PAID else Verdict.OPEN

    @property
    def is_yes(self) -> bool:
        """Whether the cell has "yes" or a date."""
        return tidy(self.text) in _YES or bool(_DATE.search(self.text))

    @property
    def says_paid(self) -> bool:
        """Whether the cell says that the whole order has been paid."""
        if self.topic is Topic.PAYMENT:
            return self.is_yes
        if self.topic is Topic.PAYMENT_STATUS and " ".join(split_words(self.text)) in _PAYMENT_MADE:
            return True
        return _has_phrase(self.text, _PAID) and not _has_phrase(self.text, _NOT | _PARTLY | _AT_DOOR)


def judge_order(remarks: Iterable[Remark], answers: Mapping[str, bool]) -> tuple[Verdict, Remark | None]:
    """Return whether an order needs a delivery, and the cell that says so."""
    verdicts = ((remark.judge(answers), remark) for remark in remarks)
    return max(verdicts, key=lambda item: item[0], default=(Verdict.OPEN, None))


def is_paid_at_door(remarks: Sequence[Remark]) -> bool:
    """Return whether an order's payment method is cash on delivery, and no cell says that it has been paid."""
    phrases = {
        Topic.PAYMENT_METHOD: _CASH | _AT_DOOR,
        Topic.PAYMENT_STATUS: _CASH | _AT_DOOR,
        Topic.SHIPPING_METHOD: _CASH,
    }
    return not any(remark.says_paid for remark in remarks) and any(
        _has_phrase(remark.text, phrases.get(remark.topic, ())) and not _has_phrase(remark.text, _PREPAID_CASH)
        for remark in remarks
    )


def is_due_at_door(heading: str, remarks: Sequence[Remark]) -> bool:
    """Return whether the courier collects an order's amount, which is in the column with this heading.

    A column of totals or balances has an amount for every order, however it is paid.

    Raises:
        InvalidField: The order does not say.
    """
    name = normalize_name(heading)
    if name not in _TOTALS:
        return True

    statuses = (remark.text for remark in remarks if remark.topic is Topic.PAYMENT_STATUS)
    method = next((remark.text for remark in remarks if remark.topic is Topic.PAYMENT_METHOD), "")
    if is_paid_at_door(remarks):
        if name not in _BALANCES and any(_has_phrase(status, _PARTLY) for status in statuses):
            raise InvalidField("cash", "is the total of a partly paid order: use the amount that is due", "NO_CASH")
        return True
    if any(remark.says_paid for remark in remarks) or _has_phrase(method, _PREPAID):
        return False
    if method:
        text = (
            f'may be prepaid, because {shorten_for_error(method)} is not a known payment method: add "cash" or "paid"'
        )
        raise InvalidField("cash", f"{text} to that cell", "NO_CASH")
    return True
