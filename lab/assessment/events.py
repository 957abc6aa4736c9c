"""The events of an assessment: for each, its faults on a given cluster, and whether the settings promise to survive it.

An event reads a cluster's claims and its topology, and never asks which system it is. Pure.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from msgspec.structs import replace

from checkers.claims import Claims
from lab.errors import PlanError
from lab.generator.envelope import Reach, envelope_for, family_of
from lab.plan_checks.upgrade import upgrade_steps
from lab.plans.fault_tables import FAILOVER, SERVICE, SERVING
from lab.plans.topology import NAMESRV, Topology
from nemesis.catalogue import kind_of

Step = dict[str, Any]
"""One table [[fault]] of a plan."""
LEADER: Final = "leader"
"""The id of the fault that takes a leader away."""
LAG: Final = "lag"
OPERATOR: Final = "operator"
CONSUMER: Final = "consumer"
DISK: Final = "disk"
BACKLOG: Final = "backlog"
ALL_BROKERS: Final = "all"

WARM_UP_S: Final = 60.0
"""The first fault waits at most so long for a cluster that serves."""
BRIEF_S: Final = 5.0
"""How long a fault lasts to which nothing can react."""
FULL_DISK_S: Final = 10.0
OPERATOR_S: Final = 3.0
"""How soon the lab promotes a follower."""
HOLD_S: Final = 75.0
"""A hold ends when sends succeed over new connections, or else after this time. A client of Kafka may need 30 s to give
up its connection to the leader, and 30 s more for that to another broker."""
RESUMING_S: Final = SERVING.s + 3.0
"""Added to the system's timers, so that the lab sees the service that begins when they run out."""


class NotApplicableError(Exception):
    """The cluster cannot have this event; the text is a sentence that says why."""


@dataclass(frozen=True, slots=True)
class Target:
    """What events know of a cluster. `claims` are those for a load without consumers, whose timers are not the
    brokers'."""

    claims: Claims
    topology: Topology
    route_poll_s: float
    no_consumers: str = ""  # why the load has no consumer group, if it has none
    led_roles: frozenset[str] = frozenset()  # the other roles of which one node leads

    def of_group(self, word: str) -> str:
        """Return the target word for the leader or a follower of the largest group."""
        groups = self.topology.groups
        return word if len(groups) == 1 else f"{max(groups, key=lambda group: len(group.nodes)).name}/{word}"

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
        if claims.copies < claims.replicas:
            routes_s = self.route_poll_s if claims.abilities.has_name_servers else 0.0
            seconds = max(seconds, claims.recovery_s) + routes_s
        return seconds + RESUMING_S


@dataclass(frozen=True, slots=True)
class Event:
    """One row of the table. `faults` raises NotApplicableError, and PlanError if the lab cannot do it to a cluster;
    `load` has keys that overrule the common load."""

    name: str
    title: str
    faults: Callable[[Target], Sequence[Step]]
    is_promised: Callable[[Claims], bool]
    load: Mapping[str, Any] = field(default_factory=dict)
    promise: Callable[[Claims], str] | None = None  # says why, if the claims about copies do not
    repeats: int = 1  # how often a run without a result is repeated


def events_of(target: Target, upgrade: tuple[str, str] | None = None) -> tuple[Event, ...]:
    """Return all events for a cluster: the common ones, the loss of a node of each further role, and with the two
    versions of an `upgrade` the way there and the way back."""
    roles = (role for role in target.topology.roles if role != target.topology.broker_role)
    names = {event.name for event in EVENTS}
    of_roles = (event for event in map(_role_event, roles) if event.name not in names)
    return (*EVENTS[:-2], *of_roles, *EVENTS[-2:], *(_upgrade_events(*upgrade) if upgrade else ()))


def promise_text(event: Event, claims: Claims) -> str:
    """Return the sentences from which follows whether the settings promise to survive an event."""
    if event.promise is not None:
        return event.promise(claims)
    return " ".join(envelope_for(claims if event.name in _WITHOUT_OPERATOR else _with_operator(claims)).premises)


# --- The faults.


def _first(fault_id: str, kind: str, **keys: Any) -> Step:
    return {"id": fault_id, "kind": kind, "at": "0s", "await_service": _duration(WARM_UP_S), **keys}


def _duration(seconds: float) -> str:
    return f"{math.ceil(seconds)}s"


def _loss_of_leader(target: Target, step: Step, *, is_silent: bool = False) -> list[Step]:
    """Return a fault of the leader that lasts until the cluster has reacted, and the promotion if that needs one.

    Where no other node can take over, only a fault that `is_silent` has timers to wait for.
    """
    claims = target.claims
    if claims.successor == "leaderless":
        return [step | {"until": SERVICE, "for": _duration(max(claims.recovery_s, BRIEF_S) + RESUMING_S)}]
    if not claims.fails_over and not target.needs_operator:
        has_timers = is_silent and len(target.topology.brokers) > 1 and claims.election_s
        return [step | {"for": _duration(max(claims.recovery_s, BRIEF_S) if has_timers else BRIEF_S)}]
    steps = [step | {"until": FAILOVER, "for": _duration(target.failover_s)}]
    if target.needs_operator:
        promotion = f"promote:{target.of_group('follower')}"
        steps.append({"id": OPERATOR, "kind": promotion, "during": LEADER, "at": _duration(OPERATOR_S)})
    return steps


def _on_leader(kind: str, *, is_silent: bool = False) -> Callable[[Target], list[Step]]:
    """Return the faults of an event that hits the leader; `kind` has {} in place of its target."""

    def faults(target: Target) -> list[Step]:
        if reason := _why_untried(target.claims, kind):
            raise PlanError(f"{reason}.")
        return _loss_of_leader(target, _first(LEADER, kind.format(target.of_group("leader"))), is_silent=is_silent)

    return faults


def _why_untried(claims: Claims, kind: str) -> str:
    """Return why the lab cannot give a system this fault, although it can happen to it; empty if the lab can."""
    return "" if kind_of(kind) in claims.operated_faults else claims.untried_faults.get(kind_of(kind), "")


def _isolation(target: Target) -> list[Step]:
    if len(target.topology.brokers) < 2 or target.claims.successor == "never":
        raise NotApplicableError("The leader depends on no other node that holds messages.")
    return _on_leader(_ISOLATION, is_silent=True)(target)


def _full_disk(target: Target) -> list[Step]:
    """A node notices a full disk at once, so only an election can follow. An operator would only make room."""
    step = _first(DISK, f"disk:{target.of_group('leader')},how=full")
    if not target.claims.fails_over:
        return [step | {"for": _duration(FULL_DISK_S)}]
    return [step | {"until": FAILOVER, "for": _duration(max(FULL_DISK_S, target.claims.election_s + RESUMING_S))}]


def _killed_consumer(target: Target) -> list[Step]:
    """A pause leaves the consumer a backlog, so that it is at work when it is killed."""
    if target.no_consumers:
        raise NotApplicableError(target.no_consumers)
    kill = {"id": CONSUMER, "kind": "kill:consumer", "after": BACKLOG, "at": "300ms", "for": _duration(BRIEF_S)}
    return [_first(BACKLOG, "pause:consumer", **{"for": "2s"}), kill]


def _lag_then_loss(target: Target) -> list[Step]:
    """The followers stay behind until the leader acknowledges without them, or its timers say that it will not.

    A leader that needs a majority would only step down, so there a single follower falls behind.
    """
    claims = target.claims
    if not claims.fails_over and not target.needs_operator:
        raise NotApplicableError("No follower can take over from a leader.")
    if claims.successor == "majority":
        if claims.replicas < 3:
            raise NotApplicableError("The leader acknowledges nothing without its only follower.")
        lag = f"partition:isolate:{target.of_group('follower')},clients=free"
        wait_s = claims.recovery_s + RESUMING_S
    else:
        port = claims.replication_port
        lag = f"block:brokers,port={port}" if port else "partition:replication"
        wait_s = claims.lag_s + RESUMING_S
    kind = _KILL if _why_untried(claims, _DESTRUCTION) else _DESTRUCTION
    loss = {"id": LEADER, "kind": kind.format(target.of_group("leader")), "during": LAG, "at": "0s"}
    loss["await_service"] = _duration(wait_s)
    return [_first(LAG, lag, until=LEADER), *_loss_of_leader(target, loss)]


def _late_requests(target: Target) -> list[Step]:
    """The clients' connections are held until they have given them up and send over new ones."""
    return [_first("hold", "hold:clients", until=SERVICE, **{"for": _duration(HOLD_S)})]


def _role_event(role: str) -> Event:
    def faults(target: Target) -> list[Step]:
        lasting = {"for": _duration(max(target.claims.election_s, BRIEF_S))}
        if role in target.led_roles:
            return [_first("node", f"kill:{role}/leader", until=FAILOVER, **lasting)]
        return [_first("node", f"kill:{role}", **lasting)]

    noun = "name server" if role == NAMESRV else role
    title = f"{'An' if noun[0] in 'aeiou' else 'A'} {noun} is killed"
    return Event(f"kill-{role}", title, faults, lambda _: True, promise=lambda _: f"No {noun} holds a message.")


def _upgrade_events(first: str, version: str) -> tuple[Event, Event]:
    def faults(back_to: str) -> Callable[[Target], list[Step]]:
        return lambda target: upgrade_steps(version, target.failover_s if target.claims.fails_over else None, back_to)

    return (
        Event("upgrade", f"The nodes are upgraded to {version}, one after the other", faults(""), _may_roll),
        Event("rollback", f"After that upgrade the nodes go back to {first}", faults(first), _may_roll),
    )


# --- The promises.


def _with_operator(claims: Claims) -> Claims:
    """Return the claims of a cluster whose operator promotes a follower, which has all only if sends wait for all."""
    if claims.successor != "by-hand":
        return claims
    return replace(claims, successor="in-sync" if claims.copies >= claims.replicas else "any")


def _may_hit(kind: str, claims: Claims, *reaches: Reach) -> bool:
    return envelope_for(replace(claims, untried_faults={})).reach.get(family_of(kind.format("leader"))) in reaches


def _may_hit_leader(kind: str) -> Callable[[Claims], bool]:
    return lambda claims: _may_hit(kind, _with_operator(claims), Reach.ANY, Reach.ONE)


def _may_roll(claims: Claims) -> bool:
    return _may_hit(_ROLL, claims, Reach.ANY)


def _consumer_promise(claims: Claims) -> str:
    if claims.to_acknowledge_late:
        return "A message may count as consumed before it is handled."
    return "A message counts as consumed only after it is handled."


_KILL: Final = "kill:{}"
_PAUSE: Final = "pause:{}"
_ISOLATION: Final = "partition:isolate:{},clients=free"
_POWER: Final = "power:{}"
_DESTRUCTION: Final = "destroy:{},rejoin=yes"
_ROLL: Final = "roll"
_WITHOUT_OPERATOR: Final = ("power-all", "disk-full", "restart", "upgrade", "rollback")

EVENTS: Final = (
    Event("kill-leader", "The leader is killed", _on_leader(_KILL), _may_hit_leader(_KILL)),
    Event("pause-leader", "The leader freezes", _on_leader(_PAUSE, is_silent=True), _may_hit_leader(_PAUSE)),
    Event("isolate-leader", "The leader is cut off from the other nodes", _isolation, _may_hit_leader(_ISOLATION)),
    Event("power-leader", "The leader loses power", _on_leader(_POWER), _may_hit_leader(_POWER)),
    Event(
        "power-all",
        "All brokers lose power at once",
        lambda _: [_first(ALL_BROKERS, "power:all", **{"for": _duration(BRIEF_S)})],
        lambda claims: _may_hit(_POWER, claims, Reach.ANY),
    ),
    Event("destroy-leader", "The leader loses its disk", _on_leader(_DESTRUCTION), _may_hit_leader(_DESTRUCTION)),
    Event(
        "disk-full",
        "The leader's disk is full",
        _full_disk,
        lambda claims: _may_hit("disk:{},how=full", claims, Reach.ANY, Reach.ONE),
    ),
    Event(
        "late-requests",
        "Requests arrive after their clients have given up",
        _late_requests,
        lambda _: True,
        promise=lambda _: "A late request must not change what was acknowledged since.",
    ),
    Event(
        "kill-consumer",
        "A consumer is killed at work",
        _killed_consumer,
        lambda claims: not claims.to_acknowledge_late,
        load={"consumers": 1, "handling": "10ms"},
        promise=_consumer_promise,
        repeats=3,  # about one kill in five falls between two batches
    ),
    Event(
        "lag-then-lose-leader",
        "Followers fall behind and then the leader is lost",
        _lag_then_loss,
        lambda claims: claims.copies > 1 and _with_operator(claims).successor_has_all,
    ),
    Event("restart", "All nodes are restarted, one after the other", lambda _: [_first(_ROLL, _ROLL)], _may_roll),
)
"""The events that every cluster is given, in the order of the table."""
