"""The history of a job or a courier: its events, their sentences, and the texts that people wrote."""
