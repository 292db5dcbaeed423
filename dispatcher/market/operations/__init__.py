"""What operators do: assign, cancel, refund, pause, admit couriers, set policy and zones, and erase people."""
