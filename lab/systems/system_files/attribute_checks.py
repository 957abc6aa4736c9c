"""Validates the attributes and node roles that the class ``System`` of a broker's Python adapter declares.

Each mistake becomes a phrase for the error message.
"""

import dataclasses
import graphlib
import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from lab.plan.plan import BROKER
from lab.plan.topology import PROXY
from lab.systems.interface.words import Words
from lab.systems.system_files.api import REPLICA, Role
from lab.systems.system_files.failure_texts import number_text, short
from nemesis.targets import WORDS as TARGET_WORDS

Attributes = Callable[[str, Any], Any]
"""Returns the system's attribute of a name, or else the given default."""
START_S: Final = 30.0  # unless the file sets `start_s`
ALL_FILES: Final = "**/*"
SWITCH_DEFAULTS: Final = {
    "positions": True,
    "resends": False,
    "partitioned": False,
    "leaders": True,
    "other_settings": False,
    "consumer_reconnects": False,
}
_OVERRIDABLE_TARGETS: Final = {"producer", "producers", "consumer", "consumers", "cluster"}
"""If a role has one of these names, faults mean that role by it."""
_RESERVED_FAULT_TARGETS: Final = {*TARGET_WORDS, REPLICA, "monitor", "partition", "site"} - _OVERRIDABLE_TARGETS
DURATION_MAX_S: Final = 86_400
NODES_MAX: Final = 64
ROLE_NAME: Final = re.compile(r"(?=.{1,20}$)(?!(?:site|client|monitor|isolate)-)[a-z][a-z0-9]*(?:[-_][a-z][a-z0-9]*)*")


def switch_value(attribute: Attributes, name: str) -> Any:
    """Return a boolean option (switch) of the user's class ``System``, unvalidated, or its default."""
    return attribute(name, SWITCH_DEFAULTS[name])


def attribute_needs(attribute: Attributes) -> list[tuple[str, str]]:
    """Validate the attributes of the user's class ``System``. ``attribute(name, default)`` works like getattr on it.

    Return a pair for each invalid attribute: its name, and a phrase that says what is needed instead.
    """
    errors = [
        (name, f"True or False as {name}")
        for name in SWITCH_DEFAULTS
        if type(switch_value(attribute, name)) is not bool
    ]
    election_s = attribute("election_s", "")  # if it is missing, "" fails the test below; None would pass
    if election_s is not None and not is_duration(election_s):
        errors.append(("election_s", "election_s, the seconds that an election may take, or None without elections"))
    if not is_duration(attribute("start_s", START_S)):
        errors.append(("start_s", "a number of seconds, up to a day, as start_s"))
    settings = attribute("settings", {})
    if not isinstance(settings, Mapping) or not all(isinstance(key, str) for key in settings):
        errors.append(("settings", "a table of names and defaults as settings"))
    pattern = attribute("message_files", ALL_FILES)
    if not isinstance(pattern, str) or not pattern or pattern.startswith("/") or ".." in pattern:
        errors.append(("message_files", "a glob pattern inside the store as message_files"))
    words = attribute("words", Words())
    if not isinstance(words, Words) or not all(isinstance(word, str) for word in dataclasses.astuple(words)):
        errors.append(("words", "a Words with strings as words"))
    workloads = attribute("workloads", {})
    if not isinstance(workloads, Mapping) or not all(map(_is_workload, workloads.values())):
        errors.append(("workloads", "a table of names and classes as workloads"))
    return errors


def _is_workload(definition: object) -> bool:
    return callable(definition) or hasattr(definition, "operations")


def role_needs(roles: list[Role]) -> list[str]:
    """Validate a system's roles. Return for each mistake a phrase that completes "The system needs ...".

    A malformed name or `after` is reported alone, since the other checks rely on these.
    """
    malformed = _first_malformed_field(roles)
    if malformed:
        return [malformed]
    mistakes = [mistake for role in roles for mistake in _name_and_count_mistakes(role, roles)]
    if _has_circular_start_order(roles):
        mistakes.append("roles that do not wait for each other in a circle")
    return mistakes


def _first_malformed_field(roles: list[Role]) -> str:
    """Return what is expected in place of the first malformed `name` or `after` of a role; empty if none is."""
    names = [role.name for role in roles]
    for role in roles:
        has_valid_name = isinstance(role.name, str) and ROLE_NAME.fullmatch(role.name)
        if not has_valid_name:
            return f"up to 20 lower-case letters, digits and hyphens as the name of a role, not {short(role.name)}"
        lists_known_roles = isinstance(role.after, list | tuple | set) and all(name in names for name in role.after)
        if not lists_known_roles:
            return f"a list of its roles as `after` of the role {role.name}"
    return ""


def _name_and_count_mistakes(role: Role, all_roles: list[Role]) -> Iterator[str]:
    """Yield what is expected instead if a role's name is reserved or used twice, or its count of nodes is invalid."""
    is_duplicate = sum(other.name == role.name for other in all_roles) > 1
    if _is_reserved(role.name, is_first_role=role is all_roles[0]) or is_duplicate:
        yield f"another name than {role.name!r} for a role, since that means something else in faults"
    has_valid_count = type(role.count) is int and 0 <= role.count <= NODES_MAX
    if not has_valid_count:
        yield f"a count from 0 to {NODES_MAX} for the role {role.name}, not {number_text(role.count)}"


def _has_circular_start_order(roles: list[Role]) -> bool:
    """Return whether the roles' start dependencies (`after`) form a cycle."""
    try:
        graphlib.TopologicalSorter({role.name: role.after for role in roles}).prepare()
    except graphlib.CycleError:
        return True
    return False


def _is_reserved(name: str, *, is_first_role: bool) -> bool:
    """Return whether a role cannot have this name, because it means something else as the target of a fault."""
    # The first role stores the messages, so "broker" means just that role. Any other one may be the proxy.
    fitting_name = BROKER if is_first_role else PROXY
    return name in _RESERVED_FAULT_TARGETS and name != fitting_name


def is_duration(value: object) -> bool:
    """Return whether a value is a positive number of seconds, up to a day."""
    return isinstance(value, int | float) and not isinstance(value, bool) and 0 < value <= DURATION_MAX_S
