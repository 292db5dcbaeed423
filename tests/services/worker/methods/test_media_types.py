"""Images are recognised by their content, whatever an app calls them."""

import pytest

from dispatcher.core.media_types import detect_media_type


@pytest.mark.parametrize(
    ("content", "media_type"),
    [
        (b"\xff\xd8\xff\xe0\x00\x10JFIF", "image/jpeg"),
        (b"\x89PNG\r\n\x1a\n\x00\x00\x00\rIHDR", "image/png"),
        (b"RIFF\n\x00\x00\x00WEBPVP8 ", "image/webp"),
        (b"RIFF\n\x00\x00\x00WAVEfmt ", ""),
        (b"<svg onload='alert(1)'>", ""),
        (b"<!-- \x89PNG\r\n\x1a\n -->", ""),
        (b"\x89PNG", ""),
        (b"", ""),
    ],
)
def test_only_images_that_every_browser_shows_are_accepted(content: bytes, media_type: str) -> None:
    assert detect_media_type(content) == media_type
