"""What people read: one content in three languages, shown in the terminal, as HTML and as PDF."""
