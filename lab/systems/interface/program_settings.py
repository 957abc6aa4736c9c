"""Finds the settings in a test plan that make a server or a client run a program or load a library from a file."""

import re

from lab.plan.plan import Plan
from lab.systems.interface.changes import changes_of
from lab.systems.interface.plan_settings import setting_tables


def programs_in_settings(plan: Plan, pattern: str) -> list[str]:
    """Return a phrase for `Driver.foreign_programs` for each setting of a plan or of its rolls whose name contains the
    pattern, in any letter case."""
    names = [name for table in setting_tables(plan).values() for name in _names(table)]
    names += [name for _, change in changes_of(plan) for name in change.settings]
    return [
        f"the code that its setting {name} names" for name in dict.fromkeys(names) if re.search(pattern, name, re.I)
    ]


def _names(table: dict[str, object]) -> list[str]:
    """The tables of roles are nested."""
    return [name for key, value in table.items() for name in (_names(value) if isinstance(value, dict) else [key])]
