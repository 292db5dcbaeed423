"""The `gig audit` command and its input formats. The tests themselves are in ``services.audit``."""
