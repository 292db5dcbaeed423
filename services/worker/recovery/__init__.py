"""Load a market from snapshots and its log, follow it as a standby, restore a backup, and repair a damaged log."""
