"""Exact amounts for whole days, in tables that a reader can check by hand."""
