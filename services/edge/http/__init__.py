"""The HTTP port: its connections, its requests, and the server with all routes."""
