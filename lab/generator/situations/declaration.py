"""The types with which a situation is declared."""

from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum
from typing import Final

from lab.generator.admin_operations import is_operation
from lab.generator.situations.timeline import Timeline
from lab.generator.tolerated_faults import Envelope, Reach
from lab.plans.plan import FaultStep, Load
from nemesis.catalogue import effects_of, kind_of
from nemesis.effects import Need
from nemesis.targets import names_clients

COMPACTED_BYTES: Final = 12_000_000
"""After so many bytes, a replication log has usually been compacted or rolled."""
_ENTRY_BY_KIND: Final = {"destroy": "destroy,rejoin=yes"}


class LoadNeed(Enum):
    """What a situation needs of the load. The values complete the sentence "It needs …"."""

    CONSUMERS = "a consumer group"
    RETRIES = "producers that retry"
    WAITING_MESSAGES = "delayed messages or transactions"
    REJECTIONS = "consumers that can reject messages, and load.reconsume_share"
    LARGE_MESSAGES = "large messages"
    SMALL_MESSAGES = "small messages"


@dataclass(frozen=True, slots=True)
class InitialGroup:
    """A healthy group just before an episode, with its system's envelope and the load."""

    envelope: Envelope
    load: Load
    leader: str
    followers: tuple[str, ...]  # in a random order
    spare: str  # the node that `add` would start
    group: str = ""  # its name, if other groups have other nodes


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
        """Return the distinct kinds of faults in this situation's steps, as entries of ``nemesis.faults``. The steps
        are generated for placeholder nodes."""
        followers = tuple(f"follower-{number}" for number in range(1, envelope.claims.replicas))
        steps = self.steps(InitialGroup(envelope, Load(), "leader", followers, "spare"))
        return tuple(dict.fromkeys(_nemesis_entry(step.kind) for step in steps))


def _nemesis_entry(fault: str) -> str:
    """Return a fault as an entry of ``nemesis.faults``: ``kill`` for ``kill:broker-a-0``. Faults of clients or ports
    stay whole."""
    kind = kind_of(fault)
    if names_clients(fault) or effects_of(fault).has(Need.PORT_FILTER):
        return fault
    return _ENTRY_BY_KIND.get(kind, kind)


def _why_not_tolerated(kind: str, envelope: Envelope) -> str:
    """Return why the system does not tolerate this kind of fault on arbitrary nodes; empty if it does.

    For ``destroy`` one node is enough, since no situation destroys more or has another fault meanwhile.
    """
    if is_operation(kind):
        refused = envelope.refused_operations
        return next((reason for operation, reason in refused.items() if kind in operation.kinds), "")
    tolerated_targets = envelope.reach.get(kind)
    if tolerated_targets is None:
        return f"it needs the fault {kind}, but {envelope.left_out[kind]}"
    if tolerated_targets is Reach.ANY or (kind == "destroy" and tolerated_targets is Reach.ONE):
        return ""
    return f"the fault {kind} may hit {tolerated_targets.value}"
