"""The tables for analysts: one definition of their columns for files, databases and the reference page.

``CATALOGUE`` holds the definitions. `gig tables` computes the rows.
"""

from dispatcher.tables.catalogue import CATALOGUE
from dispatcher.tables.columns import Column, Table, Type

__all__ = ["CATALOGUE", "Column", "Table", "Type"]
