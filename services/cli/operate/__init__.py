"""Commands that operate a running market."""
