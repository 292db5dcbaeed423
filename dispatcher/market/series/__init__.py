"""Recurring jobs: a series, its recurrence rule, and the jobs that it places."""
