"""Keeps for `lab monitor` what one poll cannot show: earlier members and masters, and how fast a master writes. Pure.

Times are arguments.
"""

from bisect import bisect_right
from collections import Counter, deque
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from lab.monitor.polling import LOG_END, Broker, BrokerIdentity, Details, Gap, Progress, ReplicaComparison, Snapshot
from nodes.client.routes import MASTER_ID

TRACK_MAX: Final = 2000
"""The number of polls for which a master's log position is kept. A lag that goes back further is found by its bytes."""
HOUR_S: Final = 3600.0
_PUTS = "putMessageTimesTotal"
_MEMBERS = "dledgerMembers"
"""The members of a DLedger group today, as brokerlab's own brokers report them."""


@dataclass(frozen=True, slots=True)
class Lag:
    """How far a replica is behind its master. `at_least` says that the real lag is larger, since it began before the
    monitoring did."""

    messages: int
    size: int
    time_s: float
    at_least: bool = False


@dataclass(slots=True)
class LogTrack:
    """The end of a master's log and its number of messages, at each poll."""

    at_s: deque[float] = field(default_factory=lambda: deque(maxlen=TRACK_MAX))
    ends: deque[float] = field(default_factory=lambda: deque(maxlen=TRACK_MAX))
    puts: deque[float] = field(default_factory=lambda: deque(maxlen=TRACK_MAX))

    def add(self, at_s: float, end: float, puts: float) -> None:
        """Add the position of one poll. If the log is shorter than before it is a new log, and the earlier positions
        are dropped."""
        if self.ends and (end < self.ends[-1] or puts < self.puts[-1]):
            self.at_s.clear()
            self.ends.clear()
            self.puts.clear()
        self.at_s.append(at_s)
        self.ends.append(end)
        self.puts.append(puts)

    def is_followed_at(self, end: float) -> bool:
        """Return whether a replica whose log ends at ``end`` has all that the master had one poll earlier."""
        return not self.ends or end >= self.ends[max(0, len(self.ends) - 2)]

    def lag(self, end: float) -> Lag:
        """Return how far a replica is behind whose log ends at ``end``."""
        size = int(self.ends[-1] - end) if self.ends else 0
        if size <= 0:
            return Lag(0, 0, 0.0)
        ends = list(self.ends)
        after = bisect_right(ends, end)
        if after == 0:
            return Lag(int(self.puts[-1] - self.puts[0]), size, self.at_s[-1] - self.at_s[0], at_least=True)
        share = (end - ends[after - 1]) / (ends[after] - ends[after - 1])
        at_s = self.at_s[after - 1] + share * (self.at_s[after] - self.at_s[after - 1])
        puts = self.puts[after - 1] + share * (self.puts[after] - self.puts[after - 1])
        return Lag(round(self.puts[-1] - puts), size, self.at_s[-1] - at_s)


@dataclass(slots=True)
class Group:
    """One broker group: all members that were ever seen, and its master."""

    name: str
    cluster: str = ""
    members: dict[str, BrokerIdentity] = field(default_factory=dict)
    master: str = ""
    answered: bool = False
    """Whether the master has answered every poll since the name servers named it."""
    master_role: str = ""
    """The brokerRole that its master had last; empty if no master has told it."""
    former: str = ""
    changes: deque[float] = field(default_factory=lambda: deque(maxlen=1000))
    track: LogTrack = field(default_factory=LogTrack)
    voters: int = 0
    """The number of members of a DLedger group; 0 for other groups, and while it is unknown."""
    appointed: bool = False
    """Whether controllers appoint the master (5.x)."""

    def changes_within(self, now_s: float, span_s: float = HOUR_S) -> int:
        """Return how often the master has changed within the last `span_s` seconds."""
        return sum(now_s - changed_s <= span_s for changed_s in self.changes)


@dataclass(frozen=True, slots=True)
class Flow:
    """The rates of a consumer group, in messages a second: `came` for new messages, `handled` for consumed ones."""

    came: float
    handled: float


Flowing = tuple[str, str, str, str]
"""Cluster, broker, topic and consumer group."""


@dataclass(slots=True)
class Backlog:
    """The messages that a consumer group has not consumed yet, over all topics."""

    left: int = 0
    growing_since_s: float = 0.0
    oldest_ms: int = 0


class ClusterHistory:
    """Combines the snapshots of all polls, which it takes one after the other."""

    def __init__(self) -> None:
        self.groups: dict[str, Group] = {}
        self.lags: dict[str, Lag] = {}
        """Lags by the address of the replica."""
        self.progress: tuple[Progress, ...] = ()
        self.flows: dict[Flowing, Flow] = {}
        self.backlogs: dict[str, Backlog] = {}
        self._emptied_ms: dict[tuple[str, ...], int] = {}
        """By consumer group and topic: when its backlog was last empty."""
        self.letters: Mapping[tuple[str, str, str], int] = {}
        """Dead letters by cluster, broker group and consumer group."""
        self.dead_letters: dict[str, int] = {}
        self.died_s: dict[str, float] = {}
        """By consumer group: when its last dead letter was added."""
        self.links: dict[str, int] = {}
        self.detail_gaps: tuple[Gap, ...] = ()
        self.comparison = ReplicaComparison()
        self._details_s = 0.0
        self._unconfirmed: tuple[Progress, ...] = ()
        """The last known progress at broker groups that did not report it this time. It still counts for backlogs, so
        that their alerts do not end for lack of an answer."""
        self._has_all_dead_letters = False
        """Whether all masters have reported their dead letters once. Those of any other consumer group are new."""

    def known(self) -> list[BrokerIdentity]:
        """Return all brokers that were ever seen, registered or not."""
        return [identity for group in self.groups.values() for identity in group.members.values()]

    def update(self, snapshot: Snapshot) -> None:
        """Add the snapshot of one poll."""
        for broker in snapshot.brokers:
            self._place(broker, snapshot)
        for group in self.groups.values():
            self._master(group, snapshot)
        if snapshot.details is not None:
            self._details(snapshot, snapshot.details)
        self.comparison = snapshot.comparison or self.comparison
        self._forget_gaps_of_silent_nodes(snapshot)

    def _forget_gaps_of_silent_nodes(self, snapshot: Snapshot) -> None:
        """Other rules report a node that does not answer at all, and its gaps say nothing about it once it is back."""
        alive = {broker.identity.address for broker in snapshot.brokers if not broker.failure}
        alive |= {server.address for server in snapshot.name_servers if not server.failure}
        self.detail_gaps = tuple(gap for gap in self.detail_gaps if gap.address in alive)
        gaps = tuple(gap for gap in self.comparison.gaps if gap.address in alive)
        self.comparison = replace(self.comparison, gaps=gaps)

    def _place(self, broker: Broker, snapshot: Snapshot) -> None:
        identity = broker.identity
        group = self.groups.setdefault(identity.group, Group(identity.group))
        group.cluster = identity.cluster or group.cluster
        if identity.address not in group.members and identity.broker_id is not None:
            replaced = [  # a new broker replaces one that no longer answers
                broker.identity.address
                for broker in snapshot.brokers
                if broker.identity.group == identity.group and broker.identity.broker_id is None and broker.failure
            ]
            if replaced:
                group.members.pop(replaced[0], None)
        group.members[identity.address] = BrokerIdentity(identity.cluster, identity.group, identity.address, None)
        if members := broker.figures.get(_MEMBERS):
            group.voters = members.count(";") + 1

    def _master(self, group: Group, snapshot: Snapshot) -> None:
        mine = [broker for broker in snapshot.brokers if broker.identity.group == group.name]
        master = next((broker for broker in mine if broker.identity.broker_id == MASTER_ID), None)
        if master is not None and not master.failure and master.identity.address != group.master:
            if group.master:
                group.changes.append(snapshot.at_s)
                group.former = group.master
                group.track = LogTrack()
            group.master = master.identity.address
        if replication := snapshot.replication.get(group.master):
            group.master_role = replication.role or group.master_role
        leader = next(
            (broker for broker in mine if broker.identity.address == group.master and not broker.failure), None
        )
        group.answered = leader is not None and (group.answered or leader is master)
        if leader is not None and (end := leader.number(LOG_END)) is not None:
            group.track.add(leader.at_s, end, leader.number(_PUTS) or 0.0)
        for broker in mine:
            end = broker.number(LOG_END)
            if broker.identity.address == group.master or broker.failure or end is None:
                self.lags.pop(broker.identity.address, None)
            else:
                self.lags[broker.identity.address] = group.track.lag(end)

    def _since(self, row: Progress, now_ms: int) -> Progress:
        """Correct the age of a backlog: its messages came after the backlog was last empty, even if the group consumed
        its last message long before."""
        key = (row.cluster, row.broker, row.group, row.topic)
        if not row.left:
            self._emptied_ms[key] = now_ms
            return row
        return replace(row, oldest_ms=max(row.oldest_ms, self._emptied_ms.get(key, 0))) if row.oldest_ms else row

    def _details(self, snapshot: Snapshot, details: Details) -> None:
        self.detail_gaps = details.gaps
        self.links = dict(details.links)
        backlogs: dict[str, Backlog] = {}
        span_s = snapshot.at_s - self._details_s
        self.flows = _flows(self.progress, details.progress, span_s)
        self._unconfirmed = tuple(
            row for row in (*self.progress, *self._unconfirmed) if row.broker in details.without_progress
        )
        unconfirmed_groups = {row.group for row in self._unconfirmed}
        self._details_s = snapshot.at_s
        self.progress = tuple(self._since(row, int(snapshot.wall_s * 1000)) for row in details.progress)
        for row in (*self.progress, *self._unconfirmed):
            group_backlog = backlogs.setdefault(row.group, Backlog(growing_since_s=snapshot.at_s))
            group_backlog.left += row.left
            group_backlog.oldest_ms = min(filter(None, (group_backlog.oldest_ms, row.oldest_ms)), default=0)
        for name, backlog in backlogs.items():
            before = self.backlogs.get(name)
            if before is not None and backlog.left > before.left:
                backlog.growing_since_s = before.growing_since_s
            elif before is not None and backlog.left == before.left and name in unconfirmed_groups:
                backlog.growing_since_s = before.growing_since_s + span_s  # this time counts neither way
        self.backlogs = backlogs
        self.letters = details.dead_letters
        letters: Counter[str] = Counter()
        for (_, _, name), count in details.dead_letters.items():
            letters[name] += count
        for name, count in letters.items():
            before_count = self.dead_letters.get(name, 0 if self._has_all_dead_letters else None)
            if before_count is not None and count > before_count:
                self.died_s[name] = snapshot.at_s
            self.dead_letters[name] = max(count, before_count or 0)
        self._has_all_dead_letters |= snapshot.registered and not details.gaps and not details.without_progress


def _flows(before: Iterable[Progress], now: Iterable[Progress], span_s: float) -> dict[Flowing, Flow]:
    """Return the rates between two polls. Offsets that went back, as after a reset, count as 0."""
    former = {(row.cluster, row.broker, row.topic, row.group): row for row in before}
    flows = {}
    for row in now:
        key = (row.cluster, row.broker, row.topic, row.group)
        if (last := former.get(key)) is not None and span_s > 0:
            came = row.end - last.end
            handled = (row.end - row.left) - (last.end - last.left)
            flows[key] = Flow(max(0, came) / span_s, max(0, handled) / span_s)
    return flows
