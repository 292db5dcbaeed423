"""HTTP routes for the web apps: static files, the base map, dashboards and sign-in through an identity provider."""
