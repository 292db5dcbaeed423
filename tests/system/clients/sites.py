"""Serve a folder to a browser, as the site of an app does."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from urllib.parse import urlsplit


class _QuietHandler(SimpleHTTPRequestHandler):
    def log_message(self, format: str, *arguments: object) -> None:
        """Write nothing."""


@contextmanager
def served(folder: Path, origin: str) -> Iterator[None]:
    address = urlsplit(origin)
    assert address.hostname is not None
    with ThreadingHTTPServer((address.hostname, address.port or 80), partial(_QuietHandler, directory=folder)) as site:
        thread = Thread(target=site.serve_forever)
        thread.start()
        yield
        site.shutdown()
        thread.join()
