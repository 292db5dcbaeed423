"""Rewrite and export the log for privacy: erasure, retention and pseudonyms."""
