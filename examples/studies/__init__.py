"""Small studies that others can repeat: each is a set of replays with fixed seeds, tables and a figure."""
