"""The roles and processes of a cluster of stand-ins."""

import os
from collections.abc import Mapping
from typing import final

from nemesis.world import InjectorError, Role, RoleReport, Roles
from tests.live.conftest import Cluster


@final
class FixedRoles(Roles):
    """Fixed roles of the stand-ins: node-1 is the master of group g, node-2 its slave, node-3 a name server."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster

    async def roles(self) -> Mapping[str, RoleReport]:
        parts = {"node-1": Role.MASTER, "node-2": Role.SLAVE, "node-3": Role.NAME_SERVER, "client-1": Role.CLIENT}
        return {name: RoleReport(name, name, "g" if name < "node-3" else "", part) for name, part in parts.items()}

    async def promote(self, node: str) -> str:
        raise InjectorError(f"{node} is a stand-in")


def in_sessions(sessions: list[int]) -> list[int]:
    """Living processes, zombies left out, of these sessions."""
    pids = []
    for name in os.listdir("/proc"):
        if name.isdigit():
            try:
                with open(f"/proc/{name}/stat") as file:
                    fields = file.read().rpartition(")")[2].split()
            except OSError:
                continue
            if fields[0] not in "ZX" and int(fields[3]) in sessions:
                pids.append(int(name))
    return pids
