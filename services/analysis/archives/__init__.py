"""Measure a real platform from the data that it hands to its workers: `gig worker-data`."""
