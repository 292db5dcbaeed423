"""The web apps and the back office, built on top of the dispatch backend. Nothing in the backend imports this package.

``office.server`` adds the pages and RPC handlers to a server, as described in ``services.office_interface``.
"""

# Summaries for `gig --help`, kept here so that it can list the commands without importing them.
COMMAND_HELP = {
    "month": "Show, export or settle monthly balances.",
    "report": "Draft EU Platform Work Directive documents.",
}
