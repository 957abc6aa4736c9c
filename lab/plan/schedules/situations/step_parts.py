"""The building blocks of the scripted fault scenarios of `lab search`: single faults, waits and timeouts.

A fault lasts until clients depend on what the remaining nodes have decided. If it ended sooner, the node with the only
good copy would be back in time to repair the harm. A scenario's first step waits for no other one, and the step
`LAST_STEP_ID` ends after all others.
"""

from typing import Any, Final

from msgspec.structs import replace

from lab.plan.duration import Duration
from lab.plan.fault_tables import OVERTAKEN, SENDS, FaultStep
from lab.plan.schedules.recorded_schedule import rounded_duration
from lab.plan.schedules.situations.declaration import InitialGroup
from lab.plan.schedules.timers import follower_timeout_s

LAST_STEP_ID: Final = "last"
DOWNTIME_S: Final = 1.0
REPLICATION_STALL_S: Final = 2.0  # long enough for every producer to send
MAX_LOG_FILL_TIME_S: Final = 60
BACKLOG_BUILD_UP_S: Final = 4.0  # until enough messages wait in the broker or in its consumers
PROGRESS_STORED_S: Final = 7.0  # until a broker's timer has written the progress of its groups
HEAD_START_SHARE: Final = 0.4
"""Stale replicas run alone for this share of a failover's time, so that they are the first candidates."""


def then_transfer_to(group: InitialGroup, node: str, fault: FaultStep, after_s: float = 0.0) -> list[FaultStep]:
    """Return an episode's last steps: the `fault`, and after the recovery a transfer of the leadership to `node`, if
    the system can do that. At least `after_s` lie between the healing and the transfer."""
    if not group.can_transfer_leadership:
        return [replace(fault, id=LAST_STEP_ID)]  # in every episode, the step that ends last has this id
    return [fault, fault_step(LAST_STEP_ID, f"transfer:{node}", at_s=after_s, after=fault.id, await_recovery=True)]


def stale_and_holders(group: InitialGroup) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Split the followers into (those that will miss messages, those that will hold them).

    Half of them, at least one, will miss messages, provided that enough replicas remain to acknowledge sends.
    """
    claims = group.claims
    stale_count = min(claims.replicas - claims.needed_replicas, max(1, len(group.followers) // 2))
    return group.followers[:stale_count], group.followers[stale_count:]


def failover_timeout(group: InitialGroup) -> Duration:
    """Return the longest wait for a failover and its first acknowledgements; an election may fail once."""
    return rounded_duration(2 * group.election_s + group.load.operation_timeout.s)


def head_start_s(group: InitialGroup) -> float:
    """Return how long stale replicas run alone, so that they are the first candidates of an election."""
    return HEAD_START_SHARE * group.election_s


def step_until_sends_succeed(group: InitialGroup, name: str, fault: str, **keys: Any) -> FaultStep:
    """Return a step whose fault lasts until sends are acknowledged again, at most for the time of a failover."""
    return fault_step(name, fault, lasting_s=failover_timeout(group).s, until=SENDS, **keys)


def step_until_rerouted_sends_succeed(group: InitialGroup, name: str, fault: str) -> FaultStep:
    """Return a step whose fault lasts until sends succeed again, at most for a failover and the clients' rerouting.

    It is for faults that leave the leader's connections open, so that clients notice them late. A leader
    that drops silent followers stays away until it is due to, and until its successor has the longer log.
    """
    timeout_s = failover_timeout(group).s + group.claims.rerouting_s
    if lag_s := follower_timeout_s(group.claims):
        return fault_step(name, fault, until=OVERTAKEN, lasting_s=max(timeout_s, lag_s + group.election_s))
    return fault_step(name, fault, until=SENDS, lasting_s=timeout_s)


def fault_step(
    name: str,
    fault: str,
    *,
    lasting_s: float | None = None,
    at_s: float = 0.0,
    after_start_of: str = "",
    healed_after: tuple[str, ...] = (),
    **keys: Any,
) -> FaultStep:
    """Return a plan's step with the id `name`. `keys` are further fields of it.

    It injects `fault` `at_s` seconds after the start of another step or of the episode. The fault is not healed before
    the steps in `healed_after` are over.
    """
    lasting = None if lasting_s is None else rounded_duration(lasting_s)
    return FaultStep(
        id=name,
        kind=fault,
        at=rounded_duration(at_s),
        lasting=lasting,
        during=after_start_of,
        outlasts=healed_after,
        **keys,
    )


def nested(outer: FaultStep, inner: FaultStep) -> list[FaultStep]:
    """Return both steps, linked so that `outer` begins before `inner` and is healed after it."""
    return [replace(outer, outlasts=(inner.id,)), replace(inner, during=outer.id)]


def power_cut_in_fsync(*nodes: str) -> str:
    """Return the fault that first blocks these nodes' fsyncs and then cuts their power."""
    return f"power:{targets_text(*nodes)},window=fsync"


def cut_between(leader: str, followers: tuple[str, ...]) -> str:
    """Return the text of a fault that partitions the leader from these followers."""
    return f"partition:[[{leader}],[{','.join(followers)}]]"


def isolation_of(*nodes: str) -> str:
    """Return the fault that cuts these nodes off from the other nodes, while clients still reach them."""
    return f"partition:isolate:{targets_text(*nodes)},clients=free"


def kill_of(*nodes: str) -> str:
    """Return the text of a fault that kills these nodes, such as ``kill:a+b``."""
    return f"kill:{targets_text(*nodes)}"


def targets_text(*nodes: str) -> str:
    """Join node names as the text of a fault lists its targets: ``a+b``."""
    return "+".join(nodes)
