"""Forecasts: the jobs and couriers of the next week, and advice on where to wait."""
