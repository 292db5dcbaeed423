"""The error of all readers."""


class ArchiveError(ValueError):
    """An archive, a mapping file or an option cannot be used. The message says which and why."""
