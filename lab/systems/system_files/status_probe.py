"""Tells by status() whether a broker runs, for a system file whose `Program` has no ping."""

from collections.abc import Awaitable, Callable

from lab.cluster.networking.port_probe import probe_port
from lab.infrastructure import Hosts, NodeSpec
from lab.systems.system_files.api import NoSuchTopic
from lab.systems.system_files.failure_texts import CallFailedError
from nemesis.world import PortState


class StatusProbe:
    """``call`` takes a node, the name of a method, a time limit and the topic, and calls that method of the file."""

    def __init__(self, call: Callable[[str, str, float, str], Awaitable[object]], hosts: Hosts, topic: str) -> None:
        self._call = call
        self._hosts = hosts
        self._topic = topic
        self._has_answered: set[str] = set()

    async def answers(self, spec: NodeSpec, timeout_s: float) -> bool:
        """Return whether a broker answers in time.

        A new broker does not have the topic yet, so status() may raise anything. For its first answer, an error from
        the server or an open port is therefore enough. So is a mistake in the file, which the next step reports.
        """
        try:
            await self._call(spec.name, "status", timeout_s, self._topic)
        except NoSuchTopic:
            pass
        except CallFailedError as failure:
            if spec.name in self._has_answered:
                return False
            counts_as_answer = failure.is_refusal or failure.is_mistake or await self._is_port_open(spec, timeout_s)
            if not counts_as_answer:
                return False
        self._has_answered.add(spec.name)
        return True

    async def _is_port_open(self, spec: NodeSpec, timeout_s: float) -> bool:
        return await probe_port(self._hosts, spec.host, spec.port, b"", timeout_s) is PortState.ANSWERS
