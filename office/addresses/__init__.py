"""Address search, backed by either a built-in OpenStreetMap index or a self-hosted geocoder."""
