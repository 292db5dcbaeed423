"""The state machine itself: its state, the tables of commands and events, the driver and snapshots."""
