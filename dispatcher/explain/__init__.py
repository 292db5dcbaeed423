"""Explain decisions and histories to people, in English, French and German."""
