"""Detect the format of an uploaded proof-of-delivery image from its magic bytes."""

import re

# SVG is excluded because it can contain scripts. HEIC is excluded because most browsers cannot show it.
_IMAGES = {
    "image/jpeg": re.compile(rb"\A\xff\xd8\xff"),
    "image/png": re.compile(rb"\A\x89PNG\r\n\x1a\n"),
    "image/webp": re.compile(rb"\ARIFF....WEBP", re.DOTALL),
}


def detect_media_type(content: bytes) -> str:
    """Return the media type of a JPEG, PNG or WebP image, or an empty string for anything else."""
    return next((name for name, pattern in _IMAGES.items() if pattern.search(content)), "")
