"""What operators and pages read of a market: lists, the attention list, and live pictures."""
