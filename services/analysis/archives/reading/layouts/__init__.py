"""The built-in layouts: one mapping file for each platform."""
