"""Publish durable events to the streams of couriers' apps and to the watchers of jobs."""
