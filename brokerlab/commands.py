"""The entry points of the installed commands, such as `lab`.

They find brokerlab's own packages even if PYTHONPATH leads to an application that has a ``lab`` or ``nodes`` of its
own, and name the cause if such a package has overwritten them.
"""

import importlib
import sys
from collections.abc import Callable

from brokerlab.neighbours import clashes, prefer_own_packages

SETUP_FAILED = 4


def _entry_point(module: str, name: str) -> Callable[[], object]:
    def main() -> object:
        prefer_own_packages()
        try:
            if sys.platform != "linux":  # the nodes' commands otherwise import nothing of the lab
                importlib.import_module("lab.cli.windows").exit_on_windows()
            command = getattr(importlib.import_module(module), name)
        except ImportError, AttributeError:
            if not (reasons := clashes()):
                raise
            sys.stderr.write("".join(f"{reason}\n" for reason in reasons))
            return SETUP_FAILED
        return command()

    return main


lab = _entry_point("lab.cli.main", "main")
mqnamesrv = _entry_point("nodes.commands.servers", "mqnamesrv")
mqbroker = _entry_point("nodes.commands.servers", "mqbroker")
mqproxy = _entry_point("nodes.commands.servers", "mqproxy")
mqadmin = _entry_point("nodes.commands.admin", "mqadmin")
mqshutdown = _entry_point("nodes.commands.shutdown", "mqshutdown")
