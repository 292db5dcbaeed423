"""Browser sessions and device tokens: signing in, cookies and signing out."""
