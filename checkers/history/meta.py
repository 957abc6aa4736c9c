"""Parses a history's first event (`meta`), which describes the run: its cluster, its load, and the checks' limits."""

from typing import Any, Final

import msgspec

from checkers.declarations.bounds import Bounds as Bounds
from checkers.declarations.claims import Abilities, Claims, with_typed_remedies
from checkers.declarations.client_departures import ClientDeparture
from checkers.declarations.words import Words
from checkers.declarations.workload_traits import Traits
from checkers.history.event import FORMAT
from checkers.history.older_meta import (
    FEATURES_OF_FORMAT_2,
    lacks_min_in_sync,
    upgraded_meta,
    with_claims_about_service,
    with_rerouting,
)


class GroupMeta(msgspec.Struct, frozen=True):
    """The claims as they apply to one broker group. `copies` is the number of replicas, the primary included, that have
    a message before SEND_OK.

    `role` is the brokerRole of its first masters, `promoted` the one that a slave gets when it is promoted: a role, or
    `same` for that of the masters. It is empty in older recordings.

    A partition of another system is a group, too, so a node may be in several. `needed_replicas` and `needed_roles` say
    how many of its replicas, and how many nodes of other roles, must work for sends to succeed.
    """

    nodes: list[str] = msgspec.field(default_factory=list)
    copies: int = 1
    flush: str = "ASYNC_FLUSH"
    role: str = "ASYNC_MASTER"
    promoted: str = ""
    voters: list[str] = msgspec.field(default_factory=list)
    learners: list[str] = msgspec.field(default_factory=list)
    quorum: int | None = None
    elects: str | None = None
    unclean: bool = False
    partial: bool = False
    needed_replicas: int | None = None
    needed_roles: dict[str, int] = msgspec.field(default_factory=dict)
    claims: Claims | None = None
    """Set if its own settings promise something else than the cluster's claims, which hold for all groups."""

    @property
    def is_synced(self) -> bool:
        """Whether an acknowledgement waits until the promised copies are synced to disk."""
        return self.flush == "SYNC_FLUSH"

    @property
    def electors(self) -> list[str]:
        """Return the nodes that vote. If the run does not name them, these are all nodes except learners."""
        return self.voters or [node for node in self.nodes if node not in self.learners]

    @property
    def votes(self) -> int:
        """Return how many votes it takes to elect a leader and to commit."""
        return self.quorum if self.quorum is not None else len(self.electors) // 2 + 1


class Progress(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What progress-with-quorum demands: after `grace_s` seconds in which a quorum was available, a success in every
    `window_s` seconds.

    A grace period above `GRACE_MOST_S` could hide stalls, so `because` must name the timers that require it.
    """

    grace_s: float = 5.0
    window_s: float = 3.0
    because: str = ""


GRACE_MOST_S: Final = 5.0


class StartedSetting(msgspec.Struct, frozen=True):
    """The value of a setting with which a cluster began."""

    name: str
    value: str
    source: str  # for people: "the default", "--set", or a file and a line
    role: str | None = None  # the only role that has this value
    node: str | None = None  # the only node that has it
    origin: str = ""  # "file" for a user's configuration file


class Started(msgspec.Struct, frozen=True):
    """When and how the run was started.

    `clock_ns` is the machine's monotonic clock at time 0 of the history; the nodes' logs use that clock, too. `utc` is
    the date (ISO 8601).
    """

    clock_ns: int | None = None
    utc: str = ""
    command: str = ""
    settings: list[StartedSetting] = msgspec.field(default_factory=list)
    """Those that decide, and all that were given; empty in older recordings."""


class Routing(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Timers of the name servers and of registration, seconds; the defaults are RocketMQ's own."""

    register_s: float = 30.0
    refresh_s: float = 30.0
    expiry_s: float = 120.0
    scan_s: float = 10.0
    slack_s: float = 2.0

    @property
    def up_s(self) -> float:
        """Return the time after which a name server must list a new leader."""
        return self.register_s + self.slack_s

    @property
    def dead_s(self) -> float:
        """Return the time after which a name server must have removed a dead broker."""
        return self.expiry_s + self.scan_s + self.slack_s


class Offsets(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """What a committed consumer offset promises: it is never lost (`durable`), or moves back by `max_rollback`
    messages.

    If the run does not say (None), a fault excuses the loss of all offsets, except in groups that elect their leaders.
    """

    durable: bool | None = None
    max_rollback: int | None = None


class Gates(msgspec.Struct, frozen=True):
    """The least activity that a run needs before it may be valid, as counts and as ratios from 0 to 1.

    `send_ok` and `deliveries` over the whole run; `warm_send_ok` before the first fault and `recovered_send_ok` after
    the last heal, both per broker group; `attempts_per_fault` sends tried during each fault; `info_ratio` is the
    largest share of unknown outcomes outside fault windows. `faults_with_risk` faults of brokers, or all if there are
    fewer, must have put messages at risk. In a workload without messages, writes take the place of sends and reads
    that of deliveries, and `ok_per_fault` writes must succeed during each fault.
    """

    send_ok: float = 100
    deliveries: float = 100
    warm_send_ok: float = 20
    recovered_send_ok: float = 20
    attempts_per_fault: float = 20
    info_ratio: float = 0.05
    faults_with_risk: float = 1
    ok_per_fault: float = 10


ODD_SETTING: Final = "effective-settings"
"""The pattern of a `log-pattern` event about a setting that a node did not confirm."""
APPLICATION: Final = "application"
"""The workload of a run in which a user's own program sent the messages. Its output says which were acknowledged."""

GATE_NAMES: Final = Gates.__struct_fields__
"""The names of the gates that a plan may set."""


class Meta(msgspec.Struct, frozen=True, dict=True):
    """The value of the `meta` event.

    `settings` has the properties of the masters that decide what SEND_OK promises, as far as they were set. It is None
    in older recordings. `programs` has the names of a user's programs in the order of their process numbers.
    """

    format: int = 1
    run: str = ""
    mode: str = "master-slave"
    workload: str = "queue"
    system: str = ""
    client: str = ""
    client_departures: tuple[ClientDeparture, ...] = ()
    seed: Any = None
    groups: dict[str, GroupMeta] = msgspec.field(default_factory=dict)
    name_servers: list[str] = msgspec.field(default_factory=list)
    topics: dict[str, dict[str, int]] = msgspec.field(default_factory=dict)
    consumer_groups: list[str] = msgspec.field(default_factory=list)
    threads: int = 0
    late_threads: list[int] = msgspec.field(default_factory=list)
    """The threads whose clients start during the load."""
    operation_timeout_ns: int = 3_000_000_000
    rate: float | None = None
    gates: dict[str, float] = msgspec.field(default_factory=dict)
    bounds: Bounds = msgspec.field(default_factory=Bounds)
    required: list[str] = msgspec.field(default_factory=list)
    not_applicable: dict[str, str] = msgspec.field(default_factory=dict)
    expected_faults: dict[str, int] = msgspec.field(default_factory=dict)
    missing_causes: dict[str, str] = msgspec.field(default_factory=dict)
    """By the id of a fault that waits for a moment, a further fault that would cause this moment."""
    skip_missed: bool = False
    """Whether the plan allows faults to be skipped. A run in which all were skipped cannot be valid."""
    promise: str = ""
    settings: dict[str, str] | None = None
    weakened: list[str] = msgspec.field(default_factory=list)
    flaws: list[str] = msgspec.field(default_factory=list)
    addresses: dict[str, str] = msgspec.field(default_factory=dict)
    hosts: dict[str, str] = msgspec.field(default_factory=dict)
    clients: list[str] = msgspec.field(default_factory=list)
    programs: list[str] = msgspec.field(default_factory=list)
    programs_wait_for: str = ""
    """What these programs must wait for to get the promise of the lab's client, if they may ask for less."""
    program_habits: list[str] = msgspec.field(default_factory=list)
    """Sentences about how the programs were seen to send, so that an acknowledgement promises less."""
    apart: bool = False
    zones: dict[str, list[str]] = msgspec.field(default_factory=dict)
    """The hosts of each availability zone, if the plan has zones."""
    simulated: bool = False
    progress: Progress = msgspec.field(default_factory=Progress)
    routing: Routing = msgspec.field(default_factory=Routing)
    offsets: Offsets = msgspec.field(default_factory=Offsets)
    started: Started = msgspec.field(default_factory=Started)
    claims: Claims = msgspec.field(default_factory=Claims)
    """What the system claims. `parse_meta` translates older recordings."""
    why_claims_are_guessed: str = ""
    """Set if that translation does not know the system."""
    has_unknown_minimum: bool = False
    """A leader with an in-sync set may answer alone, and the claims do not tell when it must refuse sends."""
    words: Words = msgspec.field(default_factory=Words)
    """`parse_meta` fills them in for older recordings."""
    roles: dict[str, list[str]] = msgspec.field(default_factory=dict)
    """The nodes of each role; empty in older recordings."""
    supervised: list[str] = msgspec.field(default_factory=list)
    """The nodes that are started again whenever they exit."""
    invisible_ns: int = 0
    """Set if the clients use gRPC: how long a received message is invisible."""
    time_limit_ns: int = 0
    """How long sends were due, from the beginning of the load; 0 if the run does not say."""
    start_s: float = 10.0
    """How long a node may take on a busy machine from its start to its first answer. One that takes longer hangs."""
    delay_ns: int = 0
    """The delay of every message of the load."""
    handling_ns: int | None = None
    """How long a consumer works on each message; None if the plan does not say."""
    route_poll_s: float | None = None
    """How long producers may keep a route that has failed; None if the system has no routes, or does not say."""
    stores_in_memory: bool = False
    timer_slack_ns: int = 0
    tcp: str = "fast-heal"
    """The plan's `cluster.tcp`. With "linux" a request may arrive long after a cut."""
    unheld: list[str] = msgspec.field(default_factory=list)
    """Demands of the meta event that no check enforces any more."""
    traits: Traits = msgspec.field(default_factory=Traits)
    """How the workload differs from plain sends."""

    @property
    def abilities(self) -> Abilities:
        """Return what the system reports and guarantees."""
        return self.claims.abilities

    def claims_of(self, group: GroupMeta) -> Claims:
        """Return what an acknowledgement of one group promises, and the remedies for it."""
        return group.claims or self.claims

    def unknown_abilities_text(self) -> str:
        """Return why the claims are only a guess; empty if they are not."""
        return self.why_claims_are_guessed

    @property
    def subject(self) -> str:
        """The name of the test whose programs have sent the messages, or without a test the names of the programs.
        Empty for the lab's own load."""
        if not self.traits.from_programs:
            return ""
        names = dict.fromkeys(name.rpartition("-")[0] for name in self.programs if "-" in name)  # as in billing.py-2
        return self.run if self.started.command.startswith("pytest ") or not names else ", ".join(names)

    @property
    def observed_words(self) -> Words:
        """The words for sentences that count recorded sends. Only a user's programs have seen the answers to theirs, so
        those have no name."""
        return msgspec.structs.replace(self.words, acknowledgement="") if self.traits.from_programs else self.words

    @property
    def send_word(self) -> str:
        """The noun for a row of `Sends`: a workload without messages has writes."""
        return "send" if self.traits.sends_messages else "write"

    @property
    def client_resends(self) -> bool:
        """Whether any send may have had several attempts, although it names one."""
        return self.claims.resends

    @property
    def allows_copies(self) -> bool:
        """Whether a message may be stored any number of times: the client library resends by itself, or brokers store
        it at least once, when its transaction is committed or its time has come."""
        return self.claims.resends or self.brokers_enqueue_later

    @property
    def brokers_enqueue_later(self) -> bool:
        """Whether brokers put a message into its queue some time after its send, and at least once."""
        is_checked_back = self.traits.in_transactions and self.claims.transactions == "checked-back"
        return is_checked_back or self.traits.is_delayed

    @property
    def has_transactions(self) -> bool:
        """Whether the load sends its messages in transactions."""
        return self.traits.in_transactions

    def entry_nodes(self) -> list[str]:
        """Return the nodes from which clients learn who leads: the name servers, or all nodes of a system without."""
        if self.abilities.has_name_servers:
            return self.name_servers
        return list(dict.fromkeys(node for group in self.groups.values() for node in group.nodes))

    def node_at(self, address: str) -> str | None:
        """Return the node with this address or name; None if the run does not have it."""
        if address in self.addresses:
            return self.addresses[address]
        known = any(address in group.nodes for group in self.groups.values())
        return address if known else None

    def host_of(self, node: str) -> str:
        """Return the host that a node runs on; if the run does not say, the host has the name of the node."""
        return self.hosts.get(node, node)

    def group_of_node(self, node: str) -> str | None:
        """Return the first group that has a replica on a node; None if there is none."""
        return next((name for name, group in self.groups.items() if node in (*group.nodes, *group.learners)), None)

    def stores_data(self, node: str) -> bool:
        """Tell whether a node keeps data on its disk; every node does unless the claims say otherwise."""
        return self.claims.storing_roles is None or self.role_of(node) in self.claims.storing_roles

    @property
    def recovery_ns(self) -> int:
        """Return for how long after a fault or a restart operations may stay without an answer."""
        return round(self.claims.recovery_s * 1e9)

    def role_of(self, node: str) -> str:
        """Return the role of a node; empty if the run does not say."""
        return next((role for role, nodes in self.roles.items() if node in nodes), "")

    def elects(self, group: str) -> str:
        """Return how a group gets its next leader: by the election of a `majority`; as a replica that is `in-sync`, or
        `any` replica, that the system chooses; `by-hand`; or `never`. A `leaderless` group needs none."""
        group_meta = self.groups.get(group)
        if group_meta is not None and group_meta.elects is not None:
            return group_meta.elects
        return self.claims.successor

    def gate_values(self) -> Gates:
        """Return the gates of this run: the defaults, overridden by what the run set; unknown names are left out."""
        return Gates(**{name: value for name, value in self.gates.items() if name in GATE_NAMES})

    def queues(self) -> list[str]:
        """Return the names of all queues the run was configured with, `topic/group/number`."""
        return [
            f"{topic}/{group}/{number}"
            for topic, groups in self.topics.items()
            for group, count in groups.items()
            for number in range(count)
        ]


class MetaError(ValueError):
    """The meta event cannot be read; the message names the field."""


class NewerFormatError(MetaError):
    """The history has a format that only a later version knows."""


class _Format(msgspec.Struct, frozen=True):
    """The keys of the meta event that are read first, since a later version may have changed all others."""

    format: int = 1
    features: frozenset[str] | None = None


def _check_format(stated: _Format) -> None:
    """Raise `MetaError` unless this version can judge a history of that format."""
    if not 1 <= stated.format <= FORMAT:
        error = NewerFormatError if stated.format > FORMAT else MetaError
        raise error(f"the history is of format {stated.format}; this program reads formats 1 to {FORMAT}")
    if (stated.features or frozenset()) - FEATURES_OF_FORMAT_2:
        raise NewerFormatError("the history uses features of a later version")


def _with_typed_claims(group: Any) -> Any:
    has_claims = isinstance(group, dict) and isinstance(group.get("claims"), dict)
    return group | {"claims": with_typed_remedies(group["claims"])} if has_claims else group


def parse_meta(value: Any) -> Meta:
    """Read the meta event's value; raises `MetaError`."""
    try:
        _check_format(msgspec.convert(value, _Format))
        value = upgraded_meta(value)
        if isinstance(value["claims"], dict):
            value = value | {"claims": with_typed_remedies(value["claims"])}
        if isinstance(groups := value.get("groups"), dict):
            value = value | {"groups": {name: _with_typed_claims(group) for name, group in groups.items()}}
        meta = msgspec.convert(value, Meta)
    except msgspec.ValidationError as error:
        raise MetaError(f"the meta event is malformed: {error}") from error
    claims = with_rerouting(with_claims_about_service(meta.claims, meta.client), meta.system, meta.progress.because)
    return msgspec.structs.replace(meta, claims=claims, has_unknown_minimum=lacks_min_in_sync(claims))
