"""Imports the modules of the hot path as compiled by mypyc, if `bin/compile.py` has compiled them, and otherwise their
sources.

The event loops, TCP, disks and invariants of the lab's simulation are compiled into the same library, where they
call the nodes directly. No node imports them.

The compiled modules lie in a folder of their own, together with a digest of all sources of this package and of the
simulation. They are used only while the digest matches, so that every change of the sources takes effect. With
`BROKERLAB_NODES=sources` they are never used.

A module that defines a msgspec struct cannot be among them: mypyc drops the options of the class. Nor can one whose
class gives a method a second name by assignment: mypyc only warns, and the constructor fails in some processes.
"""

import functools
import hashlib
import os
import sys
from collections.abc import Sequence
from importlib.machinery import EXTENSION_SUFFIXES, ModuleSpec
from importlib.util import spec_from_file_location
from pathlib import Path
from types import ModuleType
from typing import Final

__all__ = [
    "FOLDER",
    "MODULES",
    "ON_REQUEST",
    "SETTING",
    "SOURCES",
    "STAMP",
    "activate",
    "are_in_use",
    "describe_modules",
    "digest",
]

MODULES: Final = (
    "lab.simulation.clocks",
    "lab.simulation.disk",
    "lab.simulation.invariants.broker_watch",
    "lab.simulation.invariants.disk_log",
    "lab.simulation.invariants.indexes",
    "lab.simulation.invariants.raft_group",
    "lab.simulation.invariants.raft_member",
    "lab.simulation.invariants.trial_crashes",
    "lab.simulation.scheduler",
    "lab.simulation.tcp",
    "nodes.broker.runtime.acknowledgement",
    "nodes.broker.runtime.pipeline",
    "nodes.broker.requests.send",
    "nodes.client.timer_wheel",
    "nodes.client.exchange",
    "nodes.client.messages",
    "nodes.client.outcomes",
    "nodes.client.producer",
    "nodes.client.queues",
    "nodes.client.results",
    "nodes.client.queue_selection",
    "nodes.remoting.client",
    "nodes.remoting.connection",
    "nodes.remoting.fastjson",
    "nodes.remoting.frame",
    "nodes.remoting.header",
    "nodes.remoting.message",
    "nodes.remoting.record_check",
    "nodes.remoting.server",
    "nodes.replication.dledger.entries",
    "nodes.replication.dledger.links",
    "nodes.replication.dledger.node",
    "nodes.replication.dledger.waiting",
    "nodes.replication.dledger.wire",
    "nodes.replication.master_slave.frames",
    "nodes.replication.master_slave.primary",
    "nodes.replication.master_slave.primary_server",
    "nodes.replication.master_slave.replica",
    "nodes.replication.master_slave.replica_client",
    "nodes.replication.master_slave.replica_executor",
    "nodes.replication.master_slave.sent_table",
    "nodes.replication.raft.base",
    "nodes.replication.raft.core",
    "nodes.replication.raft.elections",
    "nodes.replication.raft.following",
    "nodes.replication.raft.leading",
    "nodes.replication.raft.log",
    "nodes.replication.raft.progress",
    "nodes.replication.raft.quorum",
    "nodes.store.flush_mark",
    "nodes.store.commit_log",
    "nodes.store.consume_queue",
    "nodes.store.durable",
    "nodes.store.flawed",
    "nodes.store.key_index",
    "nodes.store.log_sync",
    "nodes.store.message_reader",
    "nodes.store.opening",
    "nodes.store.queue_set",
    "nodes.store.recovery",
    "nodes.store.results",
    "nodes.store.store",
)
SETTING: Final = "BROKERLAB_NODES"
SOURCES: Final = "sources"
ON_REQUEST: Final = "compiled"
"""The value of the setting with which an installer compiles the nodes. Without it an installation takes seconds."""
_HOW_TO_COMPILE: Final = f"an installation with {SETTING}={ON_REQUEST} in its environment compiles them"
_PACKAGE: Final = Path(__file__).parent
_SIMULATION: Final = "lab/simulation"
FOLDER: Final = _PACKAGE / "_compiled"
STAMP: Final = FOLDER / "digest"
_SUFFIX: Final = EXTENSION_SUFFIXES[0]  # names the interpreter's version and the machine

COMPILED: Final = "compiled modules"


class _Compiled:
    """Import hook that finds the compiled modules and the library that they share.

    The digest is compared at the first import of such a module, so that a program without them does not wait for it.
    """

    def __init__(self) -> None:
        self._files: dict[str, str] | None = None

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Where to load a module from if it is compiled, None otherwise."""
        if self._files is None:
            if fullname not in MODULES:
                return None
            self._files = _matching_modules()[1]
        file = self._files.get(fullname)
        if file is None:
            return None
        return spec_from_file_location(fullname, file)


def digest() -> str:
    """Digest of the sources of nodes and simulation, and of Python's version, which compiled modules must match."""
    sources_hash = hashlib.blake2b(_SUFFIX.encode(), digest_size=16)
    folders = [*os.walk(_PACKAGE), *os.walk(_PACKAGE.parent / _SIMULATION)]
    paths = [f"{folder}/{name}" for folder, _, names in folders for name in names if name.endswith(".py")]
    for path in sorted(paths):
        with open(path, "rb") as file:
            sources_hash.update(f"\n{path.removeprefix(str(_PACKAGE.parent))}\n".encode())
            sources_hash.update(file.read())
    return sources_hash.hexdigest()


def describe_modules() -> str:
    """Text that says whether a process that starts now uses the compiled modules or the sources, and why."""
    if os.environ.get(SETTING) == SOURCES:
        return f"the sources: {SETTING}={SOURCES}"
    return _matching_modules()[0]


@functools.cache
def are_in_use() -> bool:
    """Whether this process uses the compiled modules. Simulated runs ask, whose nodes are in this process."""
    return describe_modules() == COMPILED


def activate() -> None:
    """From now on import the compiled modules instead of their sources, if there are any that match."""
    if os.environ.get(SETTING) != SOURCES:
        sys.meta_path.insert(0, _Compiled())


def _matching_modules() -> tuple[str, dict[str, str]]:
    """Return what `describe_modules` says, and the files of the compiled modules if they match the sources."""
    try:
        stamp = STAMP.read_text()
    except OSError:
        return f"the sources: nothing is compiled; {_HOW_TO_COMPILE}", {}
    if stamp != digest():
        return "the sources: they have changed since they were compiled (bin/setup compiles them again)", {}
    files = {path.name.removesuffix(_SUFFIX): str(path) for path in FOLDER.iterdir() if path.name.endswith(_SUFFIX)}
    return COMPILED, files
