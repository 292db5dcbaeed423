"""Prices, surge, pay and the ledger. All amounts are whole minor units."""
