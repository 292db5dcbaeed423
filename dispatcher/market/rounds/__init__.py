"""Matching rounds: the problem, the offers, surge and nudges, availability, and why a job waits."""
