"""Faults: how to inject them, how to heal them and how to prove both. When they happen is the lab's decision."""

import sys

from nemesis import active_faults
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

sys.modules["nemesis.ledger"] = active_faults  # its name in release 0.1.0
