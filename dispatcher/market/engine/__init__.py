"""The state machine itself: it decides commands, applies events, runs due work, and saves snapshots."""
