"""The tables for analysts: one definition of their columns for files, SQL views and the reference page.

``CATALOGUE`` holds the definitions. ``views`` makes the views of the schema gig_v1 from them, and
``load_tests.tables`` writes the files.
"""

from dispatcher.tables.catalogue import CATALOGUE
from dispatcher.tables.columns import Column, Table, Type

__all__ = ["CATALOGUE", "Column", "Table", "Type"]
