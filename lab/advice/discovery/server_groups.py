"""Decides which of a user's server configuration files belong to the same cluster."""

import posixpath
import re
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from lab.advice.config_parsing.detection_patterns import DetectionPatterns
from lab.advice.config_parsing.mentions import LOOPBACK
from lab.advice.discovery.layout import cluster_folder_key
from lab.advice.discovery.unread import plain_text
from lab.advice.grouping import grouped
from lab.plan.settings.formats.text_files import TextFile

SERVERS_OF_A_HOST: Final = 2  # such as a server and its Sentinel; a folder with more is a cluster of its own


@dataclass(slots=True, eq=False)
class _Group:
    """Files of servers that are known to belong to one cluster."""

    files: list[TextFile]
    ties: set[Hashable]  # groups that share one are the same cluster
    members: set[Hashable]  # the names of the servers, where their files tell them

    def belongs_with(self, other: _Group) -> bool:
        """Return whether two groups are one cluster: they name the same peers, and have no server in common. Groups
        with the same server are alternative setups."""
        return bool(self.ties & other.ties) and self.members.isdisjoint(other.members)


def server_groups(
    servers: Sequence[TextFile], signs: DetectionPatterns, environments: Mapping[str, str]
) -> list[list[TextFile]]:
    """Sort the native files of servers into clusters, and return the files of each. Servers belong together if their
    folders differ only as those of nodes do, or if they name the same peers."""
    by_folder_key = grouped(servers, lambda file: (environments[file.name], cluster_folder_key(file.name, signs.words)))
    candidates = [
        _build_group(files, environment, len(folder_key), signs)
        for (environment, folder_key), key_files in by_folder_key.items()
        for files in _split_alternatives(key_files, signs)
    ]
    groups: list[_Group] = []
    for group in candidates:
        for other in [*groups]:
            if group.belongs_with(other):
                groups.remove(other)
                group.files += other.files
                group.ties |= other.ties
                group.members |= other.members
        groups.append(group)
    return [sorted(group.files, key=lambda file: file.path) for group in groups]


def _split_alternatives(files: list[TextFile], signs: DetectionPatterns) -> list[list[TextFile]]:
    """Return server files from similar folders as one cluster (one list), or as one list for each folder. They are
    split if every folder has the same complete set of servers, since the folders are then alternative setups."""
    folders = grouped(files, lambda file: posixpath.dirname(file.name))
    members = {frozenset(_build_group(folder_files, "", 0, signs).members) for folder_files in folders.values()}
    are_copies = len(members) == 1 and len(members.pop()) > SERVERS_OF_A_HOST
    return [*folders.values()] if are_copies else [files]


def _build_group(files: list[TextFile], environment: str, depth: int, signs: DetectionPatterns) -> _Group:
    """Return a group of server files, with the servers' names and the `ties`: values such as peer addresses, by which
    groups of the same cluster are recognized.

    If a file names only its peers and not its own server, the peers count only for a small group, such as the files of
    one host. They tie it only to groups whose folders have the same ``depth``.
    """
    group = _Group(files, set(), set())
    for text in map(plain_text, files):
        if member := signs.member(text):
            group.members.add(member.name)
            group.ties |= {(environment, tie) for tie in member.ties}
        elif len(files) <= SERVERS_OF_A_HOST:
            peers = re.findall(signs.identity, text, re.MULTILINE)
            group.ties |= {(environment, depth, peer) for peer in peers if not re.search(rf"{LOOPBACK}|\$", peer)}
    return group
