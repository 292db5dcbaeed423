"""What operators do: assign, cancel, refund, admit couriers, and set policy and zones."""
