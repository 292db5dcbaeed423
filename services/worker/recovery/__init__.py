"""Load a market from snapshots and its log, follow it as a standby, and restore a backup."""
