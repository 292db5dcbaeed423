"""Monthly accounts: view, export, settle and correct them."""
