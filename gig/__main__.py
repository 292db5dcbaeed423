"""Entry point for the `gig` command, which first checks that none of the project's packages are shadowed."""

import sys

from gig._imports import require_own_packages


def main() -> None:
    """Run the command-line interface and exit with its status code."""
    try:
        require_own_packages()
    except ImportError as error:
        sys.exit(f"gig: {error}")
    from services.__main__ import main as run

    run()


if __name__ == "__main__":
    main()
