"""Gives the final read its operations on the cluster (`DrainedCluster`): heal faults, restart nodes, dump replicas."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec

from checkers.declarations.drain_rules import DrainRule
from checkers.facts.faults.operator_actions import Action
from checkers.facts.faults.restarts import HANG, OPERATOR_RESTART, Hang
from checkers.facts.leaders.lost_leaders import LOST_LEADER
from lab.plan.topology import Group, Queue
from lab.stages.faults.fault_scheduler import FaultScheduler
from lab.stages.journaling.lab_journal import LabJournal
from lab.stages.tested_cluster.lost_leaders import lost_leader
from lab.stages.tested_cluster.readiness import RoutedLeaders
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.stages.waits import Waits
from lab.systems.interface.contract import ReplicaDump, View, Views
from lab.systems.interface.dump_files import write_messages
from nemesis.fault import Verified
from nemesis.world import InjectorError, NodeState, PortState

ANSWER_POLL_S: Final = 0.1
CRASH_LOOP_EXITS: Final = 3
"""After so many exits in a row, further starts by a supervisor will not help."""
STOP_GRACE_S: Final = 10.0
"""How long a node of a cluster that hangs gets to end by itself, as with `docker stop`."""


class DrainTarget:
    """The part of the cluster that remains after the plan's faults."""

    def __init__(
        self, cluster: TestCluster, schedule: FaultScheduler, record: LabJournal, waits: Waits | None = None
    ) -> None:
        self._cluster = cluster
        self._schedule = schedule
        self._record = record
        self._waits = waits or Waits()

    async def heal_all(self) -> tuple[bool, str]:
        """Heal all active faults, newest first. Return whether that succeeded, with a description.

        Each healing must be proven, and the packet filter rules must be those of the start again.
        """
        healed = await self._schedule.heal_all()
        unproven = [record for record in healed if record.verified is not Verified.TRUE]
        problems = [f"{record.id} ({record.kind}) is not proven healed" for record in unproven]
        changed_rules = await self._cluster.network.baseline()  # returns the deviations from the baseline
        problems += [f"filter rule {rule}" for rule in changed_rules]
        if problems:
            return False, "; ".join(problems)
        return True, _healing_summary(len(healed))

    async def revive(self) -> tuple[bool, str]:
        """Bring all nodes back after the faults: resume, restart or replace them, and demote superseded leaders.

        Return (whether all nodes answer, a report of errors and actions). Excluded nodes are only mentioned in it.
        """
        cluster = self._cluster
        action_texts, error_texts, started_nodes = await self._resume_and_start_nodes()
        for node in started_nodes:
            if not cluster.is_supervised(node) and node in cluster.topology.nodes:
                cluster.record_action(Action.STARTED_AFTER_LOAD, node)
        action_texts += await cluster.operator.replace_destroyed()
        error_texts += cluster.operator.unreplaced.values()
        action_texts += await cluster.operator.demote_strays()
        # Other failures might explain why a node is silent, so it is then not reported as broken for good.
        error_texts += await self._report_silent_nodes(started_nodes, has_other_failures=bool(error_texts))
        for node in self.excluded():
            fate = "removed" if node in cluster.roles.left else "destroyed"
            action_texts.append(f"{node} was {fate}, so it is not restarted")
        return not error_texts, "; ".join([*error_texts, *action_texts]) or "everything runs"

    async def _resume_and_start_nodes(self) -> tuple[list[str], list[str], list[str]]:
        """Resume the paused nodes, and start the dead ones unless they were removed from their group. Return what was
        done, the errors, and the names of the started nodes."""
        cluster = self._cluster
        supervisor = cluster.supervisor
        done = []
        errors = []
        started = []
        for node in supervisor.nodes():
            if node in cluster.topology.helpers:
                continue
            state = supervisor.state(node)
            try:
                if state is NodeState.PAUSED:
                    done.append(await supervisor.resume(node))
                elif state is NodeState.DEAD and node not in cluster.roles.left:
                    done.append(await supervisor.start(node))
                    started.append(node)
            except InjectorError as error:
                if supervisor.state(node) is not NodeState.RUNNING:  # else its own supervisor was faster
                    errors.append(str(error))
        return done, errors, started

    async def _report_silent_nodes(self, started: Sequence[str], *, has_other_failures: bool) -> list[str]:
        """Return an error message for each node that runs or was just ``started``, but does not answer.

        Failed restarts are also recorded. A crash loop counts as hopeless (`is_final`) only if no other node is silent,
        failed or removed (`excluded`), since a missing peer might be its cause.
        """
        silent = await self._silent_nodes(started)
        are_others_missing = len(silent) != 1 or has_other_failures or bool(self.excluded())
        if are_others_missing:
            return [self._report_silent_node(node) for node in silent]
        node = silent[0]
        keeps_crashing = self._cluster.restarts.has_crashed(node) and await self._is_in_crash_loop(node)
        return [self._report_silent_node(node, is_final=keeps_crashing)]

    async def _silent_nodes(self, started: Sequence[str]) -> list[str]:
        """Wait for the nodes that run or were just ``started``, and return those that do not come up."""
        silent = await self._nodes_staying_down(list(dict.fromkeys([*self._cluster.running_nodes(), *started])))
        # A started node may have exited again during the wait for the others.
        return silent + await self._nodes_staying_down([node for node in started if node not in silent])

    def excluded(self) -> tuple[str, ...]:
        """Return the nodes that the plan destroyed or removed."""
        return self._cluster.roles.excluded()

    def failed(self) -> tuple[str, ...]:
        """Return the nodes that have ended after their last start, and that nothing will start again."""
        return tuple(filter(self._cluster.restarts.has_failed, self._cluster.topology.nodes))

    def members(self, group: Group) -> tuple[str, ...]:
        """Return the nodes of a replica group, without those that the plan has destroyed or removed."""
        return self._cluster.roles.members(group)

    async def views(self) -> Mapping[str, Views]:
        """Ask all brokers for their role and log position. Return the answers by replica group and node."""
        return await self._cluster.roles.ask_all()

    async def routed_leaders(self) -> RoutedLeaders:
        """Return the leaders that each name server reports."""
        return await self._cluster.roles.routed_leaders()

    def reasons_not_ready(self, group: Group, views: Views, routed: RoutedLeaders) -> tuple[str, ...]:
        """Return why a group is not Ready; empty if it is."""
        return self._cluster.roles.reasons_not_ready(group, views, routed)

    def cannot_get_leader(self, group: Group) -> bool:
        """Return whether the nodes' newest answers show that a group will get no leader without an operator."""
        return lost_leader(self._cluster, self._cluster.roles, group) is not None

    def report_lost_leader(self, group: Group) -> str:
        """Record in the history why a group cannot get a leader, and return that reason as text."""
        lost = lost_leader(self._cluster, self._cluster.roles, group)
        assert lost is not None, "the caller has just asked cannot_get_leader"
        self._record.note(LOST_LEADER, msgspec.to_builtins(lost))
        return lost.reason(self._cluster.system.declaration.words.follower)

    async def restart_all(self) -> tuple[bool, str]:
        """SIGKILL all nodes at once and start them again. Return whether all answer again, with a description."""
        nodes = [*self._cluster.running_nodes(), *self._exited_nodes()]
        _, failed = await self._restart(nodes, lambda node: self._cluster.supervisor.kill(node, DrainRule.RESTARTED))
        return not failed, "; ".join(failed) or f"killed and started {len(nodes)} nodes"

    async def restart_after(self, hangs: Sequence[Hang]) -> tuple[bool, str]:
        """Record which groups have not recovered (``hangs``), and restart all nodes. Return whether all run again, with
        a description."""
        for hang in hangs:
            self._record.note(HANG, msgspec.to_builtins(hang))
        errors = await self._restart_gracefully()
        errors += self._cluster.operator.unreplaced.values()  # destroyed nodes that could not be replaced stay down
        groups = ", ".join(hang.group for hang in hangs)
        return not errors, "; ".join([f"{groups} did not recover, so all nodes were restarted", *errors])

    async def _restart_gracefully(self) -> list[str]:
        """Restart all nodes as an operator would, record that, and return the error messages."""
        nodes = [node for node in self._cluster.running_nodes() if node in self._cluster.topology.nodes]
        nodes += self._exited_nodes()
        actions, errors = await self._restart(nodes, stop=self._stop_gracefully)
        self._record.note(OPERATOR_RESTART, {"nodes": nodes, "done": actions, "failed": errors})
        return errors

    async def _stop_gracefully(self, node: str) -> str:
        """Send a node its stop signal, and SIGKILL if it does not end in time. Return what was done."""
        grace_s = min(self._cluster.system.declaration.patience.end_s, STOP_GRACE_S)
        return await self._cluster.supervisor.terminate(node, grace_s, OPERATOR_RESTART)

    def _exited_nodes(self) -> list[str]:
        """Return the dead nodes that another start may bring back: not those that were removed or failed for good."""
        cluster = self._cluster
        given_up = {*cluster.roles.left, *self.failed()}
        dead = [node for node in cluster.topology.nodes if cluster.supervisor.state(node) is NodeState.DEAD]
        return [node for node in dead if node not in given_up]

    async def _restart(
        self, nodes: Sequence[str], stop: Callable[[str], Awaitable[str]]
    ) -> tuple[list[str], list[str]]:
        """Stop these nodes in parallel with `stop`, start them one by one, and wait until they answer.

        Return (descriptions of the stops and starts, error messages). A silent node is also recorded as a failed start.
        """
        supervisor = self._cluster.supervisor
        done: list[str] = []
        failed: list[str] = []

        async def change(node: str, action: Callable[[str], Awaitable[str]], goal: NodeState) -> None:
            """Stop or start a node. It is no failure if it has exited by itself, or its supervisor was faster."""
            try:
                done.append(await action(node))
            except InjectorError as error:
                if supervisor.state(node) is not goal:
                    failed.append(str(error))

        await asyncio.gather(*(change(node, stop, NodeState.DEAD) for node in nodes))
        for node in nodes:
            await change(node, supervisor.start, NodeState.RUNNING)
        failed += [
            f"after all were restarted, {self._report_silent_node(node)}"
            for node in await self._nodes_staying_down(nodes)
        ]
        return done, failed

    async def dump(self, group: Group, view: View, sentinels: Collection[str], turn: int) -> tuple[bool, str]:
        """Write all that one replica stores to a file. Return whether that went without a problem, with a description.

        ``view`` is the replica's status, ``sentinels`` are the queues' last messages, and ``turn`` numbers the dumps.
        """
        path = self._cluster.folder.replicas / self._dump_file_name(group, view.node, turn)
        if view.lacks_topic:
            self._record_empty_dump(group, view, path)
            return True, f"{view.node} answers that the topic does not exist"
        reader = self._cluster.system.abilities.replicas
        if reader is None:  # reading single replicas is optional for a system
            return True, f"{view.node}: skipped, no replica()"
        dump = await reader.dump(group, view, sentinels, path)
        self._record_dump(group, view, path, dump)
        return not dump.problem, _dump_summary(view.node, dump)

    def _record_empty_dump(self, group: Group, view: View, path: Path) -> None:
        """Write an empty dump for a node that lacks the topic. If all nodes get one, the messages are proven lost."""
        dump = write_messages(messages=(), queue="", message_bytes=0, path=path)
        self._record_dump(group, view, path, dump)

    def _record_dump(self, group: Group, view: View, path: Path, dump: ReplicaDump) -> None:
        """Write the event that describes a replica's dump file into the history."""
        event: dict[str, object] = {
            "group": group.name,
            "node": view.node,
            "incarnation": self._cluster.supervisor.incarnation(view.node),
            "file": f"replicas/{path.name}",
            "digest": dump.digest,
            "begin": dump.begin,
            "end": dump.end,
            "commit": dump.commit,
            "epochs": [list(term) for term in dump.terms],
            "complete": not dump.problem,
        }
        if view.lacks_topic:
            event["topic_missing"] = True
        self._record.note("dump", event)

    def _dump_file_name(self, group: Group, node: str, turn: int) -> str:
        """Return the file name for dump number `turn` of a replica: NODE.GROUP.TURN.jsonl.zst.

        GROUP is left out for the node's first group, and TURN for the first dump.
        """
        stem = node
        if group is not self._cluster.topology.group_of(node):
            stem += f".{group.name}"
        if turn != 1:
            stem += f".{turn}"
        return f"{stem}.jsonl.zst"

    async def settle(self, goal: Mapping[Queue, int], deadline_ns: int) -> tuple[bool, str]:
        """Wait until each consumer group has received its rejected messages again.

        Return (whether all did in time, a description). `goal` has for each queue the offset that consumers must reach.
        """
        groups = self._cluster.system.abilities.consumer_groups
        assert groups, "only a load with consumers waits for them"
        results = [await group.settle(self._cluster, goal, deadline_ns) for group in groups]
        descriptions = dict.fromkeys(description for _, description in results)
        return all(is_settled for is_settled, _ in results), "; ".join(descriptions)

    async def _is_in_crash_loop(self, node: str) -> bool:
        """Return whether an automatically restarted (supervised) node keeps crashing.

        Its last few exits must all be unexpected, and its present process must also exit before its port answers. This
        waits for that exit for as long as a start may take.
        """
        cluster = self._cluster
        supervisor = self._cluster.supervisor
        last_exits = [ended for ended in supervisor.exits if ended.node == node][-CRASH_LOOP_EXITS:]
        crash_count = sum(not ended.expected for ended in last_exits)
        if not cluster.is_supervised(node) or crash_count < CRASH_LOOP_EXITS:
            return False
        deadline = cluster.clock.monotonic() + cluster.system.declaration.patience.start_s
        while supervisor.state(node) is NodeState.RUNNING and cluster.clock.monotonic() < deadline:
            if await supervisor.port(node, cluster.system.declaration.patience.ask_s) is PortState.ANSWERS:
                return False
            await asyncio.sleep(ANSWER_POLL_S)
        return supervisor.state(node) is NodeState.DEAD

    def _report_silent_node(self, node: str, *, is_final: bool = False) -> str:
        """Return the message for a node that does not answer. If it was restarted, also record a failed start.

        ``is_final`` says that further starts will not help.
        """
        if self._cluster.supervisor.incarnation(node) < 2:  # it was never restarted
            return f"{node} does not answer"
        no_fault_id = ""
        failure = self._cluster.restarts.report_failed_start(node, no_fault_id, is_final=is_final)
        return f"{node} does not answer: {failure}"

    async def _survives_recovery(self, node: str, deadline: Callable[[], float]) -> bool:
        """Return False if a node exits while it recovers from a crash, and nothing will restart it (`is_supervised`).

        Return True once it has recovered or answers a role query, and also at ``deadline`` on the monotonic clock.
        """
        cluster = self._cluster
        while cluster.restarts.is_recovering(node):
            if cluster.supervisor.state(node) is NodeState.DEAD and not cluster.restarts.is_supervised(node):
                return False
            if cluster.clock.monotonic() >= deadline() or await cluster.roles.ask(node) is not None:
                break
            await asyncio.sleep(ANSWER_POLL_S)
        return True

    def _runs_or_will_run(self, node: str) -> bool:
        """Return whether a node runs, or is dead and will be restarted automatically."""
        state = self._cluster.supervisor.state(node)
        return state is NodeState.RUNNING or (state is NodeState.DEAD and self._cluster.restarts.is_supervised(node))

    async def _nodes_staying_down(self, nodes: Sequence[str]) -> list[str]:
        """Wait for all these nodes at once. Return those whose port does not answer, or that exit in their recovery.

        The time for a start begins anew whenever a node comes up, since the others may have waited for that one.
        """
        clock = self._cluster.clock
        last_up_s = clock.monotonic()

        def deadline() -> float:
            return last_up_s + self._cluster.system.declaration.patience.start_s

        async def comes_up(node: str) -> bool:
            nonlocal last_up_s
            is_up = await self._await_port(node, deadline) and await self._survives_recovery(node, deadline)
            if is_up and clock.monotonic() < deadline():
                last_up_s = clock.monotonic()
            return is_up

        results = await asyncio.gather(*map(comes_up, nodes))
        return [node for node, is_up in zip(nodes, results, strict=True) if not is_up]

    async def _await_port(self, node: str, deadline: Callable[[], float]) -> bool:
        """Probe a node's port until it answers. Return False at the deadline, or if the node has ended for good."""
        probe_timeout_s = self._cluster.system.declaration.patience.ask_s
        while self._runs_or_will_run(node):
            if await self._cluster.supervisor.port(node, probe_timeout_s) is PortState.ANSWERS:
                return True
            if self._cluster.clock.monotonic() >= deadline():  # only after a probe: the lab may have been paused
                return False
            self._waits.note(f"{node} does not answer", int(deadline() * 1e9))
            await asyncio.sleep(ANSWER_POLL_S)
        return False


def _healing_summary(fault_count: int) -> str:
    """Describe how many faults were still active at the end of the load, and had to be healed then."""
    if not fault_count:
        return "no fault was still open"
    return f"{fault_count} {'fault was' if fault_count == 1 else 'faults were'} still open, and healed"


def _dump_summary(node: str, dump: ReplicaDump) -> str:
    """Describe the dump of a replica's log: its record count, its range, and the problem that ended it, if any."""
    summary = f"{node}: {dump.records} records from {dump.begin} to {dump.end}"
    return f"{summary}, then {dump.problem}" if dump.problem else summary
