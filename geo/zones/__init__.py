"""Zones: read them from GeoJSON, repair them, and find those at a position."""
