"""Serves tests of users' applications through a broker's Python adapter: sends messages and empties the cluster.

It also passes on what that adapter, the system file, knows about connecting an application and about its requests.
"""

import contextlib
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from lab.errors import PlanError
from lab.plan.plan import Plan
from lab.systems.interface.contract import NotAcknowledgedError, StoredMessage
from lab.systems.interface.programs import Habit, ProgramGuide
from lab.systems.system_files.api import Node, NotStored
from lab.systems.system_files.load_clients.connection import Connection
from lab.systems.system_files.system_file import CallFailedError, SystemFile
from nemesis.world import InjectorError

DELETE_S: Final = 60.0
TOPICS_S: Final = 5.0


class FileSending:
    """Implements `Sending`. ``connection`` returns a new client that begins with the broker of a number, and
    ``group_name`` the name of a partition."""

    def __init__(self, connection: Callable[[int], Connection], group_name: Callable[[int], str]) -> None:
        self._connection = connection
        self._group_name = group_name

    async def send(self, topic: str, body: bytes, keys: Sequence[str], first: int, timeout_s: float) -> StoredMessage:
        """Send with the client's publish(), or else with its send() to the first partition."""
        connection = self._connection(first)
        is_open = False
        try:
            await connection.open()
            is_open = True
            if (place := await connection.publish(topic, body, keys, timeout_s)) is None:
                if keys:
                    raise PlanError(
                        "the system file's client cannot send a key: give it a method publish(self, topic, body, "
                        "keys, timeout_s), or put the key into the body"
                    )
                place = 0, await connection.send(topic, body, timeout_s)
        except NotStored as refusal:
            raise NotAcknowledgedError(str(refusal), is_certain=True) from None
        except CallFailedError as failure:
            if failure.is_mistake:
                raise PlanError(str(failure)) from None
            raise NotAcknowledgedError(str(failure), is_certain=not is_open) from None
        finally:
            await connection.close()
        partition, position = place
        return StoredMessage(self._group_name(partition), -1 if position is None else position, body, tuple(keys))


class FilePrograms:
    """Implements the abilities ``describe_topics``, ``guide`` and ``habits``. ``call`` is as for `FileEmptying`, and
    ``brokers`` returns the nodes."""

    def __init__(
        self,
        file: SystemFile,
        plan: Plan,
        call: Callable[[str, str, float], Awaitable[Any]],
        brokers: Callable[[], Sequence[Node]],
    ) -> None:
        self._file = file
        self._system: Any = file.system
        self._plan = plan
        self._call = call
        self._brokers = brokers

    async def describe_topics(self, node: str) -> Mapping[str, str]:
        """See `Abilities`."""
        with contextlib.suppress(CallFailedError):
            if isinstance(topics := await self._call(node, "topics", TOPICS_S), Mapping):
                return {str(name): reason for name, reason in topics.items() if isinstance(reason, str)}
        return {}

    def guide(self) -> ProgramGuide:
        """Return the file's guide. A setting that the user has chosen is no change of the lab's, and a compose file's
        servers run as it says, with the tools of their own images. Raises PlanError."""
        file = self._file
        guide = file.call_now("guide", lambda: self._system.guide(self._brokers())) if file.has("guide") else None
        if not isinstance(guide, ProgramGuide):
            return ProgramGuide(waits_for=f"each acknowledgement, as the client of {file.name} does")
        settings = file.resolved(self._plan)
        changed = {key: value for key, value in guide.changed_settings.items() if not settings.is_given(key)}
        if not settings.context.configures_servers:
            return replace(guide, changed_settings={}, tools={})
        return replace(guide, changed_settings=changed)

    def habits(self, sent: bytes, received: bytes) -> Sequence[Habit]:
        """See `Abilities`. Raises PlanError."""
        settings = self._brokers()[0].settings
        behaviours = self._file.call_now("habits", lambda: list(self._system.habits(settings, sent, received)))
        return [behaviour for behaviour in behaviours if isinstance(behaviour, Habit)]


class FileEmptying:
    """Implements `Emptying`. ``call`` takes a node, the name of a method of the file, and a time limit."""

    def __init__(self, call: Callable[[str, str, float], Awaitable[Any]]) -> None:
        self._call = call

    async def remember(self, leaders: Sequence[str]) -> None:
        """Do nothing: the file's delete_topics() knows what belongs to the system itself."""

    async def delete_topics(self, leaders: Sequence[str], created: Collection[str]) -> None:
        """See `Emptying`."""
        try:
            await self._call(leaders[0], "delete_topics", DELETE_S)
        except CallFailedError as failure:
            raise InjectorError(str(failure)) from None
