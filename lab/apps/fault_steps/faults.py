"""Builds the [[fault]] entries of a test plan for each failure scenario of `lab assess` and `lab try`.

Examples are an isolated leader, a full disk and a rolling restart. The faults are fitted to the given cluster.
"""

import math
from collections.abc import Callable, Sequence
from typing import Any, Final

from checkers.declarations.claims import Claims
from lab.apps.fault_steps.target import OPERATOR_S, RESUMING_S, NotApplicableError, Target
from lab.errors import PlanError
from lab.plan.fault_tables import DISK_USE, FAILOVER, NO_SPACE, SERVICE
from lab.stages.checking.upgrade import upgrade_steps
from nemesis.catalogue import effects_of, kind_of
from nemesis.effects import Effect
from nemesis.targets import LONGEST_LOG, NON_LEADER
from nemesis.timing.risk_window import FSYNC_AND_OUTSIDE, LONGEST_S, Stopped

Step = dict[str, Any]
"""One table [[fault]] of a plan."""
LEADER: Final = "leader"
"""The id of the fault that takes a leader away."""
BOUNCE_WITH_ELECTION: Final = "bounce"
"""Its id for a quick restart in a system in which every crash of a leader causes an election."""
LAG: Final = "lag"
OPERATOR: Final = "operator"
FORMER_LEADER: Final = "former-leader"
FIRST_PROMOTION: Final = "first-promotion"
"""The ids of a failover that comes before that of `LEADER` and `OPERATOR`."""
CONSUMER: Final = "consumer"
DISK: Final = "disk"
FOLLOWER: Final = "follower"
FREEZE: Final = "freeze"
ABSENCE: Final = "absence"
BACKLOG: Final = "backlog"

WARM_UP_S: Final = 60.0
"""The first fault waits at most so long for a cluster that serves."""
BRIEF_S: Final = 5.0
"""How long a fault lasts to which nothing can react."""
FULL_DISK_S: Final = 90.0
SLOW_DISK_S: Final = 20.0
"""So long the lab waits at most for a node to need its disk."""
RESTART_DELAY: Final = "300ms"
RESTART_LOAD: Final = {"rate": 100, "clients": 30}
"""With it, even that short a fault meets the gate attempts_per_fault, also if each producer waits in a single send."""
HOLD_S: Final = 75.0
"""A hold ends when sends succeed over new connections, or else after this time. A client of Kafka may need 30 s to give
up its connection to the leader, and 30 s more for that to another broker."""
WINDOW_SHARE: Final = 0.1
"""A window takes at most this share of the time for a failover, and of that for which a follower may be silent."""
SHORTEST_WINDOW_S: Final = 0.05


KILL: Final = "kill:{}"
PAUSE: Final = "pause:{}"
ISOLATION: Final = "partition:isolate:{},clients=free"
SPLIT: Final = "partition:isolate:{},clients=split"
POWER: Final = "power:{}"
DESTRUCTION: Final = "destroy:{},rejoin=yes"
FULL_DISK: Final = "disk:{},how=full-no-fuse"
SLOW_DISK: Final = "disk:{},how=slow,delay=1s"
ROLL: Final = "roll"


def first_step(fault_id: str, kind: str, **keys: Any) -> Step:
    """Return the first fault of an event, which waits for a cluster that serves."""
    return {"id": fault_id, "kind": kind, "at": "0s", "await_service": duration(WARM_UP_S), **keys}


def duration(seconds: float) -> str:
    """Return a time as plans write it."""
    return f"{math.ceil(seconds)}s"


def with_window(target: Target, fault: str, stopped: str) -> str:
    """Return a fault with a window before it that sets off none of the cluster's timers."""
    if stopped in (Stopped.FSYNC, FSYNC_AND_OUTSIDE) and not target.holds_fsyncs:
        return fault
    timers_s = filter(None, (target.claims.election_s, target.claims.lag_s))
    longest_s = max(SHORTEST_WINDOW_S, min([LONGEST_S, *(WINDOW_SHARE * timer_s for timer_s in timers_s)]))
    return f"{fault},window={stopped}" + (f",longest={1000 * longest_s:.0f}ms" if longest_s < LONGEST_S else "")


def _at_worst_moment(target: Target, kind: str) -> str:
    """Return a fault of the leader, after a window without that on which its messages then depend.

    No window stops both replication and fsyncs: a leader that waits for its own disk would acknowledge nothing, and so
    hide that it does not wait for a follower.
    """
    claims = target.claims
    effects = effects_of(kind)
    fault = kind.format(target.of_group("leader"))
    if not effects.has(Effect.ENDS_PROCESS, Effect.FREEZES_PROCESS):
        return fault
    has_successor = claims.fails_over or target.needs_operator
    rests_on_replicas = claims.copies > 1 and not claims.synced
    loses_copy = effects.has(Effect.LOSES_STORE) or (effects.has(Effect.LOSES_UNSYNCED) and rests_on_replicas)
    if claims.replicas > 1 and (has_successor or loses_copy):
        return with_window(target, fault, Stopped.REPLICATION)
    return with_window(target, fault, Stopped.FSYNC) if effects.has(Effect.LOSES_UNSYNCED) else fault


def loss_of_leader(target: Target, step: Step, *, is_silent: bool = False) -> list[Step]:
    """Return a fault of the leader that lasts until the cluster has reacted.

    Where no other node can take over, only a fault that `is_silent` has timers to wait for.
    """
    claims = target.claims
    if claims.successor == "leaderless":
        return [step | {"until": SERVICE, "for": duration(max(claims.recovery_s, BRIEF_S) + RESUMING_S)}]
    if not claims.fails_over and not target.needs_operator:
        has_timers = is_silent and len(target.topology.brokers) > 1 and claims.election_s
        return [step | {"for": duration(max(claims.recovery_s, BRIEF_S) if has_timers else BRIEF_S)}]
    return [step | {"until": FAILOVER, "for": duration(target.failover_s)}]


def on_leader(kind: str, *, is_silent: bool = False) -> Callable[[Target], list[Step]]:
    """Return the faults of an event that hits the leader; `kind` has {} in place of its target."""

    def faults(target: Target) -> list[Step]:
        refuse_untried(target.claims, kind)
        return loss_of_leader(target, first_step(LEADER, _at_worst_moment(target, kind)), is_silent=is_silent)

    return faults


def refuse_untried(claims: Claims, kind: str) -> None:
    """Raise PlanError if the lab cannot give a system this fault."""
    if reason := _why_untried(claims, kind):
        raise PlanError(f"{reason}.")


def _why_untried(claims: Claims, kind: str) -> str:
    """Return why the lab cannot give a system this fault, although it can happen to it; empty if the lab can."""
    return "" if kind_of(kind) in claims.operated_faults else claims.untried_faults.get(kind_of(kind), "")


def isolation(target: Target) -> list[Step]:
    """The leader is cut off from the other nodes, and not from the clients.

    Where both sides may lead, each keeps half of the clients. Otherwise all producers could move to the side that wins.
    """
    if len(target.topology.brokers) < 2 or target.claims.successor == "never":
        raise NotApplicableError("The leader depends on no other node that holds messages.")
    return on_leader(SPLIT if target.claims.may_split else ISOLATION, is_silent=True)(target)


def quick_restart(target: Target) -> list[Step]:
    """The leader is killed and started again at once. A window before the kill would use up the failover timer."""
    refuse_untried(target.claims, KILL)
    fault_id = BOUNCE_WITH_ELECTION if target.claims.restart_forces_election else LEADER
    return [first_step(fault_id, KILL.format(target.of_group("leader")), **{"for": RESTART_DELAY})]


def frozen_follower(target: Target) -> list[Step]:
    """A follower freezes until clients are served without it, or the cluster's timers say that they will not be."""
    claims = target.claims
    step = first_step(FOLLOWER, PAUSE.format(NON_LEADER))
    if claims.replicas < 2 or claims.successor == "leaderless":
        raise NotApplicableError("No node follows a leader.")
    lasting_s = max(claims.lag_s, BRIEF_S) + RESUMING_S
    if claims.spreads_leaders or (claims.fails_over and not claims.lag_s and claims.needed_replicas < claims.replicas):
        lasting_s = max(lasting_s, claims.election_s + RESUMING_S)  # it may lead a partition or a consumer group
    step["for"] = duration(lasting_s)
    may_stop_later = claims.lag_s > 0 and not claims.all_in_sync  # when the follower counts as out of sync
    return [step if may_stop_later else step | {"until": SERVICE}]


def slow_disk(target: Target) -> list[Step]:
    """Each fsync of the leader takes a second."""
    fault = SLOW_DISK.format(target.of_group("leader"))
    return [first_step(DISK, fault, until=DISK_USE, **{"for": duration(SLOW_DISK_S)})]


def full_disk(target: Target) -> list[Step]:
    """The disk stays full until the leader has needed room. An operator would only make some, and promote no node."""
    lasting_s = FULL_DISK_S + (target.claims.election_s if target.claims.fails_over else 0.0)
    return [
        first_step(DISK, FULL_DISK.format(target.of_group("leader")), until=NO_SPACE, **{"for": duration(lasting_s)})
    ]


def killed_consumer(target: Target) -> list[Step]:
    """A pause leaves the consumer a backlog, so that it is at work when it is killed.

    Its first fetch after the pause may take half a second, and the backlog lasts for two, so the kill comes in between.
    """
    if target.no_consumers:
        raise NotApplicableError(target.no_consumers)
    kill = {"id": CONSUMER, "kind": "kill:consumer", "after": BACKLOG, "at": "700ms", "for": duration(BRIEF_S)}
    return [first_step(BACKLOG, "pause:consumer", **{"for": "2s"}), kill]


def replication_cut(claims: Claims) -> str:
    """Return the fault with which no follower can copy, while elections go on."""
    port = claims.replication_port
    return f"block:brokers,port={port}" if port else "partition:replication"


def lag_then_loss(target: Target) -> list[Step]:
    """The followers stay behind until the leader acknowledges without them, or its timers say that it will not.

    A leader that needs a majority would only step down, so there a single follower falls behind.
    """
    claims = target.claims
    if not claims.fails_over and not target.needs_operator:
        raise NotApplicableError("No follower can take over from a leader.")
    if claims.successor != "majority":
        return loss_during(target, replication_cut(claims), claims.lag_s + RESUMING_S)
    if claims.replicas < 3:
        raise NotApplicableError("The leader acknowledges nothing without its only follower.")
    lag = f"partition:isolate:{target.of_group('follower')},clients=free"
    return loss_during(target, lag, claims.recovery_s + RESUMING_S, others_copy=True)


def loss_during(target: Target, lag: str, wait_s: float, *, others_copy: bool = False) -> list[Step]:
    """Return the fault `lag`, and before its healing the loss of the leader, as soon as that acknowledges sends or
    after `wait_s`. With `others_copy`, some followers keep up, so a window stops them, too."""
    kind = KILL if _why_untried(target.claims, DESTRUCTION) else DESTRUCTION
    fault = _at_worst_moment(target, kind) if others_copy else kind.format(target.of_group("leader"))
    loss = {"id": LEADER, "kind": fault, "during": LAG, "at": "0s", "await_service": duration(wait_s)}
    return [first_step(LAG, lag, until=LEADER), *loss_of_leader(target, loss)]


def late_requests(target: Target) -> list[Step]:
    """The clients' connections are held until they have given them up and send over new ones."""
    return [first_step("hold", "hold:clients", until=SERVICE, **{"for": duration(HOLD_S)})]


def power_cut_of_all(target: Target) -> list[Step]:
    """No node is left to react, so the power returns soon."""
    return [first_step("all", with_window(target, POWER.format("all"), Stopped.FSYNC), **{"for": duration(BRIEF_S)})]


def killed_node(role: str, target: Target) -> list[Step]:
    """One node of a further role is killed: its leader, if the role has one."""
    lasting = {"for": duration(max(target.claims.election_s, BRIEF_S))}
    if role in target.led_roles:
        return [first_step("node", f"kill:{role}/leader", until=FAILOVER, **lasting)]
    return [first_step("node", f"kill:{role}", **lasting)]


def killed_host(role: str, target: Target) -> list[Step]:
    """The broker is killed that is the active one of a role, until another has taken over."""
    return [first_step(LEADER, KILL.format(f"{role}/leader"), until=FAILOVER, **{"for": duration(target.failover_s)})]


def rolling_restart(_: Target) -> list[Step]:
    """A roll that changes nothing."""
    return [first_step(ROLL, ROLL)]


def upgrade(version: str, back_to: str, target: Target) -> list[Step]:
    """A roll to `version` and a failover; with `back_to` also a roll to that version."""
    return upgrade_steps(version, target.failover_s if target.claims.fails_over else None, back_to)


def promotion(target: Target, groups: Sequence[str] = ()) -> Step:
    """An operator promotes a follower of these groups, or of the largest, while the fault `LEADER` lasts."""
    follower = LONGEST_LOG if target.claims.has_comparable_followers else "follower"
    kind = "promote:" + ("+".join(f"{group}/{follower}" for group in groups) or target.of_group(follower))
    return {"id": OPERATOR, "kind": kind, "during": LEADER, "at": duration(OPERATOR_S)}


def with_operator(steps: Sequence[Step], target: Target) -> list[Step]:
    """Return faults with the `promotion` of a follower, if the cluster needs one and they have none."""
    has_own_promotion = any(step["id"] == OPERATOR for step in steps)
    return [*steps, promotion(target)] if target.needs_operator and not has_own_promotion else list(steps)
