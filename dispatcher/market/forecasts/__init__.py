"""Forecasts: the history of demand, and the jobs and couriers of the next week."""
