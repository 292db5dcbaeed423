"""Limits of clients: how much one client can ask for, and how much weight their free actions have."""
