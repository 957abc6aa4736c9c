"""How an operator changes the roles of masters and slaves: by admin calls, or by editing their files and restarting
them.
"""

import re
import shutil
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from checkers.facts.faults.operator_actions import Action
from lab.plan.plan import AS_IT_WAS, COPIED, EMPTY, RECONFIGURE, RESTART, ROCKETMQ, SAME, SWITCH, ClusterTable, Plan
from lab.plan.topology import Group, Topology
from lab.systems.interface.contract import RunningCluster
from lab.systems.rocketmq.calls import Assigned, SwitchCalls, System
from lab.systems.rocketmq.node_plans import plan_of_node
from lab.systems.rocketmq.setting_values import values_of
from nemesis.world import InjectorError, NodeState
lazy from lab.systems.rocketmq.apache.lower_offsets import UnsupportedStoreError, lower_offsets
lazy from lab.systems.rocketmq.store_copies import copy_store

TERMINATE_S: Final = 5.0


class SlavePromotion:
    """Implements `lab.systems.interface.contract.Promotion`."""

    def __init__(self, plan: Plan, topology: Topology, nodes: System, store_of: Callable[[str], Path]) -> None:
        self._plan = plan
        self._returns = EMPTY if plan.simulated and plan.cluster.returns == COPIED else plan.cluster.returns
        """A simulation has no files to copy. Our own empty slaves fetch the whole log and all topics instead."""
        self._topology = topology
        self._nodes = nodes
        self._store_of = store_of
        self.old_files: dict[str, Assigned] = {}
        """Dead masters that were replaced, but whose configuration files still make them masters when they return."""
        self._replaced: set[str] = set()  # former masters that were not promoted since

    async def promote(self, cluster: RunningCluster, node: str, changed: Callable[[], None]) -> str:
        """Make a slave its group's master in the way that the plan says. Raises InjectorError."""
        plan = self._plan
        system = self._nodes
        supervisor = cluster.supervisor
        group = self._topology.group_of(node)
        if group is None:
            raise InjectorError(f"{node} is not a broker")
        before = system.assigned(node)
        master_role = values_of(plan_of_node(plan, self._topology, node))["brokerRole"]
        new_role = Assigned(master_role if plan.cluster.promote_as == SAME else plan.cluster.promote_as, 0)
        switched = ""
        emptied = []
        others = [other for other in (*group.nodes, *group.spares) if other != node]
        former_masters = [other for other in others if system.assigned(other).master]
        if plan.cluster.promote_by == SWITCH:
            if not isinstance(system, SwitchCalls):
                raise InjectorError("these nodes switch no masters; set cluster.promote_by = restart")
            switched = await system.switch_master(node, new_role)
        elif plan.cluster.promote_by == RESTART and node in self._replaced and isinstance(system, SwitchCalls):
            # A built-in master that has stepped down by itself takes a master's file for its old one, and stays a
            # slave, until a call has given it a role. If this call fails, the proof of the promotion decides.
            with suppress(InjectorError):
                await system.change_role(node, before)
        self._replaced = self._replaced.union(former_masters) - {node}
        for other in former_masters:
            old_role = system.assigned(other)
            system.assign(other, Assigned("SLAVE", before.broker_id))
            is_dead = supervisor.state(other) in (NodeState.DEAD, NodeState.DESTROYED)
            if self._returns == AS_IT_WAS and is_dead:
                self.old_files[other] = old_role
            else:
                supervisor.declare(system.prepare(other))
            if self._returns == EMPTY and supervisor.state(other) is NodeState.DEAD:
                emptied.append(await _empty_store(cluster, other))
        system.assign(node, new_role)
        self.old_files.pop(node, None)
        changed()  # before the role changes, so that no answer is recorded as stronger than it is
        supervisor.declare(system.prepare(node))
        if plan.cluster.promote_by == RESTART:
            return "; ".join([*await self._promote_by_restart(cluster, group, node, former_masters), *emptied])
        return "; ".join([switched or await system.change_role(node, new_role), *emptied])

    async def demote_replaced(self, cluster: RunningCluster, leaders: Collection[str]) -> list[str]:
        """Make slaves of masters that were replaced while they were running, which ends the promotion procedure."""
        done: list[str] = []
        for node in leaders:
            if not self.is_appointed(node):
                self.old_files.pop(node, None)
                cluster.supervisor.declare(self._nodes.prepare(node))
                try:
                    done.append(await self._demote(cluster, node))
                    cluster.record_action(Action.DEMOTED, node)
                except InjectorError as error:
                    done.append(str(error))
        return done

    def is_appointed(self, node: str) -> bool:
        """Return whether the node's configuration makes it a master."""
        return self._nodes.assigned(node).master

    async def _promote_by_restart(
        self, cluster: RunningCluster, group: Group, node: str, former_masters: Collection[str]
    ) -> list[str]:
        """Restart a slave with the role that its configuration already has, and return the steps. Raises InjectorError.

        If the plan copies its store, all other brokers of the group get it. Those that run are stopped first, so that
        no consumer reads their messages or offsets any more.
        """
        supervisor = cluster.supervisor
        receivers = (*former_masters, *cluster.members(group)) if self._returns == COPIED else ()
        to_copy_for = {other: supervisor.incarnation(other) for other in receivers if other != node}
        running = [other for other in to_copy_for if supervisor.state(other) in (NodeState.RUNNING, NodeState.PAUSED)]
        done = [await supervisor.terminate(other, TERMINATE_S) for other in (*running, node)]
        if running:
            cluster.record_action(Action.STOPPED, *running)
        done += await FailoverSteps(self._plan.cluster, group, cluster, self._store_of).prepare(node, to_copy_for)
        return [*done, *[await self._start(cluster, other) for other in (node, *running)]]

    async def _demote(self, cluster: RunningCluster, node: str) -> str:
        """Make a running master the slave that it is by its configuration. Raises InjectorError."""
        # Only a start makes Apache's brokers follow.
        if self._plan.cluster.promote_by not in (RESTART, RECONFIGURE) and self._returns != EMPTY:
            return await self._nodes.change_role(node, self._nodes.assigned(node))
        done = [await cluster.supervisor.terminate(node, TERMINATE_S)]
        if self._returns == EMPTY:
            done.append(await _empty_store(cluster, node))
        return "; ".join([*done, await self._start(cluster, node)])

    async def _start(self, cluster: RunningCluster, node: str) -> str:
        role = self._nodes.assigned(node)
        started = await cluster.supervisor.start(node)
        return f"set brokerId={role.broker_id} and brokerRole={role.role} in its configuration; {started}"


async def _empty_store(cluster: RunningCluster, node: str) -> str:
    """Delete the store of a dead former master, and return what was done. Raises InjectorError."""
    deleted = await cluster.supervisor.delete_store(node)
    cluster.record_action(Action.EMPTIED_STORE, node)
    return deleted


# --- The steps of a failover by hand that lie between the stop of the slave and its start as the master.
#
# docs/rocketmq.md has the same steps for an operator.


class FailoverSteps:
    """Carries out those steps that the plan's table [cluster] asks for."""

    def __init__(self, keys: ClusterTable, group: Group, cluster: RunningCluster, store_of: Callable[[str], Path]):
        self._keys = keys
        self._group = group
        self._cluster = cluster
        self._store_of = store_of

    async def prepare(self, slave: str, others: Mapping[str, int]) -> list[str]:
        """Prepare a stopped slave for its promotion, and return what was done. Raises InjectorError.

        ``others`` are the stopped brokers that get a copy of its store, each with its last incarnation.
        """
        keys = self._keys
        # Our own masters know by their epochs which consumers are ahead, and send them back.
        lowers_offsets = keys.lowers_offsets and keys.returns == COPIED and keys.system == ROCKETMQ
        done = []
        try:
            if keys.resets_progress:
                reset_progress(self._store_of(slave))
                self._cluster.record_action(Action.RESET_PROGRESS, slave)
                done.append("reset its progress of delays and transactions")
            if lowers_offsets:
                changes = lower_offsets(self._store_of(slave))
                self._cluster.record_action(Action.LOWERED_OFFSETS, slave)
                done.append(f"lowered {len(changes)} of its consumer offsets")
            for other, incarnation in others.items():
                done += await self._copy_store(slave, other, incarnation)
        except (OSError, UnsupportedStoreError) as error:
            raise InjectorError(f"the store of {slave} could not be changed or copied: {error}") from None
        if lowers_offsets:
            await self._cluster.restart_consumers()
            done.append("restarted the consumers")
        return done

    async def _copy_store(self, slave: str, other: str, incarnation: int) -> list[str]:
        """Give the slave's store to another broker or, if that is lost, to the spare that will replace it."""
        supervisor = self._cluster.supervisor
        if supervisor.incarnation(other) != incarnation:
            raise InjectorError(f"{other} returned before it got the store of {slave}; keep it down for longer")
        receiver = other
        if self._cluster.is_lost(other):
            receiver = next((node for node in self._group.spares if supervisor.state(node) is NodeState.ABSENT), "")
        if not receiver:
            return []
        if supervisor.state(receiver) is NodeState.DEAD:
            await supervisor.delete_store(receiver)
        # in no thread, so that no healing starts the node meanwhile
        copy_store(self._store_of(slave), self._store_of(receiver))
        self._cluster.record_action(Action.COPIED_STORE, receiver)
        return [f"gave {receiver} a copy of its store"]


# --- Resets the progress of delay levels, timers and transactions in the store of a stopped broker. A slave copies that
# progress apart from the commit log, so it may cover messages whose released copies the log lacks. Without it, the
# broker releases every delayed message in its log again, and asks about every transaction that has no recorded end.
# docs/rocketmq.md has the same steps for an operator.


_DELAY_AND_TIMER_FILES: Final = ("config/delayOffset.json*", "config/timercheck", "config/timermetrics*", "timerwheel")
_TIMER_LOG: Final = "timerlog"
_OFFSET_FILES: Final = "config/*[cC]onsumerOffset.json*"  # with enableLmq=true, it is lmqConsumerOffset.json
_TRANSACTION_OFFSETS: Final = re.compile(r'(@CID_RMQ_SYS_TRANS"\s*:\s*)\{[^}]*\}')
"""The file is no valid JSON, since its queue ids may lack quotes."""


def reset_progress(store: Path) -> None:
    """Make a stopped broker forget which delayed messages and transactions it has dealt with. Raises OSError.

    This includes the backup files, which a broker reads in place of missing ones.
    """
    for pattern in _DELAY_AND_TIMER_FILES:
        for path in store.glob(pattern):
            path.unlink()
    if (store / _TIMER_LOG).exists():
        shutil.rmtree(store / _TIMER_LOG)
    for path in store.glob(_OFFSET_FILES):
        _clear_transaction_offsets(path)


def _clear_transaction_offsets(offset_file: Path) -> None:
    """Replace the offsets of the internal consumer group for transactions by "{}". Those of other groups stay."""
    text = offset_file.read_text(encoding="utf-8")
    offset_file.write_text(_TRANSACTION_OFFSETS.sub(r"\1{}", text), encoding="utf-8")
