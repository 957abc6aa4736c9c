"""Asks the brokers, in the background process, for the messages that consumer groups have not acknowledged."""

from typing import Any

import msgspec

from lab.run.testcluster import TestCluster
from lab.systems.interface.contract import TopicUnreadError


async def pending_answer(cluster: TestCluster, topic: str) -> dict[str, Any]:
    """Return the state of a topic's consumer ``groups``, or the reason why the brokers have left that ``unanswered``.
    The result is empty on a system that can never tell."""
    if (pending := cluster.system.abilities.pending) is None:
        return {}
    try:
        return {"groups": msgspec.to_builtins(await pending(topic))}
    except TopicUnreadError as failure:
        return {"unanswered": str(failure)}
