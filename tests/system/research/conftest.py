"""The generated days."""

from tests.support.days import day, noon, short_day_folder

__all__ = ["day", "noon", "short_day_folder"]
