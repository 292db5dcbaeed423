"""The list of items that need an operator's attention. It feeds the dispatch desk and the alerts."""
