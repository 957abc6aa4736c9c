"""The types by which a kind of fault declares what it does to the nodes that it hits, and what it requires. Pure.

Each kind of fault declares this once, in its `Kind`. Plans, the scheduler and the search ask for effects and never
for the name of a fault, and the checkers read the effects from the fault's event. So a new fault whose effects
are among these needs no change there.
"""

from dataclasses import dataclass
from enum import StrEnum


class Effect(StrEnum):
    """One thing that a fault does to its targets. The values stand in histories, so they never change."""

    ENDS_PROCESS = "ends-process"
    """The process is gone from the injection until the healing starts it."""
    RESTARTS_PROCESS = "restarts-process"
    """The process ends in order, and the fault itself starts it again."""
    FREEZES_PROCESS = "freezes-process"
    """The process answers nothing until the healing, and keeps its memory."""
    LIMITS_RESOURCES = "limits-resources"
    """The process is short of CPU time or memory, and may exit."""
    LOSES_UNSYNCED = "loses-unsynced"
    """What the node had written and not synced may be gone."""
    LOSES_STORE = "loses-store"
    """All that the node had stored is gone."""
    CORRUPTS_STORE = "corrupts-store"
    """Bytes that the node had synced are changed."""
    FAILS_DISK = "fails-disk"
    """Writes or syncs fail or never return. What the disk holds stays."""
    SLOWS_DISK = "slows-disk"
    """Syncs succeed late."""
    CUTS_NETWORK = "cuts-network"
    """All packets between the pairs of hosts that the event lists are lost."""
    DEGRADES_NETWORK = "degrades-network"
    """Packets from and to the targets arrive late, if at all."""
    CUTS_REDUNDANT_LINK = "cuts-redundant-link"
    """A host loses one of two network links, which excuses no failure of the service."""
    SHIFTS_CLOCK = "shifts-clock"
    """The wall clock is wrong, which excuses no failure of the service."""
    PROMOTES = "promotes"
    """The target is made the leader without an election, whatever messages it lacks."""
    TRANSFERS_LEADERSHIP = "transfers-leadership"
    """The leader is asked to hand over to the target."""
    ADDS_MEMBER = "adds-member"
    """The target joins a group."""
    REMOVES_MEMBER = "removes-member"
    """The target leaves its group and may be stopped. Its store no longer counts as a copy."""
    ADDS_GROUP = "adds-group"
    """The targets are a group of brokers that gets its first queues of the topic."""
    REMOVES_GROUP = "removes-group"
    """The targets are a group of brokers that gets no more sends, and is stopped. Its stores stay."""
    FINALIZES_UPGRADE = "finalizes-upgrade"
    """The nodes begin to use what their earlier version lacks, which excuses no failure of the service."""
    STOPS_LOAD = "stops-load"
    """The lab's producers begin no send. Nothing happens to the cluster, so this excuses nothing."""
    RUNS_COMMAND = "runs-command"
    """An operator's program runs once, and may act on any node. It excuses only the losses that its event names."""
    ALTERS_TOPIC = "alters-topic"
    """An operator changes a topic, or creates or deletes another one. That alone excuses nothing."""
    ADDS_PARTITIONS = "adds-partitions"
    """The load's topic gets a further partition, to which the lab sends nothing. Consumers may rebalance."""
    CHANGES_CONSUMERS = "changes-consumers"
    """Consumers on the target hosts leave or join their groups in order. The other clients there go on."""
    DISCONNECTS_DATABASE = "disconnects-database"
    """Users' programs lose their connections to servers outside the lab. Nothing happens to the cluster."""
    USER_DEFINED = "user-defined"
    """A user's own code disturbs the targets, which may work badly or exit. That excuses no loss."""


class Need(StrEnum):
    """An ability of the machine, the cluster or the system without which a fault cannot work."""

    OWN_DISK = "own-disk"
    """Each node stores on a file system of its own."""
    FAILING_DISK = "failing-disk"
    """The lab can fail or delay the writes and syncs of these file systems."""
    DISK_WITHOUT_FUSE = "disk-without-fuse"
    """The nodes use these file systems directly, which rules out `FAILING_DISK`."""
    SLOW_LINKS = "slow-links"
    SECOND_LINK = "second-link"
    PORT_FILTER = "port-filter"
    """The network can drop the packets of single ports."""
    OWN_CLOCK = "own-clock"
    """The nodes read a wall clock that the lab can set."""
    RESOURCE_LIMITS = "resource-limits"
    SPARE_NODE = "spare-node"
    SPARE_CONSUMER = "spare-consumer"
    REBALANCING = "rebalancing"
    """The members of a consumer group divide its messages among themselves, however many they are."""
    RUNNING_TARGET = "running-target"
    """The fault waits if the healing that is to start its target is late."""
    PROMOTION = "promotion"
    """The system lets an operator make a follower the leader."""
    HAND_OVER = "hand-over"
    """The system's leader hands over on request."""
    MEMBERSHIP = "membership"
    """The system can add and remove members of a group."""
    BROKER_GROUPS = "broker-groups"
    """Name servers tell the clients which groups of brokers have the topic."""
    FINAL_STEP = "final-step"
    """An upgrade of the system ends with a step that raises the levels of its features."""
    REAL_HOSTS = "real-hosts"
    """Any program can run on the hosts."""
    WATCHED_FILES = "watched-files"
    """The nodes run with a filter that can hold them at a file operation."""
    WATCHED_WRITES = "watched-writes"
    """That filter reports writes, too."""


@dataclass(frozen=True, slots=True)
class Effects:
    """What one fault does and needs. A permanent fault is never healed."""

    does: frozenset[Effect] = frozenset()
    needs: frozenset[Need] = frozenset()
    permanent: bool = False

    @classmethod
    def of(cls, *members: Effect | Need, permanent: bool = False) -> Effects:
        """Build a fault's `Effects` from a mixed list of what it does (`Effect`) and what it requires (`Need`)."""
        does = frozenset(member for member in members if isinstance(member, Effect))
        return cls(does, frozenset(member for member in members if isinstance(member, Need)), permanent)

    def has(self, *members: Effect | Need) -> bool:
        """Tell whether the fault has at least one of these effects or needs."""
        return not (self.does.isdisjoint(members) and self.needs.isdisjoint(members))

    @property
    def changes_members(self) -> bool:
        """Whether the fault changes a replica group's membership.

        It does if it adds or removes a node, or destroys one permanently, so that a spare node must replace it.
        """
        return self.has(Need.MEMBERSHIP) or (self.permanent and self.has(Effect.LOSES_STORE))
