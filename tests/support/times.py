"""The time at which the markets of tests start, so that no test depends on the date or the hour.

Tokens, invitations, webhooks and backups follow the system clock, as they do in production.
"""

from datetime import UTC, datetime

from dispatcher.core.times import to_unix_us

# A Wednesday in the middle of a month, early in an hour.
START = datetime(2026, 3, 11, 15, 10, tzinfo=UTC)
START_US = to_unix_us(START)
# The option of a server whose market starts then.
AT_START = f"--clock-start={START.isoformat()}"
