"""Checks the attributes and the roles that the class ``System`` of a system file declares."""

import dataclasses
import graphlib
import re
from collections.abc import Callable, Mapping
from typing import Any, Final

from lab.plans.plan import BROKER
from lab.plans.topology import PROXY
from lab.systems.interface.words import Words
from lab.systems.system_files.api import REPLICA, Role
from lab.systems.system_files.failure_texts import number_text, short
from nemesis.targets import WORDS as TARGET_WORDS

Attributes = Callable[[str, Any], Any]
"""Returns the system's attribute of a name, or else the given default."""
START_S: Final = 30.0  # unless the file sets `start_s`
ALL_FILES: Final = "**/*"
SWITCHES: Final = {"positions": True, "resends": False, "partitioned": False, "leaders": True, "other_settings": False}
LATER_SWITCHES: Final = ("partitioned", "leaders", "other_settings")
"""A file for an earlier release may have a table, a list or a method under these names."""
DURATION_MAX_S: Final = 86_400
NODES_MAX: Final = 64
ROLE_NAME: Final = re.compile(r"(?=.{1,20}$)(?!(?:site|client|monitor|isolate)-)[a-z][a-z0-9]*(?:[-_][a-z][a-z0-9]*)*")


def switch_value(attribute: Attributes, name: str) -> Any:
    """Return a boolean attribute of the user's class ``System``, or its default. The default also applies if an older
    file uses the name of a newer switch for something else, such as a method."""
    value = attribute(name, SWITCHES[name])
    has_other_purpose = name in LATER_SWITCHES and not isinstance(value, str | int)
    return SWITCHES[name] if has_other_purpose else value


def attribute_needs(attribute: Attributes) -> list[tuple[str, str]]:
    """Validate the attributes of the user's class ``System``, which ``attribute(name, default)`` reads. Return a pair
    for each wrong one: its name, and what is expected instead."""
    needs = [(name, f"True or False as {name}") for name in SWITCHES if type(switch_value(attribute, name)) is not bool]
    election_s = attribute("election_s", "")
    if election_s is not None and not is_duration(election_s):
        needs.append(("election_s", "election_s, the seconds that an election may take, or None without elections"))
    if not is_duration(attribute("start_s", START_S)):
        needs.append(("start_s", "a number of seconds, up to a day, as start_s"))
    settings = attribute("settings", {})
    if not isinstance(settings, Mapping) or not all(isinstance(key, str) for key in settings):
        needs.append(("settings", "a table of names and defaults as settings"))
    pattern = attribute("message_files", ALL_FILES)
    if not isinstance(pattern, str) or not pattern or pattern.startswith("/") or ".." in pattern:
        needs.append(("message_files", "a glob pattern inside the store as message_files"))
    words = attribute("words", None)
    if isinstance(words, Words) and not all(isinstance(word, str) for word in dataclasses.astuple(words)):
        needs.append(("words", "strings in its words"))
    return needs


def role_needs(roles: list[Role]) -> list[str]:
    """Check the names, counts and start order of a system's roles. Return for each mistake what is needed instead."""
    names = [role.name for role in roles]
    mistakes = []
    for role in roles:
        if not isinstance(role.name, str) or not ROLE_NAME.fullmatch(role.name):
            return [f"up to 20 lower-case letters, digits and hyphens as the name of a role, not {short(role.name)}"]
        if _is_reserved(role.name, is_first_role=role is roles[0]) or names.count(role.name) > 1:
            mistakes.append(f"another name than {role.name!r} for a role, since that means something else in faults")
        if type(role.count) is not int or not 0 <= role.count <= NODES_MAX:
            mistakes.append(f"a count from 0 to {NODES_MAX} for the role {role.name}, not {number_text(role.count)}")
        if not isinstance(role.after, list | tuple | set) or not all(name in names for name in role.after):
            return [f"a list of its roles as `after` of the role {role.name}"]
    try:
        graphlib.TopologicalSorter({role.name: role.after for role in roles}).prepare()
    except graphlib.CycleError:
        mistakes.append("roles that do not wait for each other in a circle")
    return mistakes


def _is_reserved(name: str, *, is_first_role: bool) -> bool:
    """Return whether a role cannot have this name, because it means something else as the target of a fault."""
    usual_name = BROKER if is_first_role else PROXY
    overridable_names = ("producer", "producers", "consumer", "consumers", "cluster")  # in a fault, the role wins
    if name == usual_name or name in overridable_names:
        return False
    return name in {*TARGET_WORDS, REPLICA, "monitor", "partition", "site"}


def is_duration(value: object) -> bool:
    """Return whether a value is a positive number of seconds, up to a day."""
    return isinstance(value, int | float) and not isinstance(value, bool) and 0 < value <= DURATION_MAX_S
