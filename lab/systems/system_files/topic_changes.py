"""Alters a topic during a test through the broker's Python adapter, and says which changes cannot work."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any, Final

from lab.errors import PlanError
from lab.plan.plan import Plan
from lab.systems.interface.topic_changes import refused_steps
from lab.systems.system_files.claims import elected_successor
from lab.systems.system_files.failure_texts import short
from lab.systems.system_files.system_file import CallFailedError, SystemFile
from nemesis.injectors.topic_admin import TopicChange, TopicRequest
from nemesis.world import InjectorError

METHODS: Final = ("topic_changes", "alter_topic", "topic_value")
HARMLESS_LIMIT: Final = 2_000_000_000
"""No run reaches so many messages or milliseconds, and the number fits into 32 bits."""
SEND_S: Final = 20.0
READ_S: Final = 6.0


class FileTopicChanges:
    """Implements `TopicChanges`. ``call`` calls a method of the file about a node."""

    def __init__(self, file: SystemFile, call: Callable[..., Awaitable[Any]]) -> None:
        self._file = file
        self._call = call
        self.limit = (str(getattr(file.system, "topic_limit", "a limit")), HARMLESS_LIMIT)
        self.has_added_partitions = False  # it has asked for that, whatever the outcome

    async def send(self, request: TopicRequest, leaders: Sequence[str], brokers: Sequence[str]) -> None:
        """Ask the first leader for a change of a topic, through the system file's method `alter_topic`. Raises
        InjectorError."""
        self.has_added_partitions |= request.change is TopicChange.PARTITIONS
        await self._ask(leaders[0], "alter_topic", SEND_S, request.topic, request.change.value, request.value)

    async def reported(self, request: TopicRequest, node: str) -> int | None:
        """Return a node's current value of what the request changes, such as the number of partitions; None if it need
        not know it.

        The value comes from the method `topic_value` of the broker's adapter (its system file). Raises InjectorError.
        """
        value = await self._ask(node, "topic_value", READ_S, request.topic, request.change.value)
        if value is not None and not isinstance(value, int):
            method = getattr(self._file.system, "topic_value")  # noqa: B009 - it is optional
            raise InjectorError(str(self._file.wrong_number(method, value, "a whole number or None")))
        return None if value is None else int(value)

    async def _ask(self, node: str, method: str, timeout_s: float, *arguments: object) -> Any:
        """Call a method of the system file about a node, and return its result. Raises InjectorError if the call
        fails."""
        try:
            return await self._call(node, method, timeout_s, *arguments)
        except CallFailedError as failure:
            raise InjectorError(str(failure)) from None


def refused_changes(file: SystemFile, plan: Plan) -> dict[str, str]:
    """Return the changes of a topic that cannot work with this plan and this broker adapter (`file`), such as
    "alter:replicas", each with the reason. Raises PlanError."""
    if not plan.load.sends_messages:
        return refused_steps(dict.fromkeys(TopicChange, "the workload sends no messages"))
    if missing := [method for method in METHODS if not file.has(method)]:
        reason = f"{file.name} has no method {missing[0]}()"
        if plan.cluster.names_compose_file:
            reason = "the lab does not change the topics of a compose file"
        return refused_steps(dict.fromkeys(TopicChange, reason))
    offered = _offered_changes(file, plan)
    lacking = f"{file.title or file.name} has no such change; it has {', '.join(offered) or 'none'}"
    reasons = {change: str(offered.get(change.value, lacking)) for change in TopicChange}
    reasons[TopicChange.REPLICAS] = reasons[TopicChange.REPLICAS] or _why_no_more_replicas(file, plan)
    if not file.is_partitioned:
        reasons[TopicChange.PARTITIONS] = f"a topic of {file.title or file.name} has one partition"
    return refused_steps(reasons)


def _offered_changes(file: SystemFile, plan: Plan) -> Mapping[str, object]:
    """Return the result of the system file's method `topic_changes`: its changes, each with a reason against it or "".

    Raises PlanError if it returns something else.
    """
    method = getattr(file.system, "topic_changes")  # noqa: B009 - it is optional
    settings = file.settings(plan)
    offered = file.call_now("topic_changes", lambda: method(settings))
    known = [change.value for change in TopicChange]
    if not isinstance(offered, Mapping) or not all(word in known for word in offered):
        expected = f"a dict with keys among {', '.join(known)} is expected"
        raise PlanError(f"{file.place(method)}: topic_changes() returned {short(offered)}; {expected}")
    return offered


def _why_no_more_replicas(file: SystemFile, plan: Plan) -> str:
    """Return why a plan cannot add replicas to its topic during the run; empty if it can.

    A run is judged by the guarantees at its start, so further replicas must not weaken them. They do if they give a
    topic its first failover, and the next leader may lack messages.
    """
    promise = file.promise(plan)
    replicas = promise.replicas or plan.cluster.replicas
    if replicas >= plan.cluster.replicas:
        return "every broker has a replica already; let the topic begin with fewer, or write add for a further broker"
    successor = elected_successor(promise, replicas)
    keeps_all = successor == "majority" or (successor == "in-sync" and promise.all_in_sync)
    if replicas == 1 and not keeps_all:
        return "with these settings a further replica could take over without all messages, which weakens the promise"
    return ""
