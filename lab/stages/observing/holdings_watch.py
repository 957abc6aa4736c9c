"""Finds out whether restarted brokers still have the topic and the consumer group that they had before the load."""

import asyncio
from collections.abc import Callable, Iterator
from itertools import product
from typing import Final

import msgspec

from checkers.facts.faults.crashes import VANISHED, Missing, Vanished
from lab.plan.load_routes import routes_of
from lab.stages.tested_cluster.testcluster import TestCluster
from lab.stages.waits import Waits
from lab.systems.interface.contract import Holdings

POLL_S: Final = 0.5
CONFIRMATION_DELAY_S: Final = 1.0
"""An absence counts only if the node reports it twice, with so much time between."""


class HoldingsWatch:
    """Call `remember` before the load, and `record_vanished` in the drain. ``record`` writes an event of the lab."""

    def __init__(self, cluster: TestCluster, record: Callable[[str, object], object], waits: Waits) -> None:
        """Prepare to compare each broker's topics and consumer groups (holdings) before the load and after crashes.

        `record(name, value)` writes a history event, and `waits` shows the user what is being waited for.
        """
        self._cluster = cluster
        self._record = record
        self._waits = waits
        self._holdings_before_load: dict[tuple[str, str], Holdings] = {}  # by (node, topic)
        self._incarnation_before_load: dict[str, int] = {}

    async def remember(self) -> None:
        """Ask each broker whether it has the topic and the consumer group. Only what it has now can vanish from it
        later."""
        for node, topic in product(self._cluster.topology.brokers, routes_of(self._cluster.plan.load).topic_names):
            if (holdings := await self._ask_holdings(node, topic)) is not None:
                self._holdings_before_load[node, topic] = holdings
                self._incarnation_before_load[node] = self._cluster.supervisor.incarnation(node)

    async def record_vanished(self, deadline_s: float) -> None:
        """Record each topic and consumer group that a restarted broker no longer has.

        Other brokers may give it back, so this keeps asking until the deadline, which is a time of the monotonic clock.
        """
        clock = self._cluster.clock
        vanished = await self._find_vanished()
        if not vanished:
            return
        deadline_s = max(deadline_s, clock.monotonic() + CONFIRMATION_DELAY_S)  # leave time to confirm an absence
        # A topic that was created anew (`is_recreated`) counts as lost for good, so it is not waited for.
        while any(not absence.is_recreated for absence in vanished) and clock.monotonic() < deadline_s:
            self._waits.note(f"{vanished[0].node} does not have {vanished[0].name}", int(deadline_s * 1e9))
            await asyncio.sleep(POLL_S)
            vanished = await self._find_vanished()
        self._waits.end()
        for absence in vanished:
            self._record(VANISHED, msgspec.to_builtins(absence))

    async def _find_vanished(self) -> list[Vanished]:
        """Ask the brokers that were restarted, and return what they had before the load and lack now."""
        cluster = self._cluster
        members = {node for group in cluster.roles.used_groups() for node in cluster.members(group)}
        vanished: list[Vanished] = []
        for (node, topic), before in self._holdings_before_load.items():
            has_own_store = not cluster.supervisor.was_emptied(node)  # else it may need minutes to copy the topic
            was_restarted = cluster.supervisor.incarnation(node) > self._incarnation_before_load[node]
            is_at_risk = node in members and has_own_store and was_restarted
            if not is_at_risk:
                continue
            now = await self._ask_holdings(node, topic)
            if now is not None:
                vanished += self._lost_holdings(node, topic, before, now)
        return vanished

    def _lost_holdings(self, node: str, topic: str, before: Holdings, now: Holdings) -> Iterator[Vanished]:
        """Compare two answers of a node, and yield what it has lost: the topic, or else the topic's consumer groups.

        A topic that was created again in between counts as lost.
        """
        has_lost_topic = not now.has_topic or now.topic_creations > before.topic_creations
        if before.has_topic and has_lost_topic:
            yield Vanished(node=node, missing=Missing.TOPIC, name=topic, is_recreated=now.has_topic)
        elif before.has_group and now.has_group is False:  # None would mean that the node does not tell
            for group in self._consumer_groups_of(topic):  # the node gives one answer for all of them
                yield Vanished(node=node, missing=Missing.GROUP, name=group)

    def _consumer_groups_of(self, topic: str) -> list[str]:
        """Return the load's consumer groups that subscribe to a topic."""
        subscriptions = routes_of(self._cluster.plan.load).subscriptions
        return [subscription.group for subscription in subscriptions if subscription.topic == topic]

    async def _ask_holdings(self, node: str, topic: str) -> Holdings | None:
        """Ask a broker whether it has the topic and the consumer group; None if it does not tell, or the system
        cannot."""
        ask = self._cluster.system.abilities.holdings
        return None if ask is None else await ask(node, topic)
