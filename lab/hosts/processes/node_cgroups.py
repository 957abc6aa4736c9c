"""The cgroups (version 2) of one lab: one for the lab, and one below it for the processes of each node.

A process is in only one cgroup of version 2. So if this tree also limits CPU time and memory, a node has two cgroups,
one below the other: ``NODE`` has the limits and outlasts restarts, ``NODE/processes`` is frozen and killed.
"""

import contextlib
import os
from pathlib import Path
from typing import Final

from lab.hosts.kernel.cgroups import CONTROLLERS, REMOVE_WAIT_S, Cgroup, find_root, find_tree
from lab.hosts.manifest import Kind, Manifest

PROCESSES: Final = "processes"


class NodeCgroups:
    """Creates and removes the cgroups of a lab, and keeps the manifest up to date.

    With ``with_limits`` they are placed where the controllers cpu and memory are available, if version 2 has such a
    place. Otherwise they are below the cgroup of this process.
    """

    def __init__(self, manifest: Manifest | None, *, with_limits: bool = False) -> None:
        self._manifest = manifest
        tree = find_tree() if with_limits else None
        self.has_limits = tree is not None and tree.version == 2
        parent = tree.cpu if tree is not None and self.has_limits else find_root()
        self.folder = None if parent is None else parent / f"brokerlab-{os.getpid()}-{os.urandom(4).hex()}"
        """The lab's cgroup; None if the machine has no version 2, or does not let this user create one."""
        self._created: dict[Path, None] = {}  # in the order of their creation

    def open(self) -> None:
        """Create the lab's cgroup, or set `folder` to None if that is refused."""
        if self.folder is None:
            return
        try:
            self._create(self.folder)
            if self.has_limits:
                (self.folder / "cgroup.subtree_control").write_text(" ".join(f"+{name}" for name in CONTROLLERS))
        except OSError:  # signals are used instead
            self.close()

    def for_processes(self, node: str) -> Cgroup | None:
        """Create and return the cgroup for the node's next incarnation; None without cgroups. Raises OSError."""
        if self.folder is None:
            return None
        cgroup = self._create(self.folder / node)
        return self._create(cgroup.folder / PROCESSES) if self.has_limits else cgroup

    def remove(self, cgroup: Cgroup, wait_s: float = REMOVE_WAIT_S) -> None:
        """Remove one cgroup, unless it is still in use after ``wait_s``. Blocking."""
        if not cgroup.folder.exists() or cgroup.remove(wait_s):
            self._created.pop(cgroup.folder, None)
            if self._manifest is not None:
                with contextlib.suppress(OSError):  # the disk is full; an entry for a removed cgroup does no harm
                    self._manifest.removed(Kind.CGROUP, cgroup.folder)

    def close(self) -> None:
        """Remove all cgroups, after their processes have ended. May be called twice."""
        for folder in reversed(list(self._created)):
            self.remove(Cgroup(folder))
        self.folder = None
        self.has_limits = False

    def _create(self, folder: Path) -> Cgroup:
        if self._manifest is not None:
            self._manifest.will_create(Kind.CGROUP, folder)
        self._created[folder] = None
        cgroup = Cgroup(folder)
        cgroup.create()
        return cgroup
