"""Travel on the streets of an OpenStreetMap extract."""
