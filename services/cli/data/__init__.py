"""Commands that read a log, and that export the contract or fit travel times."""
