"""Detects that a broker node is up by calling its adapter's status(), if the adapter defines no ping for its port."""

from collections.abc import Awaitable, Callable

from lab.hosts.networking.port_probe import probe_port
from lab.infrastructure import Hosts, NodeSpec
from lab.systems.system_files.api import NoSuchTopic
from lab.systems.system_files.failure_texts import CallFailedError
from nemesis.world import PortState


class StatusProbe:
    """``call`` takes a node, the name of a method, a time limit and the topic, and calls that method of the file."""

    def __init__(self, call: Callable[[str, str, float, str], Awaitable[object]], hosts: Hosts, topic: str) -> None:
        """``call(node, method_name, timeout_s, topic)`` calls a method of the system's driver."""
        self._call_driver = call
        self._hosts = hosts
        self._topic = topic
        self._nodes_seen_up: set[str] = set()

    async def answers(self, spec: NodeSpec, timeout_s: float) -> bool:
        """Return whether a broker is up, judged by a status request, and remember the brokers that were.

        At a broker's first start the topic may not exist yet, so even a failed request can show that it is up.
        """
        try:
            await self._call_driver(spec.name, "status", timeout_s, self._topic)
        except NoSuchTopic:
            pass  # that is an answer, too
        except CallFailedError as failure:
            if not await self._is_up_despite_failure(failure, spec, timeout_s):
                return False
        self._nodes_seen_up.add(spec.name)
        return True

    async def _is_up_despite_failure(self, failure: CallFailedError, spec: NodeSpec, timeout_s: float) -> bool:
        """Return whether to stop waiting for a starting broker although its status request has failed.

        At the first start, an error reply or an open port is enough. A broker that was up before must answer properly.
        """
        if spec.name in self._nodes_seen_up:
            return False
        server_sent_error = failure.is_refusal
        driver_has_bug = failure.is_mistake  # waiting would not help, and the next step reports it
        return server_sent_error or driver_has_bug or await self._is_port_open(spec, timeout_s)

    async def _is_port_open(self, spec: NodeSpec, timeout_s: float) -> bool:
        return await probe_port(self._hosts, spec.host, spec.port, b"", timeout_s) is PortState.ANSWERS
