"""Faults: how to inject them, how to heal them and how to prove both. When they happen is the lab's decision.

Begin to read at `fault` and `kind`. The faults are grouped by what they break: `network`, `processes`, `resources`,
`restarts`, `topology`, `clients` and `custom`. They share `parsing`, `timing` and `levers`.

Each name and each module is imported when it is first used, so that a process loads only the faults that it needs.
"""

import importlib
import importlib.util
import sys
from typing import TYPE_CHECKING, Any, Final

from nemesis.released_paths import OldPathImporter

if TYPE_CHECKING:
    from nemesis.catalogue import CatalogueError, FaultSpec, effects_of, parse
    from nemesis.effects import Effect, Effects, Need
    from nemesis.fault import Action, FaultRun, Incident, Record, Verified
    from nemesis.flaws import LeverFlaw, numb, with_flawed_levers
    from nemesis.world import Configuration, Members, Patience, ProofTimeouts, Role, RoleReport, World

__all__ = [
    "Action",
    "CatalogueError",
    "Configuration",
    "Effect",
    "Effects",
    "FaultRun",
    "FaultSpec",
    "Incident",
    "LeverFlaw",
    "Members",
    "Need",
    "Patience",
    "ProofTimeouts",
    "Record",
    "Role",
    "RoleReport",
    "Verified",
    "World",
    "effects_of",
    "numb",
    "parse",
    "with_flawed_levers",
]

_EXPORTS: Final = {
    "catalogue": ("CatalogueError", "FaultSpec", "effects_of", "parse"),
    "effects": ("Effect", "Effects", "Need"),
    "fault": ("Action", "FaultRun", "Incident", "Record", "Verified"),
    "flaws": ("LeverFlaw", "numb", "with_flawed_levers"),
    "world": ("Configuration", "Members", "Patience", "ProofTimeouts", "Role", "RoleReport", "World"),
}

sys.meta_path.insert(0, OldPathImporter())

if not TYPE_CHECKING:

    def __getattr__(name: str) -> Any:
        """Import an exported name or a submodule on first use."""
        for module, names in _EXPORTS.items():
            if name in names:
                return getattr(importlib.import_module(f"nemesis.{module}"), name)
        if name.isidentifier() and not name.startswith("_") and importlib.util.find_spec(f"nemesis.{name}"):
            return importlib.import_module(f"nemesis.{name}")
        raise AttributeError(f"module 'nemesis' has no attribute {name!r}")
