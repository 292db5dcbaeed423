"""Matching rounds: the problem, the offers, surge ticks, and why a job waits."""
