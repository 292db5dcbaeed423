"""The change feed: every event of every market as a message in NATS JetStream."""
