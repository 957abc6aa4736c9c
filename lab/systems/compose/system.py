"""Runs the containers of a Docker Compose file as the cluster of a test, by extending the adapter `SystemOfFile`."""

import asyncio
import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from fnmatch import fnmatch
from itertools import islice
from pathlib import Path
from typing import Any, Final

import msgspec

from checkers.declarations.claims import Claims
from lab.container_spec import MountKind
from lab.errors import SetupError
from lab.hosts.privileges.abilities import missing
from lab.hosts.privileges.remedies import is_root
from lab.infrastructure import HasEndpoints, Hosts, NodeNotReadyError, NodeProcesses, NodeSpec
from lab.plan.plan import Plan
from lab.plan.system_names import untested_text
from lab.plan.topology import Topology, has_effect
from lab.recording.rundir import RunDir
from lab.systems.compose.compose_file import ComposeFile
from lab.systems.compose.drivers.interface import NotReadyError, Survey, UnsupportedError
from lab.systems.compose.findings import forget
from lab.systems.compose.needed_services import is_job, is_of_product
from lab.systems.compose.running_services import RunningServices
from lab.systems.compose.start_order import StartOrder, exit_text
from lab.systems.compose.survey import LIMIT_S, POLL_S
from lab.systems.interface.contract import Startup
from lab.systems.system_files.adapter import STATUS_S, SystemOfFile
from lab.systems.system_files.api import Node
from lab.systems.system_files.attribute_checks import ALL_FILES
from lab.systems.system_files.system_file import system_file_of
from nemesis.effects import Effect
from nemesis.world import PortState

POWER_NEEDS: Final = ("private-mounts", "loop-ext4")
DIFFERING_S: Final = 60.0
"""How long a cluster that differs from its survey may take to become the same, since nodes may still be joining."""
NAMES_MAX: Final = 10_000


def can_cut_power() -> bool:
    """Return whether this user can give nodes disks that lose their power, which needs root."""
    return missing(*POWER_NEEDS) is None


class SystemOfServices(SystemOfFile):
    """Implements `lab.systems.interface.contract.System` for a plan whose system is a compose file."""

    def __init__(self, plan: Plan, topology: Topology, folder: RunDir, hosts: Hosts) -> None:
        file = system_file_of(plan)
        assert isinstance(file, ComposeFile)
        assert isinstance(hosts, HasEndpoints)
        self._compose = file
        self._folder = folder
        hosts.set_endpoints(file.project.endpoints(), folder.path)
        super().__init__(plan, topology, folder, hosts)
        self._version = ""
        ended = {*file.findings.jobs, *file.findings.failures}
        restarted = [name for name, one in file.project.services.items() if one.restart != "no" and name not in ended]
        self.declaration = replace(self.declaration, name=self._title(), restarted=frozenset(restarted))
        # Only a new start restores what jobs and configuration files have created.
        self.abilities = replace(self.abilities, start=self._start, emptying=None)
        self._order: StartOrder | None = None
        self._services: RunningServices | None = None
        self._watches: list[asyncio.Future[None]] = []

    def _brokers_and_spares(self) -> list[Node]:
        """Return the brokers, each with a link as its store. A client may need what a container has written there, such
        as the cookie of RabbitMQ. The clients' processes begin before it is known where the lab sees that disk."""
        return [replace(node, store=self._store_link(node.name)) for node in super()._brokers_and_spares()]

    def prepare(self, node: str) -> NodeSpec:
        """See `System`."""
        if node not in self._topology.helpers:
            return super().prepare(node)
        folder = self._folder.node(node)
        container = self._compose.project.container(node)
        return NodeSpec(node, node, (), 0, folder, store=folder / "store", container=container)

    async def set_up(self, startup: Startup) -> None:
        """See `System`."""
        assert self._order is not None
        for name in self._topology.brokers:
            self._store_link(name).unlink(missing_ok=True)
            self._store_link(name).symlink_to(self.store_of(name).absolute())
        await super().set_up(startup)
        await self._order.close()
        self._note_failures(self._order)
        self._compose.in_memory = await asyncio.to_thread(self._brokers_in_memory)
        self.promise = self.file.promise(self._plan)

    def obstacles(self) -> list[str]:
        """See `System`. Raises SetupError if a node of the cluster has ended for good."""
        self._refuse_failures()
        return super().obstacles()

    def claims(self, replicas: Mapping[str, Sequence[str]]) -> Claims:
        """See `System`."""
        claims = super().claims(replicas)
        promise = self.promise
        file = self._compose
        caveats = [*claims.caveats, *file.caveats(self._plan)]
        if not has_effect(self._plan, Effect.LOSES_UNSYNCED) and not can_cut_power():
            need = "a loop device (see `lab doctor`)" if is_root() else "root (option --sudo)"
            caveats.append(f"Power was not tested, since that needs {need}: what is not synced may still be lost.")
        advice = (
            promise.to_sync,
            promise.to_write,
            promise.to_copy,
            promise.to_acknowledge_late,
            promise.to_keep_progress,
        )
        return msgspec.structs.replace(
            claims, edits=file.edits(advice), caveats=caveats, differences=file.differences()
        )

    def description(self, replicas: Mapping[str, Sequence[str]]) -> dict[str, Any]:
        """See `System`."""
        return super().description(replicas) | {"system": self._title()}

    async def close(self) -> None:
        """See `System`."""
        for watch in self._watches:
            watch.cancel()
        if self._order is not None:
            await self._order.close()
        for name in self._topology.brokers:
            self._store_link(name).unlink(missing_ok=True)
        await super().close()

    def _store_link(self, name: str) -> Path:
        return self._folder.node(name) / "running-store"

    def _note_failures(self, order: StartOrder) -> None:
        """Note the helpers that have failed in this start, and watch the jobs that may still fail. The survey is not
        kept if it has failures that prevent a valid run, since they may have been chance."""
        file = self._compose
        members = self._compose.findings.survey.members
        failures = {name: text for name, text in (order.retrying() | order.failures).items() if name not in members}
        file.failures = {name: text + order.output_text(name) for name, text in failures.items()}
        for name in (name for name in file.findings.failures if name not in failures):
            file.failures[name] = f"{file.findings.failures[name]} in the survey{file.findings.causes.get(name, '')}"
        if file.findings.failures and file.differences():
            forget(file.project)
        images = {file.project.services[name].image for name in members}
        for name in order.started - {*members, *order.completed, *failures}:
            service = file.project.services[name]
            if service.restart != "always" and (is_job(service) or is_of_product(service, [file.driver], images)):
                self._watches.append(asyncio.ensure_future(self._note_late_failure(order, name)))

    async def _note_late_failure(self, order: StartOrder, name: str) -> None:
        ended = await order.next_exit(name)
        if ended.code != 0 and not ended.expected:
            self._compose.failures[name] = exit_text(ended) + order.output_text(name)

    def _untested_text(self) -> str:
        return untested_text(self._compose.driver.name, self._title().partition(" ")[2])

    def _title(self) -> str:
        return self._compose.findings.survey.product

    async def _start(self, processes: NodeProcesses) -> None:
        """Start all services, and wait until the jobs have ended and the cluster is the one that was surveyed."""
        project = self._compose.project
        findings = self._compose.findings
        order = self._order = StartOrder(project.services, self.prepare, processes, once=findings.failures)
        self._services = RunningServices(project, self._hosts, processes, self._topology.clients[0])
        if hasattr(system := self._compose.driver_system, "read_file"):
            system.read_file = self._services.text_of
        limit_s = max(LIMIT_S, self._plan.cluster.ready_within.s)
        deadline = time.monotonic() + limit_s
        while True:
            await asyncio.sleep(POLL_S)
            self._refuse_failures()
            if not (complaint := await self._unready_text(order, processes)):
                try:
                    survey = await self._services.survey(self._compose.driver, findings.recognized)
                except (NotReadyError, UnsupportedError) as error:
                    complaint = f"{error}, after {limit_s:g} s"
                else:
                    if not (complaint := _difference(findings.survey, survey)):
                        return
                    deadline = min(deadline, time.monotonic() + DIFFERING_S)
            if time.monotonic() > deadline:
                forget(project)
                raise NodeNotReadyError(self.file.masked(f"{project.path.name}: {complaint}"))

    async def _unready_text(self, order: StartOrder, processes: NodeProcesses) -> str:
        findings = self._compose.findings
        if waiting := [name for name in order.waiting() if name not in findings.failures]:
            return f"{waiting[0]} still waits for what it depends on"
        for name in findings.survey.members:
            if await processes.port(name, STATUS_S) is not PortState.ANSWERS:
                return f"{name} does not answer{order.output_text(name)}"
        unfinished = (name for name in findings.jobs if name not in order.completed)
        return next((f"the job {name} has not ended{order.output_text(name)}" for name in unfinished), "")

    def _refuse_failures(self) -> None:
        if (order := self._order) is None:
            return
        findings = self._compose.findings
        for name in (*findings.survey.members, *findings.jobs):
            if name in order.failures:
                raise SetupError(order.failure_text(name))
            if name in order.completed and name not in findings.jobs:
                raise SetupError(f"{name} ended with exit code 0{order.output_text(name)}")

    def _brokers_in_memory(self) -> dict[str, str]:
        """Return, for each broker that keeps the load's topic in a tmpfs, where that is mounted."""
        assert self._services is not None
        found = {}
        for name in self._topology.brokers:
            mounts = self._compose.project.container(name).all_mounts
            for target in (*(mount.target for mount in mounts if mount.kind is MountKind.TMPFS), "/dev/shm"):
                folder = self._services.place(name, target)
                if folder is not None and holds_topic(folder, target, self._plan.load.topic, self.file.message_files):
                    found[name] = target
        return found


def holds_topic(folder: Path, target: str, topic: str, message_files: str) -> bool:
    """Return whether a folder, which a container has at ``target``, has an entry that is named after the topic, or one
    where the files that match ``message_files`` are or will be."""
    for path in islice(folder.rglob("*"), NAMES_MAX):
        inside = f"{target}/{path.relative_to(folder)}{'/' if path.is_dir() else ''}"
        if path.name == topic or (message_files != ALL_FILES and fnmatch(inside, message_files.replace("**/", "*"))):
            return True
    return False


def _difference(before: Survey, now: Survey) -> str:
    """Return how the running cluster differs from its survey; an empty string if it does not."""
    differences = [
        f"{key} is {now.settings.get(key)}, and was {before.settings.get(key)}"
        for key in {**before.settings, **now.settings}
        if now.settings.get(key) != before.settings.get(key)
    ]
    differences += [
        f"{name} has another part in it"
        for name in {**before.members, **now.members}
        if now.members.get(name) != before.members.get(name)
    ]
    if not differences and (now.product, now.partitions) == (before.product, before.partitions):
        return ""
    details = "; ".join(differences) or f"it is {now.product}"
    return f"the cluster is not as it was at its first start ({details}); the next run surveys it again"
