"""Redact a person in records: replace their id by a pseudonym, and remove what they wrote.

Amounts, times, positions and sequences stay, so that the ledger balances and decisions can still be recomputed.
"""

from dispatcher.core.redaction.people import Erased
from dispatcher.core.redaction.records import people_in, redacted

__all__ = ["Erased", "people_in", "redacted"]
