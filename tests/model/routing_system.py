"""The model broker with several topics and consumer groups. Each partition of each topic has its own leader."""

import asyncio
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from math import inf

from brokerlab.system import Delivery
from tests.model.system import BROKER, Client, ModelSystem, _until

ROUTER = ContextVar("router")


@dataclass
class Router:
    """What the broker knows beside its logs. The group `skipping` misses every tenth message, the group `unfiltered`
    gets all messages of its topics, and the group `unserved` cannot reach the broker. A new filter is
    ignored if `on_new_filter` is "ignore", and with "reset" the group goes on at the end of the topic."""

    sharing: str = ""
    skipping: str = ""
    unfiltered: str = ""
    unserved: str = ""
    on_new_filter: str = ""
    forgetful: str = ""  # the group that loses its acknowledgements whenever a member joins
    topics: list = field(default_factory=list)  # each is the model's partition with its index
    labels: dict = field(default_factory=dict)  # by body
    filters: dict = field(default_factory=dict)  # by topic and group
    bindings: dict = field(default_factory=dict)  # the labels of each topic, if the broker has an exchange
    lent_until_s: dict = field(default_factory=dict)  # by group and entry; infinite once it is acknowledged
    skipped: set = field(default_factory=set)  # the values
    misrouted: set = field(default_factory=set)

    def matches(self, topic, group, entry):
        labels = self.filters[topic][group]
        return not labels or self.labels[entry.body] in labels

    def finish(self, topic, group, entry):
        self.lent_until_s[group, entry] = inf
        interested = [other for other in self.filters[topic] if self.matches(topic, other, entry)]
        entry.is_consumed = all(self.lent_until_s.get((other, entry)) == inf for other in interested)


def _number(topic):
    return ROUTER.get().topics.index(topic)


class SystemWithTopics(ModelSystem):
    """It has only the members that system files had before there were labels."""

    election_s = 1.0

    def promise(self, settings, node_count):
        return replace(super().promise(settings, node_count), sharing=ROUTER.get().sharing, keeps_progress=True)

    def create(self, node, topic):
        ROUTER.get().topics.append(topic)

    async def status(self, node, topic):
        statuses = await super().status(node, topic)
        return [replace(statuses[_number(topic)], consumer_groups=None)]

    def replica(self, node, topic, partition):
        return super().replica(node, topic, _number(topic))

    def client(self, nodes):
        return TopicClient(BROKER.get())

    def consumer(self, nodes, topic, group, name):
        return Subscriber(topic, group, ())


class SystemWithFilters(SystemWithTopics):
    def filtered_consumer(self, nodes, topic, group, name, labels):
        return Subscriber(topic, group, labels)


class TopicClient(Client):
    async def send(self, topic, body, timeout_s, partition):
        return await super().send(topic, body, timeout_s, _number(topic))

    async def send_labelled(self, topic, body, timeout_s, label, partition):
        ROUTER.get().labels[body] = label
        return await self.send(topic, body, timeout_s, partition)

    async def ends(self, topic, partition):
        return await super().ends(topic, _number(topic))

    def read(self, topic, position, limit, partition):
        return super().read(topic, position, limit, _number(topic))


class Subscriber:
    def __init__(self, topic, group, labels):
        self._topic = topic
        self._group = group
        self._host = asyncio.get_running_loop().host
        self._broker = BROKER.get()
        self._router = ROUTER.get()
        self._log = self._broker.partitions[_number(topic)]
        if group == self._router.forgetful:
            for entry in self._log.entries:
                self._router.lent_until_s.pop((group, entry), None)
        filters = self._router.filters.setdefault(topic, {})
        taken = {label for other in filters.keys() - {group} for label in filters[other]}
        assert self._router.sharing != "disjoint" or taken.isdisjoint(labels)
        if filters.setdefault(group, labels) != labels and self._router.on_new_filter == "reset":
            for entry in self._log.readable(self._log.leader):
                self._router.finish(topic, group, entry)
        if self._router.on_new_filter != "ignore":
            filters[group] = labels

    async def receive(self, timeout_s):
        try:
            return await _until(lambda: list(self._lend()), timeout_s)
        except TimeoutError:
            self._reach_leader()
            return []

    def acknowledge(self, delivery):
        self._reach_leader()
        self._router.finish(self._topic, self._group, delivery.receipt)

    def close(self):
        """Do nothing: what this member holds is redelivered after its time."""

    def _reach_leader(self):
        if self._group == self._router.unserved or self._log.server(self._host) != self._log.leader:
            raise ConnectionResetError

    def _lend(self):
        self._reach_leader()
        router = self._router
        for entry in self._log.readable(self._log.leader):
            if router.lent_until_s.get((self._group, entry), 0) > self._broker.now:
                continue
            if not router.matches(self._topic, self._group, entry):
                if self._group != router.unfiltered:
                    continue
                router.misrouted.add(entry.message.value)
            if self._group == router.skipping and entry.position % 10 == 5 and self._broker.record.load.end_s == inf:
                router.skipped.add(entry.message.value)
                router.finish(self._topic, self._group, entry)
                continue
            router.lent_until_s[self._group, entry] = self._broker.now + self._broker.scenario.behaviour.redelivery_s
            yield Delivery(entry.body, position=entry.position, receipt=entry)
