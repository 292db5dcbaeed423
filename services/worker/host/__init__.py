"""The core of a served market: its memory, the writers of its log and tables, and the interface for methods."""
