"""Track account balances between the platform and each person, and the transfers that change them.

Amounts are in minor units. A positive balance means that the platform owes the person money; a negative balance means
the reverse.
"""

from collections import Counter

from google.protobuf.timestamp_pb2 import Timestamp

from dispatcher.core import money
from dispatcher.core.formatting import format_choice
from dispatcher.pricing.tariffs import saturate
from gig.v1 import pb

SETTLEMENT = pb.PRICE_LINE_KIND_SETTLEMENT
WRITE_OFF = pb.PRICE_LINE_KIND_WRITE_OFF
CASH_FARE = pb.PRICE_LINE_KIND_CASH_FARE
CASH_ON_DELIVERY = pb.PRICE_LINE_KIND_CASH_ON_DELIVERY
NETTING = pb.PRICE_LINE_KIND_NETTING
# Line kinds that move money between accounts. They count as neither prices nor earnings.
TRANSFERS = frozenset({SETTLEMENT, WRITE_OFF, NETTING, CASH_FARE, CASH_ON_DELIVERY})

COURIER_CASH = pb.ACCOUNT_COURIER_CASH
CLIENT_CASH = pb.ACCOUNT_CLIENT_CASH
PERSON_PAYS = pb.PAYMENT_DIRECTION_PERSON_PAYS
PLATFORM_PAYS = pb.PAYMENT_DIRECTION_PLATFORM_PAYS
# Maps each account to the account that an operator can net it against.
NETS_AGAINST = {
    COURIER_CASH: pb.ACCOUNT_COURIER,
    pb.ACCOUNT_COURIER: COURIER_CASH,
    CLIENT_CASH: pb.ACCOUNT_CLIENT,
    pb.ACCOUNT_CLIENT: CLIENT_CASH,
}

# Non-zero balances, keyed by person ID and account.
OpenAccounts = dict[str, dict[pb.Account.ValueType, pb.AccountBalance]]


def compute_balance_changes(postings: pb.Postings) -> Counter[tuple[str, pb.Account.ValueType]]:
    """Return the balance changes caused by the postings, keyed by person ID and account.

    Transfers always affect balances. Legs do so only if ``on_account`` is set; otherwise they are paid immediately.
    """
    entries = [*postings.transfers]
    if postings.on_account:
        entries = [*postings.legs, *entries]

    changes: Counter[tuple[str, pb.Account.ValueType]] = Counter()
    for entry in entries:
        if entry.holder_id:
            changes[entry.holder_id, entry.account] += entry.minor_units
    return changes


def post(accounts: OpenAccounts, postings: pb.Postings, time: Timestamp) -> None:
    """Apply an event's postings to the balances."""
    if not postings.on_account and not postings.transfers:
        return

    for (person_id, account), change in compute_balance_changes(postings).items():
        person_accounts = accounts.setdefault(person_id, {})
        if account not in person_accounts:
            person_accounts[account] = pb.AccountBalance(
                person_id=person_id,
                account=account,
                balance=pb.Money(currency_code=postings.currency_code),
                open_time=time,
            )

        balance = person_accounts[account].balance
        balance.minor_units = saturate(balance.minor_units + change)

        # Only open accounts are stored.
        if not balance.minor_units:
            del person_accounts[account]
        if not person_accounts:
            del accounts[person_id]


def get_open_accounts(accounts: OpenAccounts, person_id: str) -> list[pb.AccountBalance]:
    """Return a person's open accounts, in ``Account`` enum order."""
    return [balance for _, balance in sorted(accounts.get(person_id, {}).items())]


def get_account_balances(accounts: OpenAccounts, person_id: str) -> Counter[pb.Account.ValueType]:
    """Return a person's balances by account."""
    return Counter({entry.account: entry.balance.minor_units for entry in get_open_accounts(accounts, person_id)})


def format_person_balance(person: pb.PersonBalance, owes: str = "owes", is_owed: str = "is owed") -> str:
    """Format a balance as a phrase to follow the person's name: "owes $5.00 (client account)", "owes nothing"."""
    if not person.accounts:
        return f"{owes} nothing"

    phrases = []
    for entry in person.accounts:
        verb = is_owed if entry.balance.minor_units > 0 else owes
        amount = money.format_money(abs(entry.balance.minor_units), entry.balance.currency_code)
        phrases.append(f"{verb} {amount} ({format_choice(pb.Account, entry.account)} account)")
    return " and ".join(phrases)
