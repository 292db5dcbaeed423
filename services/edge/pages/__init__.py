"""The web pages: their files, sign-in, live feed and base map."""
