"""The types that declare a scripted fault scenario of `lab search`: its faults, its needs, and how to see it occur."""

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum
from typing import Final

from checkers.declarations.claims import Claims
from lab.plan.plan import FaultStep, Load
from lab.plan.schedules.admin_operations import is_operation
from lab.plan.schedules.situations.timeline import Timeline
from lab.plan.schedules.tolerated_faults import Envelope, Reach
from nemesis.catalogue import effects_of, kind_of
from nemesis.effects import Need
from nemesis.targets import names_clients

COMPACTED_BYTES: Final = 12_000_000
"""After so many bytes, a replication log has usually been compacted or rolled."""
BACKLOG_MESSAGES: Final = 100
"""A consumer needs several requests for so many."""
_FAULT_WITH_OPTIONS_BY_KIND: Final = {"destroy": "destroy,rejoin=yes"}


class LoadNeed(Enum):
    """What a situation needs of the load. The values complete the sentence "It needs …"."""

    CONSUMERS = "a consumer group"
    RETRIES = "producers that retry"
    WAITING_MESSAGES = "delayed messages or transactions"
    REJECTIONS = "consumers that can reject messages, and load.reconsume_share"
    PRODUCER_HOST = "producers on a host without consumers, so more load.hosts and load.clients than load.consumers"
    RETENTION = "a retention limit"
    MANY_PRODUCERS = "many producers"
    LARGE_MESSAGES = "large messages"
    SMALL_MESSAGES = "small messages"


def rate_without_consumer_hosts(load: Load) -> float:
    """Return the messages a second that are still sent while all hosts with consumers are down."""
    remaining = sum(client % load.hosts >= load.consumers for client in range(load.clients))
    return load.rate * remaining / load.clients


@dataclass(frozen=True, slots=True)
class InitialGroup:
    """A healthy group just before an episode, with its system's envelope and the load."""

    envelope: Envelope
    load: Load
    leader: str
    followers: tuple[str, ...]  # in a random order
    spare: str  # the node that `add` would start
    group: str = ""  # its name, if other groups have other nodes

    @property
    def claims(self) -> Claims:
        """What the system promises."""
        return self.envelope.claims

    @property
    def election_s(self) -> float:
        """How long the election of a new leader may take."""
        return self.envelope.election_s

    @property
    def can_transfer_leadership(self) -> bool:
        """Whether a transfer is among the faults that the system tolerates."""
        return "transfer" in self.envelope.reach

    @property
    def tolerates_any_power_cut(self) -> bool:
        """Whether the system promises to survive a power cut of any set of nodes."""
        return self.envelope.reach.get("power") is Reach.ANY


@dataclass(frozen=True, slots=True, kw_only=True)
class Situation:
    """One situation: which claims call for it, how it is brought about, and how a history shows it."""

    id: str
    title: str  # a clause
    exposes: str  # the mistakes that it shows, for the manual
    conditions: tuple[Callable[[Envelope], str], ...]  # each returns why a system does not get it, or ""
    steps: Callable[[InitialGroup], list[FaultStep]]
    has_occurred: Callable[[Timeline], bool]
    needs: frozenset[LoadNeed] = frozenset()
    optional_needs: frozenset[LoadNeed] = frozenset()  # those of `needs` that only make it expose more mistakes
    drops_followers: bool = False
    """Its fault outlasts a leader's timer for silent followers, which a search therefore shortens. The other situations
    keep the usual timer, since some need followers that lag and still count as in sync."""
    ends_run: bool = False
    """No episode may follow, since it could repair the harm, take the harmed replica out of the final read, or exceed
    the promise."""

    def refusal(self, envelope: Envelope) -> str:
        """Return why this situation cannot be tested within the faults that a system tolerates; empty if it can."""
        for why_unfit in self.conditions:
            if reason := why_unfit(envelope):
                return reason
        for fault in self.kinds(envelope):
            if reason := _why_not_tolerated(kind_of(fault), envelope):
                return reason
        return ""

    def kinds(self, envelope: Envelope) -> tuple[str, ...]:
        """Return the distinct kinds of faults, such as ``kill``, that this situation uses on a system (`envelope`)."""
        steps = self.steps(_placeholder_group(envelope))  # the node names do not matter here
        return tuple(dict.fromkeys(_without_targets(step.kind) for step in steps))


def _placeholder_group(envelope: Envelope) -> InitialGroup:
    """Return a group with made-up node names, and with as many replicas as the system has."""
    followers = tuple(f"follower-{number}" for number in range(1, envelope.claims.replicas))
    return InitialGroup(envelope, load=Load(), leader="leader", followers=followers, spare="spare")


def _without_targets(fault: str) -> str:
    """Strip the node names from a fault: ``kill:broker-a-0`` becomes ``kill``.

    Faults of clients or ports stay whole.
    """
    kind = kind_of(fault)
    if names_clients(fault) or effects_of(fault).has(Need.PORT_FILTER):
        return fault
    # The bare kind, except that "destroy" becomes "destroy,rejoin=yes".
    return _FAULT_WITH_OPTIONS_BY_KIND.get(kind, kind)


def _why_not_tolerated(kind: str, envelope: Envelope) -> str:
    """Return why this kind of fault is outside what the system tolerates (`envelope`); empty if it is within."""
    if is_operation(kind):  # an operator's action, such as a promotion
        return _why_operation_refused(kind, envelope)
    tolerated_targets = envelope.reach.get(kind)
    if tolerated_targets is None:
        why_excluded = envelope.left_out[kind]
        return f"it needs the fault {kind}, but {why_excluded}"
    return _why_too_few_targets(kind, tolerated_targets)


def _why_operation_refused(kind: str, envelope: Envelope) -> str:
    """Return why the system refuses an operator's action with this kind of step; empty if it refuses none."""
    refused = envelope.refused_operations
    return next((reason for operation, reason in refused.items() if kind in operation.kinds), "")


def _why_too_few_targets(kind: str, tolerated_targets: Reach) -> str:
    """Return why a scripted scenario cannot use this `kind` of fault; "" if it can.

    `tolerated_targets` says on which nodes the system survives the fault. A scenario picks its own targets, so it needs
    `ANY`. For ``destroy``, `ONE` is enough, since scenarios destroy only a single node.
    """
    if tolerated_targets is Reach.ANY or (kind == "destroy" and tolerated_targets is Reach.ONE):
        return ""
    return f"the fault {kind} may hit {tolerated_targets.value}"  # such as "only one node, …"
