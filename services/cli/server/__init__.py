"""Commands that run a server or a cluster, and look after its data."""
