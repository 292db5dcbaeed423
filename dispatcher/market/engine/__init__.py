"""The state machine itself: state, tables of commands and events, deadlines, driver, snapshots and quarantine."""
