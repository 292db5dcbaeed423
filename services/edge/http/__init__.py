"""The HTTP port: its connections and its requests."""
