"""Only an order that is known to be open is placed, and one that is paid at the door is never placed without cash."""

from zoneinfo import ZoneInfo

import pytest
from hypothesis import given
from hypothesis import strategies as st

from office.imports.headings import Naming
from office.imports.orders import ParseContext, compute_identities, read_orders
from office.imports.statuses import Verdict, is_paid_at_door, judge_order

CASES = [
    ("Financial Status", "refunded", "CANCELLED"),
    ("Financial Status", "voided", "CANCELLED"),
    ("Cancelled at", "2027-01-04 10:00:00 +0100", "CANCELLED"),
    ("order_status", "wc-cancelled", "CANCELLED"),
    ("État de la commande", "Annulée", "CANCELLED"),
    ("Status", "Cancelled by guest", "CANCELLED"),
    ("Status", "Order cancelled", "CANCELLED"),
    ("Bestellstatus", "STORNIERT", "CANCELLED"),
    ("Order state", "cancelled", "CANCELLED"),
    ("State", "cancelled", "CANCELLED"),
    ("Statut commande client", "Annulée", "CANCELLED"),
    ("Cancelled", "yes", "CANCELLED"),
    ("Storniert am", "04.01.27", "CANCELLED"),
    ("Payment status", "Fully refunded", "CANCELLED"),
    ("Statut du paiement", "Paiement annulé", "CANCELLED"),
    ("Financial Status", "expired", "CLOSED"),
    ("Shipping Method", "Pickup (Main Street)", "CLOSED"),
    ("Transporteur", "Retrait en boutique", "CLOSED"),
    ("Shipping Method", "Pickup and delivery", "OPEN"),
    ("State", "NY", "OPEN"),
    ("État/Province", "NY", "OPEN"),
    ("Packing status", "Done", "OPEN"),
    ("Cancelled", "0", "OPEN"),
    ("Fulfillment Status", "fulfilled", "CLOSED"),
    ("Order Status", "Completed", "CLOSED"),
    ("Statut", "Échouée", "CLOSED"),
    ("Shipping Method Title", "Local pickup", "CLOSED"),
    ("Versandart", "Abholung vor Ort", "CLOSED"),
    ("Order Status", "Cancelado", "UNKNOWN"),
    ("Order Status", "On hold", "UNKNOWN"),
    ("Delivery status", "Not delivered", "UNKNOWN"),
    ("Statut", "Remboursée partiellement", "UNKNOWN"),
    ("Status", "✔", "UNKNOWN"),
    ("Financial Status", "partially_refunded", "OPEN"),
    ("Payment status", "Completed", "OPEN"),
    ("Zahlungsstatus", "Fehlgeschlagen", "OPEN"),
    ("Lineitem fulfillment status", "cancelled", "OPEN"),
    ("Fulfillment Status", "partial", "OPEN"),
    ("Order Status", "Processing", "OPEN"),
    ("Bestellstatus", "In Bearbeitung", "OPEN"),
    ("Shipping Method", "Local delivery", "OPEN"),
    ("Status", "-", "OPEN"),
    ("Cancelled at", "-", "OPEN"),
    ("Notes", "Cancelled", "OPEN"),
]


def judge(heading: str, value: str, **answers: bool) -> list[str]:
    content = f"Order,Address,Item,{heading}\n1,Mill Rd 12,Bread,{value}\n1,,Cake,\n2,Mill Rd 14,Tea,"
    return [judge_order(order.remarks, answers)[0].name for order in read_orders(content.encode()).orders]


@pytest.mark.parametrize(("heading", "value", "verdict"), CASES)
def test_a_status_counts_for_all_rows_of_its_order(heading: str, value: str, verdict: str) -> None:
    for saved in str, str.upper, lambda text: f" {text.replace(' ', chr(0xA0))} ":
        assert judge(saved(heading), saved(value)) == [verdict, "OPEN"]


def test_an_answer_overrides_the_words_but_not_a_refund() -> None:
    assert judge("Status", "Fulfilled", fulfilled=True)[0] == Verdict.OPEN.name
    assert judge("Status", "Processing", processing=False)[0] == Verdict.CLOSED.name
    assert judge("Financial Status", "Refunded", refunded=True)[0] == Verdict.CANCELLED.name


@pytest.mark.parametrize(
    ("method", "status", "heading", "cash"),
    [
        ("Cash on Delivery (COD)", "pending", "Total", "9"),
        ("Paiement à la livraison", "", "Total", "9"),
        ("Per Nachnahme", "", "Total", "9"),
        ("Cash on Delivery (COD)", "paid", "Total", None),
        ("C.O.D.", "", "Total", "9"),
        ("Pay at door", "not paid", "Total", "9"),
        ("Cash", "Paid in full", "Total", None),
        ("Espèces", "Réglé", "Montant", None),
        ("bar bezahlt", "", "Betrag", None),
        ("", "paid", "Total", None),
        ("Credit card", "", "Total", None),
        ("Cash App Pay", "", "Total", None),
        ("Credit card", "", "Bottle deposit", "9"),
    ],
)
def test_a_total_is_collected_only_from_those_who_pay_at_the_door(method, status, heading, cash) -> None:
    content = f"Order,Address,Payment Method,Financial Status,{heading}\n1,Mill Rd 12,{method},{status},9\n1,,,,"
    [order] = read_orders(content.encode(), Naming(((heading, "cash"),))).orders
    assert order.cells.get("cash") == cash
    assert is_paid_at_door(order.remarks) == (cash is not None and heading == "Total")


@pytest.mark.parametrize(("method", "status"), [("custom", "pending"), ("Cash", "partially_paid")])
def test_a_total_that_may_have_been_paid_is_an_error(method: str, status: str) -> None:
    content = f"Address,Payment Method,Financial Status,Total\nMill Rd 12,{method},{status},9"
    [order] = read_orders(content.encode(), Naming((("Total", "cash"),))).orders
    assert (order.error.field, order.error.reason) == ("cash", "NO_CASH")


def test_an_order_without_a_reference_is_the_same_order_once_it_is_paid() -> None:
    def identify(status: str) -> list:
        content = f"Address,Payment Method,Payment Status,Total\nMill Rd 12,Cash,{status},9"
        orders = read_orders(content.encode(), Naming((("Total", "cash"),))).orders
        return compute_identities(orders, ParseContext(ZoneInfo("UTC"), "USD", 0))

    assert identify("pending") == identify("paid")


@given(
    st.integers(2, 6), st.sampled_from(["Total,,,", "Phone order,Ann,Mill Rd 3,14:00", ",,Mill Rd 3,"]), st.booleans()
)
def test_one_more_row_does_not_change_what_a_column_means(count: int, extra: str, is_first: bool) -> None:
    header = ["Name,Shipping Name,Address,Delivery time"]
    rows = [f"#100{number},Bo,Mill Rd {number},10:00-12:00" for number in range(count)]
    more = [extra, *rows] if is_first else [*rows, extra]
    before, after = (read_orders("\n".join(header + lines).encode()).headings for lines in (rows, more))
    assert (
        before
        == after
        == {"reference": "Name", "address": "Address", "contact": "Shipping Name", "window": "Delivery time"}
    )
