"""`Claims`: the guarantees that a broker gives with the settings of one run, such as what an acknowledgement means.

Every broker's driver writes one `Claims` into the history; it also says what the broker reports about itself. The
checks, the explanations and the faults of a search read it, and never ask which broker or which mode was tested. A
claim explains a loss, and never excuses it; only a message that a `Limit` has removed is not lost.
"""

from typing import Any, Final, Literal

import msgspec

from checkers.declarations.loss_bounds import Outlook, Purpose, Quorum
from checkers.declarations.remedy import Remedy as Remedy
from checkers.declarations.vendor_differences import VendorClaims

Successor = Literal["majority", "in-sync", "any", "by-hand", "never", "leaderless"]
"""Who leads after a leader has failed: a replica that has all that a majority has, one that is in sync, or any replica;
one that an operator promotes; or nobody. A leaderless group needs no leader."""
Transactions = Literal["checked-back", "atomic", "not-atomic"]
"""What a transaction means. A checked-back one has one message, which is stored at least once when the broker has
learnt or asked for the producer's decision. The others have several messages, and are decided by their commit. If its
outcome is unknown, an atomic one is there wholly or not at all."""
ELECTED: Final = ("majority", "in-sync", "any")
_FLAT_REMEDIES: Final = ("to_acknowledge_late", "to_keep_progress", "to_stop_eviction", "to_be_atomic")
"""The remedies that format 1 of histories stores in their flat form."""


class Abilities(msgspec.Struct, frozen=True, omit_defaults=True):
    """What a system reports and guarantees, apart from the copies of a message."""

    reports_terms: bool = False
    """A status names the node's role as leader or follower, and its term. Otherwise it is that of an appointed node."""
    one_leader_per_term: bool = False
    """No two nodes lead a group in one term."""
    durable_terms: bool = False
    """A node syncs its term and reports it together with its role, and the records of a log carry their terms.
    Otherwise terms are only as durable as messages, and a status may have read role and term at different times."""
    commits_by_majority: bool = False
    """Groups are Raft groups: every acknowledgement promises a majority, and all replicas report commit positions."""
    reads_committed: bool = False
    """A change of the leader never takes back a message that was read, even if it was not acknowledged."""
    keeps_consumer_offsets: bool = False
    """Committed consumer offsets survive faults, unless the run says otherwise."""
    owes_progress: bool = False
    """The run says which nodes a send needs, so progress can be demanded while these work."""
    acknowledgements_name_node: bool = False
    """An acknowledgement names the node that gave it, unless it passed a proxy."""
    acknowledgements_name_term: bool = False
    """An acknowledgement names the term in which it was given, where the release can tell."""
    has_positions: bool = True
    """Each message has a position in its queue."""
    dense_positions: bool = False
    """The messages of a queue have consecutive positions."""
    has_name_servers: bool = False
    """Clients learn from name servers who leads. Otherwise they ask any broker."""
    consumers_read_in_order: bool = False
    """One member of a consumer group at a time reads a queue, from one position to the next. Otherwise members may
    share a queue, and get old messages among new ones."""
    reads_wait_for_messages: bool = False
    """A read stays open until a message arrives, so its duration says nothing about the server's speed."""
    dumps_logs: bool = False
    """The dump of a replica is its log, with commit position, terms and index. Otherwise it is a list of messages."""
    ready_when_answering: bool = False
    """A node that answers has finished its start. Otherwise it may replay its log behind an open port."""
    stores_need_evidence: bool = False
    """The nodes may keep data where no fault of a disk reaches it, so the run has to show where the messages lay."""
    steady_without_faults: bool = False
    """The nodes are the lab's own, whose memory, descriptors and response times must not grow in a calm run."""


class Limit(msgspec.Struct, frozen=True, omit_defaults=True):
    """A setting, with its value, by which each queue removes its oldest messages.

    A message stays until there are `messages` newer ones, or for `age_s` after it was sent. A limit of bytes is given
    as the number of the load's messages that fit.
    """

    setting: str
    messages: int | None = None
    age_s: float | None = None


class Repair(msgspec.Struct, frozen=True, kw_only=True):
    """A state in which a node refuses to start after a crash, and for which the vendor documents a repair."""

    sign: str
    """A part of the log line with which the node refuses."""
    procedure: str
    """What the operator has to do."""
    source: str
    """Where the vendor says so."""
    after_kill: bool = False
    """True if the vendor expects this state also after a kill, and not only after a power cut."""

    def fits(self, line: str, *, has_lost_power: bool) -> bool:
        """Return whether a node that has refused to start with this line is in that state."""
        return self.sign in line and (has_lost_power or self.after_kill)


class Cleanup(msgspec.Struct, frozen=True):
    """When nodes delete their oldest files, whatever the topic's limits are: from an age of `age_s` on, and at any age
    if more than `disk_share` of their disk is used. Unlike a `Limit`, it only leaves a missing message undecided."""

    age_s: float
    disk_share: float | None = None


class ConsumerTimer(msgspec.Struct, frozen=True):
    """The longest time until another consumer gets what a frozen one holds, and the setting for it, if known."""

    seconds: float
    setting: str = ""


class PeriodicCopy(msgspec.Struct, frozen=True, kw_only=True):
    """Followers copy some of the leader's state by a timer, apart from its log, so that state may be ahead of their
    logs. The progress of delayed messages is an example."""

    period_s: float
    log_port: int
    """The port through which only the log is copied."""


class ReturnProcedure(msgspec.Struct, frozen=True, kw_only=True):
    """What an operator must do before a former leader returns, in a system whose nodes do not repair their logs."""

    returns: str
    """The value of a plan's ``cluster.returns`` that carries it out."""
    done: str
    """A sentence about what the lab then does, with the place in the manual."""
    risk: str
    """A sentence about what is known to happen without it."""
    to_lengthen_tail: dict[str, str] = msgspec.field(default_factory=dict)
    """Settings with which a leader without followers stores sends at their full rate. They change no promise."""


class Claims(msgspec.Struct, frozen=True, kw_only=True):
    """What a system claims; all of it is known before its cluster starts. The defaults claim the least."""

    by: str = ""
    """The system file on whose word all this rests; empty if the lab itself knows the system."""
    abilities: Abilities = msgspec.field(default_factory=Abilities)

    # --- What an acknowledgement promises.
    replicas: int = 1
    """How many nodes hold one group; of groups with different sizes, the largest. The cluster may have more nodes."""
    copies: int = 1
    """How many replicas have a message at least, when it is acknowledged."""
    all_in_sync: bool = False
    """An acknowledgement waits for every replica that is in sync. These may become as few as `copies`."""
    min_in_sync: int = 0
    """New sends are refused with fewer replicas in sync. It is given only where that is no number of `copies`, since a
    leader confirms the sends that already wait once its followers have dropped out."""
    written: bool = False
    """The copies survive a kill of their processes."""
    synced: bool = False
    """The copies survive a power cut."""
    leader_synced: bool = False
    """The leader's copy does, even if the others do not."""
    successor: Successor = "never"
    restarted_need_leader: bool = False
    """A replica that was killed may not lead before it has caught up with a leader, which may still be away."""
    serves_during_partial_cuts: bool | None = None
    """A group with a connected quorum serves even during a one-way or partial cut between its voters. Otherwise it
    owes service only after the healing. None counts as False."""
    may_split: bool = False
    """A replica that was cut off or paused may lead beside the leader. The messages of one side are then discarded."""
    followers_restart_empty: bool = False
    """A follower that is restarted discards its copy, and gets only the messages that are sent from then on."""
    resends: bool = False
    """The client library may send a message again within one send, which the history does not show."""
    replication_port: int | None = None
    """The port through which followers copy, if the same nodes elect through another one."""
    transactions: Transactions = "checked-back"
    """What the transactions of the load mean, if it has any."""

    # --- Times, in seconds.
    election_s: float = 0.0
    """How long a failover may take."""
    recovery_s: float = 0.0
    """For how long after a fault or a restart operations may stay without an answer."""
    consumer_delay_s: float | None = None
    """How much longer than that the timers of the client library may keep consumers waiting; None if not stated."""
    lag_s: float = 0.0
    """How long a leader may wait for a silent follower before it counts that as out of sync."""
    rerouting_s: float = 0.0
    """For how long the other nodes may pass sends on to a silent leader, even if they have elected another."""
    rerouting_setting: str = ""
    """The setting that decides it."""
    redelivery_s: float | None = None
    """The longest time until another consumer gets what a dead one held."""
    periodic_copy: PeriodicCopy | None = None
    """None if followers get everything through the log."""

    # --- Where messages are.
    storing_roles: list[str] | None = None
    """The roles whose nodes keep data on their disks; None if all do."""
    ephemeral: bool = False
    """Some nodes return from a planned restart with an empty store, as replaced pods do."""
    consuming_removes: bool = False
    """The consumer group takes messages out of the queue, so the final read finds only those that are left."""
    escape_setting: str = ""
    """The setting, with its value, by which a group without its leader releases held messages in another group."""
    pops_singly: bool = False
    """Each request of a consumer removes one message, and the server sends none ahead."""
    idle_limit: Limit | None = None
    """After its `age_s` without a consumer, the server discards the waiting messages."""
    retention_setting: str = ""
    """The setting that says when old messages are deleted."""
    limits: list[Limit] = msgspec.field(default_factory=list)
    """The limits that are set for the load's topic."""
    cleanup: Cleanup | None = None
    """What else deletes old messages. If it is None despite a `retention_setting`, that is not known."""

    # --- What a node has after a crash.
    metadata_synced: bool | None = None
    """Whether a node syncs its topics and the files that it needs to start, if it writes these apart from the messages
    and whatever the settings say. None: they are only as durable as an acknowledged message."""
    groups_expire: bool = False
    """The server deletes a consumer group that was idle for some time."""
    repairs: list[Repair] = msgspec.field(default_factory=list)
    """A failed start that fits one of these is no finding."""

    # --- What to change after a loss. A remedy is empty if none is known, and None if the acknowledgement waits.
    to_copy: Remedy | None = None
    """For a copy on the next leader."""
    to_copy_after_promotion: Remedy | None = None
    """The same for a leader that an operator has promoted, which may have other settings than the first one."""
    to_copy_despite_lag: Remedy = msgspec.field(default_factory=Remedy)
    """With it, such a leader as `min_in_sync` describes waits for followers that have dropped out, too."""
    to_sync: Remedy | None = None
    """For the disk."""
    to_write: Remedy | None = None
    """For a loss by a kill."""
    to_acknowledge_late: Remedy = msgspec.field(default_factory=Remedy)
    """With it, a message is acknowledged only after its handling."""
    to_keep_progress: Remedy = msgspec.field(default_factory=Remedy)
    """With it, a consumer group goes past no message that it has not received."""
    to_stop_eviction: Remedy = msgspec.field(default_factory=Remedy)
    """With it, a node that lacks memory refuses messages instead of dropping stored ones."""
    to_be_atomic: Remedy = msgspec.field(default_factory=Remedy)
    """With it, a request that arrives late ends no later transaction."""
    edits: dict[str, str] = msgspec.field(default_factory=dict)
    """For each advised setting that no option changes, a sentence with the line to add to the user's files."""
    vendor_advice: dict[str, str] = msgspec.field(default_factory=dict)
    """For each advised setting against which the vendor advises, a sentence with what the vendor recommends."""
    needed_releases: dict[str, str] = msgspec.field(default_factory=dict)
    """For each advised setting that only some releases of the servers or clients have, a clause that names them."""
    restart_hazards: dict[str, str] = msgspec.field(default_factory=dict)
    """For each KEY=VALUE that loses messages if a restart deploys it, a clause with the harm and what avoids it."""

    # --- Limits.
    untried_faults: dict[str, str] = msgspec.field(default_factory=dict)
    """Kinds of faults that a search leaves out whatever the copies allow, each with the reason."""
    operated_faults: dict[str, str] = msgspec.field(default_factory=dict)
    """Kinds of faults after which the lab does the work of an operator, each with a sentence that says what it does."""
    caveats: list[str] = msgspec.field(default_factory=list)
    """Sentences about the cluster or the run that every reader of the verdict must know."""
    differences: list[str] = msgspec.field(default_factory=list)
    """Sentences that say why the tested cluster is not the one that the user described. With any, no run is valid."""
    vendor: VendorClaims | None = None
    """Set if the nodes only imitate a vendor's servers."""

    # --- What only assessments, audits and searches read, and a history does not store.
    leads_after_restart: bool | None = None
    """Whether a leader that is restarted before a failover goes on leading, without an election; None if unknown."""
    spreads_leaders: bool = False
    """A follower of one partition may lead another."""
    consumer_timer: ConsumerTimer | None = None
    """None if the system has no consumer groups. It is given whether or not the load has one."""
    to_retry_safely: Remedy = msgspec.field(default_factory=Remedy)
    """With it, producers repeat a send without an answer, and the system promises to store it only once."""
    to_redeliver_sooner: Remedy = msgspec.field(default_factory=Remedy)
    """With it, consumers go on within seconds after a fault. It changes no promise."""
    to_drop_followers_sooner: Remedy = msgspec.field(default_factory=Remedy)
    """With it, `lag_s` is a few seconds, and ends before a failover does. It changes no promise."""
    assigns_partitions: bool = False
    """A partition belongs to one consumer of a group, which loses it after a silence of `redelivery_s`."""
    to_confirm_progress: Remedy = msgspec.field(default_factory=Remedy)
    """With it, the server confirms each acknowledgement of a consumer, and promises to keep it."""
    consumers_can_reject: bool = False
    """The load's consumers can reject a message, and the system promises to deliver it again."""
    route_expiry_s: float = 0.0
    """For how long name servers may go on listing a silent broker."""
    start_needs_last_node: bool = False
    """After all nodes were down, none finishes its start before the one that stopped last is back."""
    replaces_former_store: bool = False
    """At a promotion the lab can empty the former leader's store, or give it a copy of its successor's."""
    topic_copy_s: float = 0.0
    """How long a follower that began empty may lack the topic although it has all messages, which no status shows."""
    weak_answer_s: float = 0.0
    """After so long without its followers, a leader answers sends with a status that is no acknowledgement, and that
    client libraries do not report as an error. 0 if it never does."""
    to_answer_weakly: Remedy = msgspec.field(default_factory=Remedy)
    """If this cluster gives no such answers, the mode and settings with which the same system does."""
    return_procedure: ReturnProcedure | None = None
    """None if a former leader may return with its store."""
    outlook: Outlook = msgspec.field(default_factory=Outlook)
    """What forecasts need beyond all this."""

    @property
    def needed_replicas(self) -> int:
        """How many replicas must work for a new send to be acknowledged."""
        return max(self.copies, self.min_in_sync)

    @property
    def strength(self) -> tuple[int, bool, bool, int]:
        """A key that orders claims by how much an acknowledgement promises."""
        return self.needed_replicas, self.leader_synced, self.written, self.copies

    @property
    def quorums(self) -> tuple[Quorum, ...]:
        """Those of the outlook, or else the one that follows from the copies."""
        return self.outlook.quorums or (Quorum(Purpose.SENDS, "replica", self.replicas, self.needed_replicas),)

    @property
    def fails_over(self) -> bool:
        """Whether another replica takes over by itself from a leader that fails."""
        return self.replicas > 1 and self.successor in ELECTED

    @property
    def lagging_may_lead(self) -> bool:
        """Whether a follower may take over that lacks what its leader has acknowledged alone. Where every replica in
        sync must confirm, such a follower has dropped out before."""
        is_excluded = self.successor == "in-sync" and self.all_in_sync
        return self.replicas > 1 and self.successor in (*ELECTED, "by-hand") and not is_excluded

    @property
    def restart_forces_election(self) -> bool:
        """Whether a leader loses its leadership by a crash, however soon it is back."""
        is_stated = self.leads_after_restart is False or self.restarted_need_leader
        return self.fails_over and (self.successor == "majority" or is_stated)

    @property
    def has_comparable_followers(self) -> bool:
        """Whether several followers copy one log in order, so that the longest has all that any of them has."""
        return self.replicas > 2 and self.abilities.dumps_logs

    @property
    def successor_has_all(self) -> bool:
        """Whether a new leader has every acknowledged message, as long as no copy is destroyed."""
        if self.successor == "in-sync":
            return self.fails_over and (self.all_in_sync or self.copies >= self.replicas)
        return self.fails_over and self.successor == "majority" and self.copies > 1

    def to_json(self) -> dict[str, Any]:
        """Return the claims as a history stores them."""
        stored = msgspec.to_builtins(self)
        del stored["outlook"], stored["leads_after_restart"], stored["spreads_leaders"], stored["consumer_timer"]
        del stored["replaces_former_store"], stored["topic_copy_s"], stored["return_procedure"]
        del stored["to_retry_safely"], stored["to_redeliver_sooner"], stored["consumers_can_reject"]
        del stored["to_confirm_progress"], stored["weak_answer_s"], stored["to_answer_weakly"]
        del stored["route_expiry_s"], stored["start_needs_last_node"]
        del stored["to_drop_followers_sooner"], stored["assigns_partitions"]
        optional = ("ephemeral", "may_split", "followers_restart_empty", "idle_limit", "groups_expire", "repairs")
        for name in (*optional, "cleanup", "periodic_copy", "needed_releases", "vendor", "escape_setting"):
            if not stored[name]:
                del stored[name]
        for name in ("metadata_synced", "serves_during_partial_cuts", "consumer_delay_s"):
            if stored[name] is None:
                del stored[name]
        if not self.rerouting_s:
            del stored["rerouting_s"], stored["rerouting_setting"]
        if not self.min_in_sync:
            del stored["min_in_sync"], stored["to_copy_despite_lag"]
        return {**stored, **{name: getattr(self, name).to_table() for name in _FLAT_REMEDIES}}


def with_typed_remedies(stored: dict[str, Any]) -> dict[str, Any]:
    """Return the claims of a history in the form that msgspec converts to `Claims`. Raises msgspec.ValidationError."""
    tables = {name: msgspec.convert(stored.get(name, {}), dict[str, str]) for name in _FLAT_REMEDIES}
    return stored | {name: Remedy.from_table(table) for name, table in tables.items()}
