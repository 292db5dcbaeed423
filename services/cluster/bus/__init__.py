"""The bus of a cluster: frames over NATS."""
