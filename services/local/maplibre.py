"""Install MapLibre GL JS, which draws the pages' maps, from its makers' npm package. This needs no Node.js."""

import base64
import hashlib
import os
import re
import sys
import tarfile
from io import BytesIO
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.request import Request, urlopen

from yarl import URL

from dispatcher.core.urls import redact_url
from services.local.installations import (
    DOWNLOAD_ERRORS,
    TIMEOUT_S,
    InstallationFailed,
    describe_download_error,
    get_installation_folder,
    move_into_place,
)

# To upgrade, copy both from `npm view maplibre-gl version dist.integrity`.
VERSION = "6.25.0"
INTEGRITY = "sha512-qIolIuKi2RgAA+bog4XzGxdkt4Gh8qFg/OFY+iKtFG8EiduCs9LC6SsIWjMFGBCJL9r8xEb71g050kLcVwCbLQ=="
PACKAGE = f"maplibre-gl-{VERSION}.tgz"
MAX_PACKAGE_BYTES = 64 << 20
FILES = ("maplibre-gl.mjs", "maplibre-gl-worker.mjs", "maplibre-gl.css")
INSTALLED = get_installation_folder("maplibre")
NPM_REGISTRY = "https://registry.npmjs.org"


def find_registry() -> str:
    """Return the npm registry that the user has configured, in the environment or in ~/.npmrc."""
    npmrc = Path.home() / ".npmrc"
    in_file = re.findall(
        r"^\s*registry\s*=\s*(\S+)", npmrc.read_text("utf-8-sig") if npmrc.is_file() else "", re.MULTILINE
    )
    choices = os.environ.get("npm_config_registry"), os.environ.get("NPM_CONFIG_REGISTRY"), *reversed(in_file)  # noqa: SIM112
    return next(filter(None, choices), NPM_REGISTRY).strip("\"'").rstrip("/")


def find_maplibre() -> Path | None:
    """Return the folder with FILES, if there is one. The container image has it in the Python environment."""
    folders = Path(sys.prefix, "share", INSTALLED.name, VERSION), INSTALLED / VERSION
    return next((folder for folder in folders if folder.is_dir()), None)


def install_maplibre(package: Path | None = None) -> Path:
    """Install MapLibre if necessary, from a file or the registry, and return its folder. Raises InstallationFailed."""
    if folder := find_maplibre():
        return folder

    url = package.absolute().as_uri() if package else f"{find_registry()}/maplibre-gl/-/{PACKAGE}"
    try:
        with urlopen(_build_request(URL(url)), timeout=TIMEOUT_S) as response:
            _unpack(response.read(MAX_PACKAGE_BYTES))
    except DOWNLOAD_ERRORS as error:
        raise InstallationFailed(
            f"cannot install MapLibre from {redact_url(url)}: {describe_download_error(error)}. Download {PACKAGE} "
            "from npm on another machine, and pass it to `gig maplibre install --file`"
        ) from None
    return INSTALLED / VERSION


def _build_request(url: URL) -> Request:
    if url.user is None:
        return Request(str(url))

    request = Request(str(url.with_user(None)))
    credentials = base64.b64encode(f"{url.user}:{url.password or ''}".encode()).decode()
    request.add_unredirected_header("Authorization", f"Basic {credentials}")
    return request


def _unpack(content: bytes) -> None:
    if f"sha512-{base64.b64encode(hashlib.sha512(content).digest()).decode()}" != INTEGRITY:
        raise ValueError(f"its checksum is not that of version {VERSION}")

    INSTALLED.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=INSTALLED) as scratch, tarfile.open(fileobj=BytesIO(content)) as archive:
        archive.extractall(scratch, [archive.getmember(f"package/dist/{name}") for name in FILES], filter="data")
        archive.extract("package/LICENSE.txt", scratch, filter="data")
        Path(scratch, "package/LICENSE.txt").move_into(Path(scratch, "package/dist"))
        move_into_place(Path(scratch, "package/dist"), INSTALLED / VERSION)
