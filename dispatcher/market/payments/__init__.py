"""Payments: evidence, held pay, accounts, tips and expenses."""
