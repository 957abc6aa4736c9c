"""Tells new clients which brokers belong to the cluster now, as an operator would after replacing one.

Clients run in other processes, so each change is noted as a file in the node's folder.
"""

from collections.abc import Sequence
from typing import Final

from lab.systems.system_files.api import Node

CHANGE_MARKER_FILE: Final = "membership-changed"
"""This file marks a spare that was added, or one of the first brokers that was removed."""


def note_membership(node: Node, *, is_member: bool) -> None:
    """Record that a broker was added or removed. A marker file exists while its membership differs from the start."""
    was_member_at_start = node.name not in node.spares
    if is_member != was_member_at_start:
        (node.folder / CHANGE_MARKER_FILE).touch()
    else:
        (node.folder / CHANGE_MARKER_FILE).unlink(missing_ok=True)


def present_brokers(nodes: Sequence[Node], first: int = 0) -> tuple[Node, ...]:
    """Return the ``nodes`` that are cluster members now, rotated to begin at the index ``first``.

    If no node is a member, all are returned.
    """
    members = [node for node in nodes if _is_member(node)] or nodes
    first %= len(members)
    return (*members[first:], *members[:first])


def _is_member(node: Node) -> bool:
    """Return whether a broker is in the cluster now: a spare that was added, or an initial one that was not removed."""
    was_added_or_removed = (node.folder / CHANGE_MARKER_FILE).exists()  # a marker file
    return was_added_or_removed if node.name in node.spares else not was_added_or_removed
