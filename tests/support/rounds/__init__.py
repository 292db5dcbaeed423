"""Generated matching rounds, and a brute-force check of their candidates."""
