"""The event log: its store in PostgreSQL, the locks of its writer, tables that follow it, files, backups and checks."""
