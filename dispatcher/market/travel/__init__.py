"""Distances and times: trips, roads, plans, ETAs, and which position a client may see."""
