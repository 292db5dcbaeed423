"""Serve the streams of couriers' apps: sessions, connections and messages."""
