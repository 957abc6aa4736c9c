"""Faults of a resource that a node uses: its disk, clock, CPU or memory. The node keeps running, or gives up."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from nemesis.fault import Done, Proof
from nemesis.process import ProcessFault, TargetNode, on_all_targets, render_outcome
from nemesis.waiting import poll
from nemesis.world import NodeState, RoleReport, World


class ResourceFault(ProcessFault):
    """Healed on all targets, even if other faults affect them too. Healing restarts nodes that gave up or ended."""

    async def heal(self, world: World) -> Done:
        """Heal all targets at once. A node that another fault still affects is not restarted here, but its resource is
        healed."""
        descriptions, self._refused = await on_all_targets(self._targets, lambda target: self._heal_one(world, target))
        mended_ns = world.now_ns()
        world.ledger.remove_nodes(self._fault_id)
        self._leave_to_other_faults(world)
        reports = await self._await_role_reports(world)
        self._leave_to_other_faults(world)  # one may have ended or paused a node during that wait
        gave_up = [node for node in self._names() if node in reports and reports[node].gave_up]
        restarts, refused = await on_all_targets(
            self._own_targets(), lambda target: self._restart_if_needed(world, target, gave_up)
        )
        done_ns = (
            world.now_ns() if any(restarts) else mended_ns
        )  # one that is silent now does not make the fault longer
        self._refused |= refused
        what = render_outcome([*descriptions, *filter(None, restarts)], self._refused) or "nothing to heal"
        return Done(self._names(), what, done_ns, {**self._left_to_others, "gave_up": gave_up})

    async def prove_healed(self, world: World) -> Proof:
        """Of all, also of those whose node is left to another fault."""
        return await self._prove(world, self._targets, self._check_healed, self._refused)

    def _leave_to_other_faults(self, world: World) -> None:
        """Take note of the targets that another fault affects now. Its healing makes them run again."""
        for target in self._targets:
            if faults := world.ledger.later_faults("", target.node):
                self._left_to_others[target.node] = f"left to {', '.join(faults)}"

    async def _await_role_reports(self, world: World) -> Mapping[str, RoleReport]:
        """The role reports of all nodes. Only the node itself knows that it gave up, so a late answer is waited for."""
        last: list[Mapping[str, RoleReport]] = []

        async def all_answered() -> bool:
            last[:] = [await world.roles.roles()]
            running = [
                target_node.node
                for target_node in self._own_targets()
                if world.processes.state(target_node.node) is NodeState.RUNNING
            ]
            return all(last[0][node].alive for node in running if node in last[0])

        await poll(world, all_answered, world.patience.resume_s)
        return last[0]

    async def _restart_if_needed(self, world: World, target: TargetNode, gave_up: Sequence[str]) -> str:
        state = world.processes.state(target.node)
        if state is NodeState.PAUSED:
            return await world.processes.resume(target.node)
        if state is NodeState.DEAD:
            return await world.processes.start(target.node)
        if state is NodeState.RUNNING and target.node in gave_up:
            killed = await world.processes.kill(target.node, self._fault_id)
            return f"it had given up: {killed}, {await world.processes.start(target.node)}"
        return ""
