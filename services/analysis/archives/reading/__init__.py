"""Turn the files that a platform hands to a worker into ``WorkRecords``. Start at ``archive.read_archive``."""
