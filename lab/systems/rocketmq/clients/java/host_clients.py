"""Creates the producers and consumers of one load-generating host, with RocketMQ's Java client library."""

from collections.abc import Callable
from functools import partial
from typing import Final

from lab.load.workloads.clients import ClientsFactory, Clocks, Host, Work
from lab.plan.plan import Plan
from lab.plan.schedules.threads import Kind, Thread
from lab.systems.rocketmq.clients.consumer_group_member import ConsumerGroupMember
from lab.systems.rocketmq.clients.java.client import JavaClientProcess, JavaClients
from lab.systems.rocketmq.clients.java.connection import READY_S, JavaConnection
from lab.systems.rocketmq.clients.java.program import JavaWorker, java_worker, render_warning
from lab.systems.rocketmq.clients.java.push_consumer import JavaPushConsumer
from lab.systems.rocketmq.clients.process import RocketMQProcess
from lab.systems.rocketmq.clients.push_clients import PushClients

CLIENT_KINDS: Final = (Kind.SEND, Kind.LOG, Kind.PULL, Kind.READ)
"""Threads that need a client from the beginning. A push consumer makes its own client when it joins its group."""


def java_clients(plan: Plan, say: Callable[[str], None]) -> ClientsFactory:
    """Return what makes the clients of a plan, and ``say`` which release they have. Raises SetupError."""
    worker = java_worker(plan)
    say(f"clients: RocketMQ's Java client {worker.release.version}, routes asked for every {plan.load.route_poll}")
    if warning := render_warning(plan):
        say(warning)
    return ClientsFactory(partial(JavaHostClients, worker=worker), start_s=READY_S)


class JavaHostClients(PushClients):
    """Clients with RocketMQ's Java library, all in one JVM."""

    def __init__(self, host: Host, worker: JavaWorker) -> None:
        super().__init__(host)
        self._host = host
        self._worker = worker

    async def start(self) -> None:
        """Start the Java program, with a client ready for each thread of the load."""
        await super().start()
        context = self.context
        host = self._host
        argv = self._worker.argv(context.plan, context.name_servers, context.address, host.folder)
        self._java = await JavaConnection.start(
            argv, host.folder, lambda reason: host.report_crash(f"the Java client program: {reason}")
        )
        self._clients = JavaClients(self._java, context.run, context.plan.load.group)
        if context.transactions is not None:
            self._clients.answer_check_backs(context.transactions.decision_about, self._spawn)
        await self._clients.prepare(sum(thread.kind in CLIENT_KINDS for thread in self.threads))

    async def close(self) -> None:
        """End the Java program."""
        await self._java.close()

    def process(self, thread: Thread) -> RocketMQProcess:
        """See `Clients`."""
        is_fresh = thread.kind in (Kind.DRAIN, Kind.LATE)
        return JavaClientProcess(self.context, thread.number, self._clients, fresh=is_fresh)

    def _push(self, member: ConsumerGroupMember, clocks: Clocks) -> Work:
        return JavaPushConsumer(self._java, member).run(clocks.consuming)
