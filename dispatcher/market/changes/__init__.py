"""Changes of a placed job: by its client, or as a correction by an operator."""
