"""Changes of a placed job: by its client, or after nobody was at the door."""
