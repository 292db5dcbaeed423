"""The log as a Merkle tree: its leaves, signed checkpoints, receipts, and the stored hashes."""
