"""The admin calls with which an operator takes a group of RocketMQ's brokers out of service."""

from lab.plan.plan import Plan
from lab.systems.interface.contract import View
from lab.systems.rocketmq.node_calls import RocketMQNodes
from nemesis.world import ABSENT, READ_ONLY, WRITABLE
from nodes.client.routes import PERM_WRITE


class RocketMQGroups:
    """Implements `lab.systems.interface.contract.GroupCalls`."""

    def __init__(self, plan: Plan, nodes: RocketMQNodes) -> None:
        self._load = plan.load
        self._nodes = nodes

    async def access(self, namesrv: str, group: str) -> str | None:
        """See `GroupCalls`."""
        if (permissions := await self._nodes.permissions(namesrv, self._load.topic)) is None:
            return None
        return ABSENT if group not in permissions else WRITABLE if permissions[group] & PERM_WRITE else READ_ONLY

    async def refuse_writes(self, namesrv: str, group: str) -> None:
        """See `GroupCalls`. The brokers go on accepting sends, so producers with old routes get no errors."""
        await self._nodes.wipe_write_permission(namesrv, group)

    async def counts(self, leader: View) -> tuple[int, int]:
        """See `GroupCalls`."""
        load = self._load
        stored = 0
        waiting = 0
        for number in range(load.queues):
            end = int(leader.detail.queues.get(f"{load.topic}@{number}", {}).get("max", 0))
            committed = (
                await self._nodes.committed(leader.node, load.group, load.topic, number) if load.consumes else end
            )
            stored = stored + end
            waiting = waiting + max(0, end - (committed or 0))
        return stored, waiting
