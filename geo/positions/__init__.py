"""Where people are: live positions, H3 cells, and stays in zones."""
