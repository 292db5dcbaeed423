"""Ratings, standing, flags and contests, and the human reviews that decide them."""
