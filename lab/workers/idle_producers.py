"""The client workers as the step idle stops and resumes them."""

import asyncio
from collections.abc import Sequence
from typing import Final

from lab.workers.messages import SetIdle
from lab.workers.pool import WorkerPool
from nemesis.world import NodeState, PortState

CONFIRMATION_S: Final = 20.0


class WorkerProducers:
    """Implements `nemesis.world.Producers`, where the methods are documented."""

    def __init__(self, pool: WorkerPool) -> None:
        self._pool = pool
        self._step_ids: set[str] = set()

    def stop(self, step_id: str) -> Sequence[str]:
        """Let the workers leave out their sends."""
        self._step_ids.add(step_id)
        self._pool.send(SetIdle(is_idle=True))
        return self._pool.hosts

    def resume(self, step_id: str) -> Sequence[str]:
        """Let the workers send again, after the last step that has stopped them."""
        self._step_ids.discard(step_id)
        if self._step_ids:
            return ()
        self._pool.send(SetIdle(is_idle=False))
        return self._pool.hosts

    async def silent_hosts(self) -> Sequence[str]:
        """A worker reads its pipe in order, so its answer to a ping shows that it has obeyed the order before. One that
        is paused finds the order when it goes on, and a new one gets it with its start."""
        hosts = [host for host in self._pool.hosts if self._pool.state(host) is NodeState.RUNNING]
        answers = await asyncio.gather(*(self._pool.ping(host, CONFIRMATION_S) for host in hosts))
        return [host for host, answer in zip(hosts, answers, strict=True) if answer is PortState.SILENT]
