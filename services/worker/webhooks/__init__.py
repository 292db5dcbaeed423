"""Webhooks: the worker of a market sends its events, and the jobs of clients, to HTTP endpoints."""
