"""Describes the cluster for which `lab assess` and `lab try` build their faults: its topology and its guarantees."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from msgspec.structs import replace

from checkers.declarations.claims import Claims
from lab.errors import PlanError
from lab.plan.fault_tables import SERVING
from lab.plan.topology import Topology

OPERATOR_S: Final = 3.0
"""How soon the lab promotes a follower."""
RESUMING_S: Final = SERVING.s + 3.0
"""Added to the system's timers, so that the lab sees the service that begins when they run out."""


class NotApplicableError(Exception):
    """The cluster cannot have this event; the text is a sentence that says why."""


class OnlyIfNamedError(PlanError):
    """The event takes so long with this cluster that --only must name it; the text has sentences that say why."""


@dataclass(frozen=True, slots=True)
class Target:
    """`claims` are those for a load without consumers, whose timers are not the brokers'."""

    claims: Claims
    topology: Topology
    route_poll_s: float
    no_consumers: str = ""  # why the load has no consumer group, if it has none
    led_roles: frozenset[str] = frozenset()  # the other roles of which one node leads
    holds_fsyncs: bool = True  # the machine can hold them before a power cut
    changed: frozenset[str] = frozenset()  # the settings that advice has changed
    consuming_removes: bool = False  # for the consumers of the load, of which `claims` know nothing
    cannot_fail_over: bool = False  # by a mistake in the user's files, so a second election is not awaited
    takeover_load: Mapping[str, Any] = field(default_factory=dict)  # see `Advisor.takeover_load`
    group: str = ""  # at which the faults aim; by default the plan's cluster.aim, or else the largest

    def __post_init__(self) -> None:
        """Count only the replicas of the group that a plan aims at, which may be smaller than the others."""
        if name := self.topology.aim and (self.group or self.topology.aim):
            size = len(self.topology.group(name).nodes)
            object.__setattr__(self, "claims", replace(self.claims, replicas=size))

    def of_group(self, word: str) -> str:
        """Return the target word for the leader or a follower of the group at which the faults aim."""
        groups = self.topology.groups
        name = self.group or self.topology.aim or max(groups, key=lambda group: len(group.nodes)).name
        return word if len(groups) == 1 else f"{name}/{word}"

    @property
    def needs_operator(self) -> bool:
        """Whether a follower takes over only when it is promoted."""
        return self.claims.successor == "by-hand" and self.claims.replicas > 1

    @property
    def failover_s(self) -> float:
        """How long it may take until the cluster serves under another leader; if sends need the node that is away,
        until it has another leader."""
        claims = self.claims
        seconds = claims.election_s + (OPERATOR_S if self.needs_operator else 0.0)
        if claims.needed_replicas < claims.replicas and not self.cannot_fail_over:
            routes_s = self.route_poll_s if claims.abilities.has_name_servers else 0.0
            seconds = max(seconds, claims.recovery_s) + routes_s
        return seconds + RESUMING_S
