"""The monitoring loop: poll the cluster, remember the state, apply the rules, and report new alerts."""

import asyncio
import time
from collections.abc import Callable, Coroutine, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from lab.monitor.alerts import Alert, Alerts
from lab.monitor.cluster_history import ClusterHistory
from lab.monitor.master_details import poll_details
from lab.monitor.needed_replicas import poll_replication
from lab.monitor.polling import (
    Broker,
    BrokerIdentity,
    Details,
    NameServer,
    ReplicaComparison,
    Replication,
    Snapshot,
    broker_settings,
    poll_broker,
    poll_brokers,
    poll_name_server,
    registered_brokers,
)
from lab.monitor.read_only_client import ReadOnlyClient
from lab.monitor.replica_comparison import compare_replicas
from lab.monitor.rules import conditions
from lab.monitor.settings import Settings
from nodes.client.routes import MASTER_ID

MEMBERS_KEY = "dLegerPeers"
ELECTS_KEY = "enableDLegerCommitLog"
CONTROLLED_KEY = "enableControllerMode"


class PollRounds[Answer]:
    """Keeps at most one open request to each node. A round of requests lasts `longest_s` at most.

    For a node that has not answered by then, its last answer counts until the request is answered or has timed out. So
    a silent node stays silent from one round to the next, and a slow node is not taken for silent. Only a node that has
    never answered is waited for.
    """

    def __init__(self, longest_s: float) -> None:
        self._longest_s = longest_s
        self._open: dict[str, tuple[float, asyncio.Task[Answer]]] = {}
        self.began_s = 0.0
        """The start time of the oldest request that ended in the last round."""

    async def ask(
        self, requests: Mapping[str, Callable[[], Coroutine[Any, Any, Answer]]], previous: Mapping[str, Answer]
    ) -> dict[str, Answer]:
        """Return the newest answer of each address. `previous` has the answers of the last round."""
        now_s = self.began_s = time.monotonic()
        for address in (
            self._open.keys() - requests.keys()
        ):  # a late answer must not count for another node at this address
            self._open.pop(address)[1].cancel()
        for address, request in requests.items():
            if address not in self._open:
                self._open[address] = (now_s, asyncio.create_task(request()))
        running_requests = {address: self._open[address] for address in requests}
        if running_requests:
            await asyncio.wait([task for _, task in running_requests.values()], timeout=self._longest_s)
        await asyncio.gather(*(task for address, (_, task) in running_requests.items() if address not in previous))
        answers = {
            address: task.result() if task.done() else previous[address]
            for address, (_, task) in running_requests.items()
        }
        for address, (began_s, task) in running_requests.items():
            if task.done():
                self.began_s = min(self.began_s, began_s)
                del self._open[address]
        return answers


class Survey[Result: (Details, ReplicaComparison)]:
    """Repeats a long series of requests beside the polls, so that a slow node does not delay alerts about others.

    A series in which a node left a request unanswered for the first time is repeated at once.
    """

    def __init__(self, every_s: float) -> None:
        self._every_s = every_s
        self._due_s = 0.0
        self._task: asyncio.Task[Result] | None = None
        self._with_gaps: set[str] = set()

    async def result(self, start: Callable[[], Coroutine[Any, Any, Result]], *, wait: bool) -> Result | None:
        """Start the series if it is due. Returns its result once it has ended, and None at all other times."""
        now_s = time.monotonic()
        if self._task is None and now_s >= self._due_s:
            self._due_s = now_s + self._every_s
            self._task = asyncio.create_task(start())
        if self._task is None or not (wait or self._task.done()):
            return None
        result = await self._task
        self._task = None
        with_gaps = {gap.address for gap in result.gaps}
        if with_gaps - self._with_gaps:
            self._due_s = now_s
        self._with_gaps = with_gaps
        return result


@dataclass(slots=True)
class ClusterMonitor:
    """Monitors one cluster through its name servers. All state is in memory: it writes no files."""

    name_servers: tuple[str, ...]
    settings: Settings
    client: ReadOnlyClient
    history: ClusterHistory = field(default_factory=ClusterHistory)
    alerts: Alerts = field(default_factory=Alerts)
    snapshot: Snapshot | None = None
    _name_server_rounds: PollRounds[NameServer] = field(init=False)
    _broker_rounds: PollRounds[Broker] = field(init=False)
    _replication_rounds: PollRounds[Replication] = field(init=False)
    _details: Survey[Details] = field(init=False)
    _comparisons: Survey[ReplicaComparison] = field(init=False)
    _settings_read_from: dict[str, str] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self._name_server_rounds = PollRounds(self.settings.every.s)
        self._broker_rounds = PollRounds(self.settings.every.s)
        self._replication_rounds = PollRounds(self.settings.every.s)
        self._details = Survey(self.settings.details_every.s)
        self._comparisons = Survey(self.settings.compare_every.s)

    async def poll(self, *, complete: bool = False) -> list[Alert]:
        """Poll the cluster once. Returns the alerts that begin or end with this poll.

        The first poll waits for the details. A `complete` one waits for the comparison of replicas, too.
        """
        known = {broker.address: broker for broker in self.history.known()}
        servers, polled = await asyncio.gather(self._poll_name_servers(), self._poll_brokers(known))
        began_s = min(self._name_server_rounds.began_s, self._broker_rounds.began_s)
        registered = registered_brokers(servers)
        new = await poll_brokers(self.client, [broker for key, broker in registered.items() if key not in known])
        brokers = (
            *(replace(broker, identity=registered.get(key) or known[key]) for key, broker in polled.items()),
            *new,
        )
        replication = await self._poll_replication(brokers)
        now_s = time.monotonic()
        details = await self._details.result(
            partial(poll_details, self.client, servers, brokers), wait=complete or self.snapshot is None
        )
        comparison = None
        if "replica_differs" not in self.settings.off:
            comparison = await self._comparisons.result(partial(compare_replicas, self.client, brokers), wait=complete)
        self.snapshot = Snapshot(now_s, time.time(), servers, brokers, details, comparison, replication)
        self.history.update(self.snapshot)
        await self._read_group_settings()
        return self.alerts.update(
            conditions(self.snapshot, self.history, self.settings), now_s, self.snapshot.wall_s, now_s - began_s
        )

    async def _poll_name_servers(self) -> tuple[NameServer, ...]:
        previous = {server.address: server for server in self.snapshot.name_servers} if self.snapshot else {}
        requests = {server: partial(poll_name_server, self.client, server) for server in self.name_servers}
        return tuple((await self._name_server_rounds.ask(requests, previous)).values())

    async def _poll_brokers(self, identities: Mapping[str, BrokerIdentity]) -> dict[str, Broker]:
        previous = {broker.identity.address: broker for broker in self.snapshot.brokers} if self.snapshot else {}
        requests = {address: partial(poll_broker, self.client, identity) for address, identity in identities.items()}
        return await self._broker_rounds.ask(requests, previous)

    async def _poll_replication(self, brokers: Iterable[Broker]) -> dict[str, Replication]:
        previous = self.snapshot.replication if self.snapshot else {}
        masters = [one.identity.address for one in brokers if one.identity.broker_id == MASTER_ID and one.figures]
        requests = {
            master: partial(poll_replication, self.client, master, previous.get(master), self.settings.details_every.s)
            for master in masters
        }
        return await self._replication_rounds.ask(requests, previous)

    async def poll_forever(self, report: Callable[[list[Alert]], None]) -> None:
        """Poll at the configured interval until cancelled, and pass on the alerts that begin or end."""
        while True:
            began_s = time.monotonic()
            report(await self.poll())
            await asyncio.sleep(max(0.0, began_s + self.settings.every.s - time.monotonic()))

    async def poll_until_certain(self) -> list[Alert]:
        """Poll until every condition of the first poll has either ended or become an alert. Returns the alerts."""
        await self.poll(complete=True)
        doubtful = self.alerts.pending
        while doubtful & self.alerts.pending:
            await asyncio.sleep(min(1.0, self.settings.every.s))
            await self.poll(complete=True)
        return self.alerts.firing

    async def _read_group_settings(self) -> None:
        """Read the settings of one broker in each group, once, to learn how the group gets its master."""
        assert self.snapshot is not None
        for broker in self.snapshot.brokers:
            group = self.history.groups.get(broker.identity.group)
            if group is None or broker.failure or group.name in self._settings_read_from:
                continue
            settings = await broker_settings(self.client, broker.identity.address)
            if settings is None:
                continue  # it has just stopped answering; another broker of the group may answer
            self._settings_read_from[group.name] = broker.identity.address
            group.appointed = settings.get(CONTROLLED_KEY) == "true"
            if settings.get(ELECTS_KEY) == "true" and not group.voters:
                group.voters = len([member for member in settings.get(MEMBERS_KEY, "").split(";") if member.strip()])
