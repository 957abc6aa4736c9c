"""Runs a node of brokerlab from the folder of any release: ``python release_launcher.py FOLDER FILE ARGUMENTS...``.

Those nodes report only the version of RocketMQ that they imitate. So the process writes into FILE from which folder it
has imported its code. This script imports nothing of the lab, which is of another release.
"""

import runpy
import sys
from pathlib import Path

lazy import nodes


def main() -> None:
    """Run the package ``nodes`` of the folder, with the further arguments as its own."""
    folder, file = sys.argv[1:3]
    del sys.argv[1:3]
    sys.path.insert(0, folder)
    Path(file).write_text(str(Path(nodes.__file__).parents[1]), encoding="utf-8")
    runpy.run_module("nodes", run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    main()
