"""The base class of the faults of a node's disk, clock, CPU or memory, under which the node keeps running or exits."""

from collections.abc import Mapping, Sequence
from functools import partial

from nemesis.fault import Done, Proof
from nemesis.processes.process import ProcessFault, TargetNode, on_all_targets, render_outcome
from nemesis.waiting import RepeatUntilTimeout
from nemesis.world import NodeState, RoleReport, World


class ResourceFault(ProcessFault):
    """Healed on all targets, even if other faults affect them too. Healing restarts nodes that gave up or ended."""

    async def heal(self, world: World) -> Done:
        """Repair the disk, clock or limits of all targets, then restart those that have exited or stopped serving.

        A node that another fault still affects is not restarted here.
        """
        repair_texts = await self._repair_targets(world)
        repaired_ns = world.now_ns()
        gave_up = await self._find_nodes_that_stopped_serving(world)
        free_nodes = [target.node for target in self._targets_free_of_other_faults()]
        exited = [node for node in free_nodes if world.processes.state(node) is NodeState.DEAD]
        evidence: dict[str, object] = {**self._held_by_other_faults, "gave_up": gave_up}
        if gave_up or exited:
            evidence |= {"restarted": [node for node in gave_up if node in free_nodes], "exited": exited}
        restart_texts = await self._restart_targets(world, gave_up)
        return Done(
            targets=self._target_names(),
            what=render_outcome(repair_texts + restart_texts, self._error_by_node) or "nothing to heal",
            t_done_ns=world.now_ns() if restart_texts else repaired_ns,  # the time of the last change
            evidence=evidence,
        )

    async def _repair_targets(self, world: World) -> list[str]:
        """Repair the resource of all targets at once, and mark this fault as over. Return what was done."""
        descriptions, self._error_by_node = await on_all_targets(self._targets, partial(self._heal_one, world))
        world.ledger.remove_nodes(self._fault_id)
        return descriptions

    async def _restart_targets(self, world: World, gave_up: Sequence[str]) -> list[str]:
        """Bring back the targets that are down or have stopped serving (`gave_up`). Return what was done."""
        targets = self._targets_free_of_other_faults()
        descriptions, errors = await on_all_targets(targets, partial(self._restart_if_needed, world, gave_up=gave_up))
        self._error_by_node |= errors
        return [description for description in descriptions if description]  # "" stands for a node that needed nothing

    async def prove_healed(self, world: World) -> Proof:
        """Return the proof that the resource of every target works again, even if another fault affects its node."""
        return await self._prove(world, self._targets, self._check_healed, self._error_by_node)

    async def _find_nodes_that_stopped_serving(self, world: World) -> list[str]:
        """Return the targets that report that they no longer serve. Also note which ones other faults affect."""
        self._leave_to_other_faults(world)
        reports = await self._await_role_reports(world)
        self._leave_to_other_faults(world)  # one may have ended or paused a node during that wait
        return [node for node in self._target_names() if node in reports and reports[node].gave_up]

    def _leave_to_other_faults(self, world: World) -> None:
        """Record which targets are also under another active fault. Restarting them is left to that fault's healing."""
        for target in self._targets:
            if faults := world.ledger.faults_on(target.node):
                self._held_by_other_faults[target.node] = f"left to {', '.join(faults)}"

    async def _await_role_reports(self, world: World) -> Mapping[str, RoleReport]:
        """Poll the nodes' roles until every running target has answered, or until a timeout. Return the last reports.

        Only a node's own answer tells whether it has stopped serving because of the fault.
        """
        async for _ in RepeatUntilTimeout(world, world.patience.resume_s):
            reports = await world.roles.roles()
            nodes = [target.node for target in self._targets_free_of_other_faults()]
            running = [node for node in nodes if world.processes.state(node) is NodeState.RUNNING]
            if all(reports[node].alive for node in running if node in reports):
                break
        return reports

    async def _restart_if_needed(self, world: World, target: TargetNode, gave_up: Sequence[str]) -> str:
        """Resume a paused target, start a dead one, or restart one that has stopped serving (`gave_up`).

        Return what was done; empty if nothing was needed.
        """
        state = world.processes.state(target.node)
        if state is NodeState.PAUSED:
            return await world.processes.resume(target.node)
        if state is NodeState.DEAD:
            return await world.processes.start(target.node)
        if state is NodeState.RUNNING and target.node in gave_up:
            killed = await world.processes.kill(target.node, self._fault_id)
            return f"it had given up: {killed}, {await world.processes.start(target.node)}"
        return ""
