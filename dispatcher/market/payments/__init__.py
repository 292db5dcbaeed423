"""Payments: evidence, held pay, cash, accounts, tips and expenses."""
