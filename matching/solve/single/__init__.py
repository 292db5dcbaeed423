"""Match each courier with at most one job, as a min-cost flow."""
