"""Programs that run beside a server on its machine: PostgreSQL, NATS, Prometheus, and the preparation of roads."""
