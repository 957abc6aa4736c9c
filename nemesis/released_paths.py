"""Keeps the module paths of earlier releases working. An import by an old path gives the module at the new one.

The nemesis imports no other package, so it cannot use `checkers.module_aliases`.
"""

import importlib
import importlib.abc
import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Final

_MOVED_INTO: Final = {
    "clients": "deploy idle",
    "custom": "command user_fault",
    "levers": (
        "command_lever consumer_lever disk_levers impairment network_levers restarting "
        "topic_lever user_fault_lever watching"
    ),
    "network": "block degraded_link grudge hold partition unplug",
    "parsing": "option_values request shape_parsing shapes suggest",
    "processes": "power process process_fault",
    "resources": "clock corrupt disk resource_fault starve",
    "restarts": "finalize full_restart restart roll roll_options",
    "timing": "file_moments log_pattern moments risk_window window_options",
    "topology": "alter broker_groups membership promote",
}

OLD_PATHS: Final = {
    f"nemesis.{module}": f"nemesis.{folder}.{module}"
    for folder, modules in _MOVED_INTO.items()
    for module in modules.split()
} | {"nemesis.ledger": "nemesis.active_faults"}
"""The present path for each old one."""


class OldPathImporter(importlib.abc.MetaPathFinder, importlib.abc.InspectLoader):
    """Finds and loads the modules of `OLD_PATHS`."""

    def find_spec(
        self, fullname: str, path: Sequence[str] | None = None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        return ModuleSpec(fullname, self) if fullname in OLD_PATHS else None

    def exec_module(self, module: ModuleType) -> None:
        sys.modules[module.__name__] = importlib.import_module(OLD_PATHS[module.__name__])

    def get_source(self, fullname: str) -> str:
        """Return the code that ``python -m`` runs. None of these modules does more as a program than when imported."""
        return f"import {OLD_PATHS[fullname]}"
