"""Exit with code 0 if the process of this container responds: the health check of deploy/Containerfile."""

import os
import ssl
import sys
from urllib.error import URLError
from urllib.request import urlopen

# Seconds.
LIMIT_S = 4.0


def main() -> int:
    """Ask /healthz on this machine. Its certificate names another host, and is not checked."""
    port = os.environ["GIG_HTTP_ADDRESS"].rpartition(":")[2]
    scheme = "https" if os.environ.get("GIG_TLS_CERTIFICATE") else "http"
    unchecked = ssl.create_default_context()
    unchecked.check_hostname = False
    unchecked.verify_mode = ssl.CERT_NONE
    try:
        urlopen(f"{scheme}://127.0.0.1:{port}/healthz", timeout=LIMIT_S, context=unchecked).close()
    except (URLError, OSError) as error:
        print(error, file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
