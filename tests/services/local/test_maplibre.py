"""MapLibre is installed only from the pinned package, through the user's registry."""

import base64
import hashlib
import tarfile
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread

import pytest

from services.local import maplibre
from services.local.installations import InstallationFailed


@pytest.fixture
def package(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a package in the registry that ~/.npmrc names."""
    for name in ("npm_config_registry", "NPM_CONFIG_REGISTRY"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(maplibre, "INSTALLED", tmp_path / "installed")
    (tmp_path / ".npmrc").write_text(
        f"@other:registry=https://other.invalid\nregistry = {tmp_path.as_uri()}/\n", "utf-8"
    )

    path = tmp_path / "maplibre-gl/-" / maplibre.PACKAGE
    path.parent.mkdir(parents=True)
    with tarfile.open(path, "w:gz") as archive:
        for name in ("LICENSE.txt", *(f"dist/{name}" for name in maplibre.FILES)):
            archive.addfile(tarfile.TarInfo(f"package/{name}"))
    return path


def test_another_package_is_rejected_and_the_pinned_one_is_fetched_once(package: Path, monkeypatch) -> None:
    with pytest.raises(InstallationFailed, match=r"its checksum is not that of .* install --file"):
        maplibre.install_maplibre()
    assert maplibre.find_maplibre() is None

    digest = base64.b64encode(hashlib.sha512(package.read_bytes()).digest()).decode()
    monkeypatch.setattr(maplibre, "INTEGRITY", f"sha512-{digest}")
    folder = maplibre.install_maplibre()
    package.unlink()
    assert maplibre.install_maplibre() == folder
    assert {path.name for path in folder.iterdir()} == {*maplibre.FILES, "LICENSE.txt"}


@pytest.mark.usefixtures("package")
def test_credentials_in_the_registry_url_are_sent_to_it_and_never_shown(monkeypatch) -> None:
    received = []

    class Registry(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            received.append(self.headers["Authorization"])
            self.send_error(404)

    with HTTPServer(("127.0.0.1", 0), Registry) as server:
        Thread(target=server.handle_request, daemon=True).start()
        monkeypatch.setenv("npm_config_registry", f"http://me:p%40ss@127.0.0.1:{server.server_port}")
        with pytest.raises(InstallationFailed, match=r"from http://127\.0\.0\.1:.*404"):
            maplibre.install_maplibre()
    assert received == [f"Basic {base64.b64encode(b'me:p@ss').decode()}"]
