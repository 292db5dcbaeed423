"""Reservations: couriers agree to scheduled jobs ahead of time, confirm them, or give them back."""
