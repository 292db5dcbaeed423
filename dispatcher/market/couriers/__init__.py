"""Couriers: shifts, answers to offers, destinations and lost contact."""
