"""Compute the figures of a report from the records of one worker. Nothing here reads or writes a file."""
