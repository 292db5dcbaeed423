"""Couriers: shifts, answers to offers, positions, plans, queue zones and lost contact."""
