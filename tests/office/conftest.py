"""Fixtures that the office's tests share with the worker's."""

from tests.services.worker.conftest import coop

__all__ = ["coop"]
