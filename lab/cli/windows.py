"""On Windows, where most modules cannot even be imported, makes every command say where brokerlab runs, and exit."""

import sys

SETUP_FAILED = 4


def exit_on_windows() -> None:
    """On Windows, say where brokerlab runs, and exit."""
    if sys.platform == "win32":
        sys.stderr.write(
            "lab: brokerlab does not run on Windows itself; install it in WSL 2 (`wsl --install`), "
            "or use its Docker image (docs/machines.md)\n"
        )
        sys.exit(SETUP_FAILED)
