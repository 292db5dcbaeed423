"""The worker: serve markets. It decides commands, runs rounds, and keeps each market's log, streams and tables."""
