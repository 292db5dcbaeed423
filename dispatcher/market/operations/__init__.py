"""What operators do: assign, correct, cancel, refund, pause, and set policy and zones."""
