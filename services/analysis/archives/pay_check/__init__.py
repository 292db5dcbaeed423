"""Compare what a worker was paid with the pay floors of a policy."""
