"""Solve a round: choose the best edges of a problem. Start reading at ``round``."""
