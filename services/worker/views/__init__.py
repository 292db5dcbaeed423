"""What operators and pages read of a market: lists, the attention list, and the pictures of the live page."""
