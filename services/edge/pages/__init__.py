"""The web pages: their files, sign-in and base map."""
