"""Printable documents: building blocks, localised formatting, and HTML and PDF rendering."""
