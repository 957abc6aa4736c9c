"""Decides which of the native files of servers are one cluster."""

import posixpath
import re
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from lab.discovery.layout import home_of
from lab.discovery.unread import plain_text
from lab.settings.formats.text_files import TextFile
from lab.settings.grouping import grouped
from lab.systems.config_parsing.detection_patterns import Signs
from lab.systems.config_parsing.mentions import LOOPBACK

SERVERS_OF_A_HOST: Final = 2  # such as a server and its Sentinel; a folder with more is a cluster of its own


@dataclass(slots=True, eq=False)
class _Group:
    files: list[TextFile]
    ties: set[Hashable]  # groups that share one are the same cluster
    members: set[Hashable]  # the names of the servers, where their files tell them

    def belongs_with(self, other: "_Group") -> bool:
        """Return whether two groups are one cluster. Those that have the same server are alternatives."""
        return bool(self.ties & other.ties) and self.members.isdisjoint(other.members)


def server_groups(servers: Sequence[TextFile], signs: Signs, environments: Mapping[str, str]) -> list[list[TextFile]]:
    """Return the files of each cluster. Servers belong together if their folders differ only as those of nodes do, or
    if they name the same peers."""
    homes = grouped(servers, lambda file: (environments[file.name], home_of(file.name, signs.words)))
    candidates = [
        _group_of(files, environment, len(home), signs)
        for (environment, home), of_home in homes.items()
        for files in _alternatives(of_home, signs)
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


def _alternatives(files: list[TextFile], signs: Signs) -> list[list[TextFile]]:
    """Return the files of one home as one list, or folder by folder if each has all the servers of a cluster."""
    folders = grouped(files, lambda file: posixpath.dirname(file.name))
    members = {frozenset(_group_of(of_folder, "", 0, signs).members) for of_folder in folders.values()}
    are_copies = len(members) == 1 and len(members.pop()) > SERVERS_OF_A_HOST
    return [*folders.values()] if are_copies else [files]


def _group_of(files: list[TextFile], environment: str, depth: int, signs: Signs) -> _Group:
    """Return the servers of one folder. Peers alone tie only the folders of hosts that lie side by side."""
    group = _Group(files, set(), set())
    for text in map(plain_text, files):
        if member := signs.member(text):
            group.members.add(member.name)
            group.ties |= {(environment, tie) for tie in member.ties}
        elif len(files) <= SERVERS_OF_A_HOST:
            peers = re.findall(signs.identity, text, re.MULTILINE)
            group.ties |= {(environment, depth, peer) for peer in peers if not re.search(rf"{LOOPBACK}|\$", peer)}
    return group
