"""Verifies that a broker really keeps the run's messages in its data folder, the only one that disk faults reach.

The proof of such a fault shows only that the lab's own files there were hit. So the lab looks for the run's messages in
each store. If they are in none, as when a system compresses them, it looks for them in the other files of the brokers.
Then it empties all stores and starts the nodes again: a message that can still be read lies elsewhere.

A container can write only to its store and to memory. So its messages are in the store if they outlast a restart.
"""

import asyncio
import base64
import contextlib
import errno
import os
import shutil
import stat
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple

import psutil

from lab.container_spec import Container, MountKind
from lab.load.workloads.api import Operation
from lab.load.workloads.recorded_calls import final_results, key_suffix
from lab.plan.plan import Plan
from lab.plan.topology import has_effect
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.systems.interface.contract import Calls, StoredMessage, TopicIncompleteError, TopicUnreadError, Views
from nemesis.effects import Effect
from nemesis.injectors.disk_injectors import LOOK, SYNCED, UNSYNCED
from nemesis.world import InjectorError, NodeState
lazy from lab.hosts.containers.layers import resolved

PIECE: Final = 4 << 20
SET_ASIDE_FOLDER: Final = ".brokerlab-set-aside"
LAB_FILE_PREFIXES: Final = (SYNCED, UNSYNCED, LOOK, SET_ASIDE_FOLDER)
STORE_EFFECTS: Final = (
    Effect.LOSES_UNSYNCED,
    Effect.LOSES_STORE,
    Effect.CORRUPTS_STORE,
    Effect.FAILS_DISK,
    Effect.SLOWS_DISK,
)
KILL_CAUSE: Final = "store-evidence"
SHORTEST_TEXT: Final = 8
"""Fewer bytes may be in a file by chance."""


def hits_stores(plan: Plan) -> bool:
    """Return whether a fault of the plan can damage, slow down or delete a node's store. A restart does so if the
    stores are ephemeral."""
    is_emptied = plan.cluster.has_ephemeral_stores and has_effect(plan, Effect.RESTARTS_PROCESS)
    # Faults that are chosen during the run (adaptive) destroy the leader's store to make a promotion necessary.
    tests_promotion = plan.nemesis.adaptive and has_effect(plan, Effect.PROMOTES)
    return is_emptied or tests_promotion or has_effect(plan, *STORE_EFFECTS)


async def store_evidence(cluster: TestCluster, run: str, *, stays_down: bool = False) -> dict[str, Any]:
    """Return an event that says which nodes keep the run's data in their store folder, where disk faults reach it.

    Files are searched for the id ``run``, which is in each message body or key. If none has it, the nodes may be
    restarted to test whether the data survives; they are left dead then. Containers are not restarted if the cluster
    ``stays_down``: such a restart has just been in vain.
    """
    key_value_workload = cluster.system.abilities.calls
    if key_value_workload is None:  # the run sent messages, whose bodies begin with "RUN/"
        beginnings = [f"{run}/".encode()]
        if stays_down and any(cluster.supervisor.spec(node).container for node in cluster.running_nodes()):
            return await _search_stores(cluster, texts=beginnings, probe=None, noun="messages")
        return await evidence_of_bodies(cluster, beginnings)
    read_keys_back = _results_probe(cluster, key_value_workload)
    return await _search_stores(cluster, texts=[key_suffix(run).encode()], probe=read_keys_back, noun="keys")


async def evidence_of_bodies(cluster: TestCluster, beginnings: Sequence[bytes]) -> dict[str, Any]:
    """Return an event that says which nodes' stores hold messages whose bodies have one of these beginnings.

    They are searched for in the files, and failing that, read through a client after a restart.
    """
    can_read_message = partial(has_message, cluster, tuple(beginnings))
    return await _search_stores(cluster, texts=beginnings, probe=can_read_message, noun="messages")


async def _search_stores(
    cluster: TestCluster, texts: Sequence[bytes], probe: Probe | None, noun: str
) -> dict[str, Any]:
    """Return an event that lists the nodes with a non-empty store (`with_data`), those that store the run's messages
    (`with_messages`), the running nodes (`asked`), and the method (`how`).

    Files are searched for the ``texts``. ``probe`` reads them through a client. ``noun`` is "messages" or "keys".
    """
    search = _MessageSearch(cluster, texts)
    dead_with_data, dead_with_messages = await search.in_dead_nodes()
    running_with_data = await search.nodes_with_data(search.running)
    running_with_messages, how = await search.in_running_brokers(running_with_data, probe, noun)
    return {
        "with_messages": [*running_with_messages, *dead_with_messages],
        "with_data": [*running_with_data, *dead_with_data],
        "asked": search.running,
        "how": how,
    }


class _MessageLocation(NamedTuple):
    """Where messages are that no store has in a readable form, and the evidence for it."""

    how: str
    is_in_stores: bool = False


class _MessageSearch:
    """Looks for the messages that contain one of some texts, in the files of a cluster's nodes."""

    def __init__(self, cluster: TestCluster, texts: Sequence[bytes]) -> None:
        """Prepare to search the nodes' files for the ``texts`` that identify the run's messages."""
        self._cluster = cluster
        self._pids = cluster.running_nodes()
        self.running = list(self._pids)
        self.brokers = self._brokers_among(self.running)
        long_texts = [text for text in texts if len(text) >= SHORTEST_TEXT]  # shorter ones may match by chance
        self._needles = [needle for text in long_texts for needle in spellings(text)]  # plain, hex and Base64

    async def nodes_with_data(self, nodes: Sequence[str]) -> list[str]:
        """Return those of the nodes whose store has data of any kind."""
        return await asyncio.to_thread(_nodes_holding, self._stores(nodes), ())  # (): no particular text is required

    async def brokers_with_messages(self, nodes: Sequence[str]) -> list[str]:
        """Return the brokers among the nodes whose store has one of the messages."""
        return await self._nodes_with_messages(self._stores(self._brokers_among(nodes)))

    async def in_dead_nodes(self) -> tuple[list[str], list[str]]:
        """Search the dead nodes' stores. Return the nodes with any data, and the brokers with the run's messages."""
        state = self._cluster.supervisor.state
        dead = [node for node in self._cluster.topology.nodes if state(node) is NodeState.DEAD]
        with_data: list[str] = []
        with_messages: list[str] = []
        with contextlib.suppress(OSError):  # the disk of a dead node may still fail
            with_data = await self.nodes_with_data(dead)
            with_messages = await self.brokers_with_messages(dead)
        return with_data, with_messages

    async def in_running_brokers(
        self, nodes_with_data: Sequence[str], probe: Probe | None, noun: str
    ) -> tuple[list[str], str]:
        """Return the running brokers that keep the messages in their store, and a sentence on how that was found.

        The stores' files are searched first. That misses compressed messages, so `locate` may then restart the nodes
        and read through a client (``probe``). Its answer applies to all brokers with a non-empty store alike.
        """
        found_in = await self.brokers_with_messages(self.running)
        if probe is not None and not found_in:
            brokers_with_data = [node for node in self.brokers if node in nodes_with_data]
            location = await self.locate(probe, brokers_with_data)
            if location is not None:  # None: there was no store to test
                return (brokers_with_data if location.is_in_stores else []), location.how
        return found_in, f"the {noun} were looked for in the files of each store"  # "messages" or "keys"

    async def locate(self, probe: Probe, brokers_with_data: Sequence[str]) -> _MessageLocation | None:
        """Find out whether the stores hold the messages in a form that a text search misses, such as compressed.

        The test may restart the nodes, read through a client (``probe``), and leave the nodes dead. Return None if no
        broker has a container or a non-empty store (``brokers_with_data``).
        """
        containers = {}
        for node in self.brokers:
            if (container := self._cluster.supervisor.spec(node).container) is not None:
                containers[node] = container
        if containers:
            return await self._locate_by_restarting_containers(containers, probe)
        if brokers_with_data:
            return await self._locate_by_emptying_stores(probe)
        return None

    async def _locate_by_restarting_containers(
        self, containers: Mapping[str, Container], probe: Probe
    ) -> _MessageLocation:
        """Return whether containers keep the messages in memory or in their stores, with the reason.

        They can write nowhere else. So messages that a client (``probe``) can read after a restart are in the stores.
        """
        if mounts := await asyncio.to_thread(_tmpfs_mounts_containing, containers, self._pids, self._needles):
            return _MessageLocation(f"they are in the tmpfs mount {mounts[0]}, which is memory")
        if await _is_readable_after_restart(self._cluster, self.running, probe):
            return _MessageLocation("they could still be read after all containers were restarted", is_in_stores=True)
        return _MessageLocation("they could not be read after all containers were restarted, so they were in memory")

    async def _locate_by_emptying_stores(self, probe: Probe) -> _MessageLocation:
        """Return whether the stores hold messages that a text search has missed, as with compression, and the reason.

        They do if no other file may have the messages, and a client (``probe``) cannot read them after a restart with
        empty stores.
        """
        binary_files = await self._binary_files_in_use()  # now, since the restart below closes them
        other_place = await self._search_outside_stores()
        if other_place is not None:
            return other_place
        if await _survives_restart_with_empty_stores(self._cluster, self.running, probe):
            return _MessageLocation("they could still be read after all stores were emptied")
        if binary_files:  # the store may hold only their index
            return _MessageLocation(f"they may be compressed in {binary_files[0]}")
        return _MessageLocation("they could not be read after all stores were emptied", is_in_stores=True)

    async def _binary_files_in_use(self) -> list[str]:
        """Return the binary files outside their stores that the brokers have open for writing."""
        pids = [self._pids[node] for node in self.brokers]
        folders = [self._cluster.folder.node(node) for node in self.brokers]
        return await asyncio.to_thread(_binary_files_outside_stores, pids, folders)

    async def _search_outside_stores(self) -> _MessageLocation | None:
        """Look for the messages in the brokers' other files, in their open files, and behind links; None if in vain."""
        folders = {node: self._cluster.folder.node(node) for node in self.brokers}
        if nodes := await self._nodes_with_messages(folders, without=("store", "stderr")):
            return _MessageLocation(f"they are in node.folder of {', '.join(nodes)}")
        pids = [self._pids[node] for node in self.brokers]
        if paths := await asyncio.to_thread(_open_files_with, pids, self._needles):
            return _MessageLocation(f"they are in {paths[0]}")
        stores = list(self._stores(self.brokers).values())
        if links := await asyncio.to_thread(_links_to_data, stores):
            return _MessageLocation(f"they may be behind the link {links[0]}, which leads out of the store")
        return None

    async def _nodes_with_messages(self, folders: Mapping[str, Path], without: Sequence[str] = ()) -> list[str]:
        """Return the nodes whose folder has a file with one of the byte strings (`_needles`) that identify messages.

        ``folders`` is by node. ``without`` names top-level files and folders to skip.
        """
        if not self._needles:  # a search for nothing would match every non-empty file
            return []
        return await asyncio.to_thread(_nodes_holding, folders, self._needles, without)

    def _brokers_among(self, nodes: Sequence[str]) -> list[str]:
        """Return those of the nodes that are brokers, which means that they belong to a replica group."""
        return [node for node in nodes if self._cluster.topology.group_of(node) is not None]

    def _stores(self, nodes: Sequence[str]) -> dict[str, Path]:
        return {node: self._cluster.system.store_of(node) for node in nodes}


def _nodes_holding(folders: Mapping[str, Path], needles: Sequence[bytes], without: Sequence[str] = ()) -> list[str]:
    """Return the nodes whose folder has a file with one of the needles, or with any data if there are no needles.

    ``without`` names top-level files and folders that are skipped.
    """
    return [node for node, folder in folders.items() if holds(folder, needles, without)]


def _binary_files_outside_stores(pids: Sequence[int], node_folders: Iterable[Path]) -> list[str]:
    """Return the files with a zero byte that these processes have open for writing, except those in a node's store."""
    stores = [(folder / "store").resolve() for folder in node_folders]

    def is_in_store(path: str) -> bool:
        return any(Path(path).is_relative_to(store) for store in stores)

    return [path for path in _open_files_with(pids, [b"\0"]) if not is_in_store(path)]


def spellings(text: bytes) -> list[bytes]:
    """Return the bytes by which a text may be stored: as it is, in hexadecimal digits, and in Base64 at each of the
    three alignments."""
    encoded = []
    for skipped in range(3):  # Base64 encodes blocks of three bytes, and the text may begin anywhere in a block
        whole_blocks = (len(text) - skipped) // 3
        encoded.append(base64.b64encode(text[skipped : skipped + 3 * whole_blocks]))
    return [text, text.hex().encode(), text.hex().upper().encode(), *encoded]


def holds(folder: Path, needles: Sequence[bytes], without: Sequence[str] = ()) -> bool:
    """Return whether a file below a folder contains one of the ``needles``; without needles, whether any is non-empty.

    It skips the lab's own files, the top-level names in ``without``, and symbolic links, which may lead to another
    disk.
    """
    for path in _files_below(folder, without):
        with contextlib.suppress(FileNotFoundError):  # the node has just deleted it
            if not path.is_symlink() and _file_contains(path, needles):
                return True
    return False


def _files_below(folder: Path, without: Sequence[str]) -> Iterator[Path]:
    """Yield the files below a folder, except the lab's own ones and the top-level names in ``without``."""
    for parent, folders, names in os.walk(folder):
        skipped = without if Path(parent) == folder else ()
        folders[:] = [name for name in folders if name not in skipped]
        for name in names:
            if not name.startswith(LAB_FILE_PREFIXES) and name not in skipped:
                yield Path(parent, name)


def _file_contains(path: Path, needles: Sequence[bytes]) -> bool:
    """Return whether a path is a regular file with one of the needles, or with any content if there are none."""
    status = path.stat()
    if not stat.S_ISREG(status.st_mode) or status.st_size == 0:
        return False
    if not needles:
        return True
    return any(needle in piece for piece in _pieces(path) for needle in needles)


def _open_files_with(pids: Sequence[int], needles: Sequence[bytes]) -> list[str]:
    """Return the files with one of the needles that these processes or their children have open for writing, apart from
    their standard output and error."""
    if not needles:
        return []
    paths: list[str] = []
    for pid in pids:
        with contextlib.suppress(psutil.Error):  # it has just ended
            parent = psutil.Process(pid)
            for process in (parent, *parent.children(recursive=True)):
                paths += _written_files_with(process, needles)
    return paths


def _written_files_with(process: psutil.Process, needles: Sequence[bytes]) -> list[str]:
    """Return the files with one of the needles that a process has open for writing, apart from its standard streams."""
    paths = []
    written_files = [file for file in process.open_files() if file.fd > 2 and file.mode != "r"]
    for file in written_files:
        with contextlib.suppress(OSError):  # it was just closed
            if _file_contains(Path(f"/proc/{process.pid}/fd/{file.fd}"), needles):
                paths.append(file.path)
    return paths


def _tmpfs_mounts_containing(
    containers: Mapping[str, Container], pids: Mapping[str, int], needles: Sequence[bytes]
) -> list[str]:
    """Return the tmpfs mounts of these running containers that have one of the needles, each with its node."""
    if not needles:
        return []
    places = []
    for node, container in containers.items():
        mounts = [mount.target for mount in container.all_mounts if mount.kind is MountKind.TMPFS]
        for target in (*mounts, "/dev/shm"):
            with contextlib.suppress(OSError):  # it has just ended
                if holds(resolved(Path(f"/proc/{pids[node]}/root"), target), needles):
                    places.append(f"{target} of {node}")
    return places


def _links_to_data(stores: Sequence[Path]) -> list[str]:
    """Return the names of the links in these stores that lead to data outside of their store."""
    links = []
    for store in stores:
        for parent, folders, files in os.walk(store):
            paths = [Path(parent, name) for name in folders + files]
            links += [str(path.relative_to(store)) for path in paths if _is_link_to_data(path, store)]
    return links


def _is_link_to_data(path: Path, store: Path) -> bool:
    """Return whether a path is a symbolic link out of the store, to a non-empty file or to a folder with one."""
    try:
        if not path.is_symlink() or path.resolve().is_relative_to(store.resolve()):
            return False
        # (): no text to search for, any content counts.
        return holds(path, ()) if path.is_dir() else _file_contains(path, ())
    except OSError, RuntimeError:  # the link leads nowhere, or in a circle
        return False


def _pieces(path: Path, overlap: int = 64) -> Iterator[bytes]:
    """Yield a sparse file's content in pieces, skipping its holes.

    The pieces overlap, so that a searched text of up to ``overlap`` bytes is always whole in one of them.
    """
    with path.open("rb", buffering=0) as file:
        position = 0
        while True:
            try:
                position = os.lseek(file.fileno(), position, os.SEEK_DATA)
            except OSError as error:  # if holes cannot be skipped, read on from the same position
                if error.errno == errno.ENXIO:  # no data follows
                    return
            if not (piece := os.pread(file.fileno(), PIECE + overlap, position)):
                return
            yield piece
            position += PIECE


async def _survives_restart_with_empty_stores(cluster: TestCluster, nodes: Sequence[str], probe: Probe) -> bool:
    """Start the nodes with empty stores, and return whether a message of the run can be read. Afterwards the nodes are
    dead, and their stores are as they were."""
    stores = [cluster.system.store_of(node) for node in nodes]
    await _kill(cluster, nodes)
    for store in stores:
        _set_aside(store)
    try:
        return await _is_readable_after_restart(cluster, nodes, probe)
    finally:
        for store in stores:
            _put_back(store)


async def _is_readable_after_restart(cluster: TestCluster, nodes: Sequence[str], probe: Probe) -> bool:
    """Kill and start the nodes, and return whether a message of the run can be read. Afterwards the nodes are dead."""
    await _kill(cluster, nodes)
    try:
        for node in nodes:
            with contextlib.suppress(InjectorError):  # it may need its store to start
                await cluster.supervisor.start(node)
        return await _is_readable(cluster, probe)
    finally:
        await _kill(cluster, nodes)


async def _is_readable(cluster: TestCluster, probe: Probe) -> bool:
    """Return whether a client can still read the run's data (``probe``) from a cluster that was just restarted.

    It retries while the cluster starts. A missing topic, or a ready cluster without the data, is a definite no.
    """
    system = cluster.system
    deadline = cluster.clock.monotonic() + system.declaration.start_s
    while cluster.supervisor.running_pids() and cluster.clock.monotonic() < deadline:
        statuses_by_group = await cluster.roles.ask_all()
        if _do_all_lack_topic(cluster, statuses_by_group):
            return False
        with contextlib.suppress(TopicUnreadError):  # a failed probe proves nothing, even in a ready cluster
            if await probe():
                return True
            if _are_all_groups_ready(cluster, statuses_by_group):
                return False
        await asyncio.sleep(system.declaration.poll_s)
    return False


def _do_all_lack_topic(cluster: TestCluster, statuses_by_group: Mapping[str, Views]) -> bool:
    """Return whether every member of every group has answered that it lacks the topic."""
    statuses = [
        statuses_by_group[group.name].get(node) for group in cluster.topology.groups for node in cluster.members(group)
    ]
    return all(status is not None and status.lacks_topic for status in statuses)


def _are_all_groups_ready(cluster: TestCluster, statuses_by_group: Mapping[str, Views]) -> bool:
    """Return whether each group has one leader and equal replicas. The name servers' routes are ignored."""
    problems = (
        cluster.roles.reasons_not_ready(group, statuses_by_group[group.name], routed={})
        for group in cluster.topology.groups
    )
    return not any(problems)


async def _kill(cluster: TestCluster, nodes: Sequence[str]) -> None:
    for node in nodes:
        with contextlib.suppress(InjectorError):  # it has ended by itself
            await cluster.supervisor.kill(node, KILL_CAUSE)


def _set_aside(store: Path) -> None:
    """Make a store look empty, by moving its content into a hidden folder inside it."""
    entries = list(store.iterdir())
    (store / SET_ASIDE_FOLDER).mkdir()
    for entry in entries:
        entry.rename(store / SET_ASIDE_FOLDER / entry.name)


def _put_back(store: Path) -> None:
    """Undo `_set_aside`: delete what a node has written since, and move its earlier files back into the store."""
    for entry in store.iterdir():
        if entry.is_dir() and not entry.is_symlink():
            if entry.name != SET_ASIDE_FOLDER:
                shutil.rmtree(entry)
        else:
            entry.unlink()
    for entry in (store / SET_ASIDE_FOLDER).iterdir():
        entry.rename(store / entry.name)
    (store / SET_ASIDE_FOLDER).rmdir()


# --- Tells whether a restarted cluster still returns data of the run, for `lab.stages.draining.store_evidence`.

Probe = Callable[[], Awaitable[bool]]
"""Returns whether the cluster has data of the run. Raises TopicUnreadError if it does not tell."""
MAX_REPEATED_READS: Final = 3


async def has_message(cluster: TestCluster, beginnings: tuple[bytes, ...]) -> bool:
    """Return whether the topic has a message whose body has one of these beginnings. If only a part of the topic can be
    read, that part is searched."""
    read_topic = cluster.system.abilities.read_topic
    assert read_topic is not None
    messages: Sequence[StoredMessage]
    try:
        messages = await read_topic(cluster.roles.topic, ())
    except TopicIncompleteError as failure:
        if not failure.found:
            raise
        messages = failure.found
    return any(message.body.startswith(beginnings) for message in messages)


def _results_probe(cluster: TestCluster, calls: Calls) -> Probe | None:
    """Return a function that tells whether a restarted key-value store still has any data of the run.

    It repeats a few final reads of the workload (``calls``) that returned data. Return None if there were none.
    """
    journals = [cluster.folder.journal(host) for host in cluster.topology.clients]
    reads = [read for read, result in final_results(journals) if result and read.name in calls.traits.reads]
    return partial(_has_result, cluster, calls, reads[:MAX_REPEATED_READS]) if reads else None


async def _has_result(cluster: TestCluster, calls: Calls, reads: Sequence[Operation]) -> bool:
    """Return whether some node answers one of the ``reads`` with data. Raises TopicUnreadError if none answers."""
    is_answered = False
    for node in cluster.members(cluster.topology.groups[0]):
        for read in reads:
            outcome = await calls.call(node, read)
            # For a missing key, the model kv answers with the request's own value, [key, None].
            if outcome.ok and outcome.value and outcome.value != read.value:
                return True
            is_answered |= outcome.ok
    if not is_answered:
        raise TopicUnreadError("no node answers a read")
    return False
