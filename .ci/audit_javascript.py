"""Look up known vulnerabilities in the third-party JavaScript that the server sends to browsers."""

import json
import sys
from urllib.request import Request, urlopen

from plotly.offline import get_plotlyjs_version

from services.local import maplibre
from services.local.installations import DOWNLOAD_ERRORS, TIMEOUT_S, describe_download_error


def main() -> None:
    """Ask the npm registry, and exit with an error if it knows of any."""
    served = {"maplibre-gl": [maplibre.VERSION], "plotly.js": [get_plotlyjs_version()]}
    url = f"{maplibre.find_registry()}/-/npm/v1/security/advisories/bulk"
    request = Request(url, json.dumps(served).encode(), {"Content-Type": "application/json"})
    try:
        with urlopen(request, timeout=TIMEOUT_S) as response:
            advisories = json.load(response)
    except DOWNLOAD_ERRORS as error:
        sys.exit(f"The JavaScript could not be audited: {describe_download_error(error)}")

    if found := [f"{name}: {one['title']} ({one['url']})" for name, known in advisories.items() for one in known]:
        sys.exit("\n".join(found))
    print(f"No known vulnerabilities in {', '.join(f'{name} {version}' for name, (version,) in served.items())}")


if __name__ == "__main__":
    main()
