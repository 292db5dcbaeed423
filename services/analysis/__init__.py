"""Analyse data: a market's log as tables, and the archives that platforms hand to their workers."""
