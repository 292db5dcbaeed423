"""Jobs for later: reservations by couriers, and recurring series."""
