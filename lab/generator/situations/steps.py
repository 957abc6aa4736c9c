"""The episode of each situation, as the steps of an ordinary plan.

A fault lasts until clients depend on what the remaining nodes have decided. If it ended sooner, the node with the only
good copy would be back in time to repair the harm. An episode's first step waits for no other one, and the step
`LAST_STEP_ID` ends after all others.
"""

import math
from typing import Any, Final

from msgspec.structs import replace

from lab.generator.recorded_schedule import rounded_duration
from lab.generator.situations.declaration import COMPACTED_BYTES, InitialGroup
from lab.generator.tolerated_faults import Reach
from lab.plans.duration import Duration
from lab.plans.fault_tables import ELECTION, SENDS, FaultStep
from lab.plans.plan import Load

LAST_STEP_ID: Final = "last"
DOWN_S: Final = 1.0
LAG_S: Final = 2.0  # long enough for every producer to send
LONGEST_DELAY_S: Final = 1.2
DELAY_SHARE: Final = 0.08
"""The share of a failover's time by which a link can be delayed without causing an election."""
SETTLING_DELAYS: Final = 2  # round trips in which TCP adapts to a slow link
HEAD_START_SHARE: Final = 0.4
"""Stale replicas run alone for this share of a failover's time, so that they are the first candidates."""
LONGEST_FILLING_S: Final = 60
REJOINING_S: Final = 6.0  # until a follower that has caught up counts as in sync again
FILLING_S: Final = 4.0  # until enough messages wait in the broker or in its consumers
RELEASE_S: Final = 12.0  # until a broker has released the messages that waited when a lag began


def leader_cut_off(outset: InitialGroup) -> list[FaultStep]:
    """Return steps that cut the leader off from all but the clients, and later make it the leader again, so that
    clients read what it has kept."""
    return _then_transfer_to(outset, outset.leader, _until_rerouted(outset, "away", _isolation(outset.leader)))


def leader_paused(outset: InitialGroup) -> list[FaultStep]:
    """Freeze the leader, with sends that it has not replicated, until its successor acknowledges."""
    return [_until_rerouted(outset, LAST_STEP_ID, f"pause:{outset.leader},window=replication")]


def smallest_quorum(outset: InitialGroup) -> list[FaultStep]:
    """Return steps that let only a minimal quorum get the newest messages, and then kill the leader.

    Where the next leader comes from an in-sync set, it is enough to isolate the other (`stale`) followers until the
    kill. `LAST_STEP_ID` is the id of the step that ends last.
    """
    if outset.envelope.claims.successor != "in-sync":
        return _smallest_voting_quorum(outset)
    stale, _ = _stale_and_holders(outset)
    timeout = _failover_timeout(outset)
    return [
        _step("stale", _isolation(*stale), until=LAST_STEP_ID),
        _step_until_sends(
            outset, LAST_STEP_ID, _kill(outset.leader), during="stale", outlasts=("stale",), await_service=timeout
        ),
    ]


def _smallest_voting_quorum(outset: InitialGroup) -> list[FaultStep]:
    """Return steps that delay the followers' confirmations, cut the `stale` followers off, kill the other followers
    (the `holders` of the newest messages), and then kill the leader.

    The holders die before they hear of the commit, so only the rules of the election protect those messages. The stale
    followers keep running, since a node that starts alone may not stand for election.
    """
    stale, holders = _stale_and_holders(outset)
    kill_leader = _kill(outset.leader)
    delay_s = min(LONGEST_DELAY_S, DELAY_SHARE * outset.envelope.election_s)
    late_answers = f"line:{outset.leader},way=in,to={_joined(*outset.followers)},delay={1000 * delay_s:.0f}ms"
    cut = _cut_between(outset.leader, stale)
    cut_s = SETTLING_DELAYS * delay_s
    kill_holders_s = cut_s + 0.7 * delay_s  # before their confirmations arrive
    kill_leader_s = cut_s + 2.2 * delay_s  # after these have arrived
    down_s = 2 * delay_s + _head_start_s(outset)
    return [
        _step("slow", late_answers, until=LAST_STEP_ID),
        _step("holders", _kill(*holders), down_s, during="slow", at_s=kill_holders_s),
        _step("cut", cut, outset.envelope.election_s / 2, during="slow", at_s=cut_s, outlasts=("holders",)),
        _step_until_sends(
            outset, LAST_STEP_ID, kill_leader, during="slow", at_s=kill_leader_s, outlasts=("slow", "cut")
        ),
    ]


def stale_returns_first(outset: InitialGroup) -> list[FaultStep]:
    """Return steps that keep some followers away (`stale`) while sends are acknowledged, then kill the leader and the
    up-to-date followers (`holders`), and give the stale ones time to take over."""
    stale, holders = _stale_and_holders(outset)
    claims = outset.envelope.claims
    when_stale: dict[str, Any] = {"during": "stale", "await_service": _failover_timeout(outset)}
    has_separate_electors = claims.successor == "in-sync" and claims.replication_port is None
    if has_separate_electors or not holders:
        others = _kill(outset.leader, *holders)
        return [
            _step("stale", _isolation(*stale), until=LAST_STEP_ID),
            _step(LAST_STEP_ID, others, claims.election_s, until=ELECTION, outlasts=("stale",), **when_stale),
        ]
    return [
        _step("stale", _kill(*stale), until=LAST_STEP_ID),
        _step_until_sends(outset, LAST_STEP_ID, _kill(outset.leader), outlasts=("holders",), **when_stale),
        _step("holders", _kill(*holders), _head_start_s(outset), during=LAST_STEP_ID, outlasts=("stale",)),
    ]


def followers_lose_power(outset: InitialGroup) -> list[FaultStep]:
    """Cut the followers' power while their fsyncs wait, and let them go on without the leader."""
    return [
        _step("power", f"power:{_joined(*outset.followers)},window=fsync", 2 * DOWN_S),
        _step_until_sends(outset, LAST_STEP_ID, _kill(outset.leader), during="power", outlasts=("power",)),
    ]


def voters_restart(outset: InitialGroup) -> list[FaultStep]:
    """Cut the leader off, and crash the others as soon as they have elected. They then meet the former leader."""
    voters = _joined(*outset.followers)
    kind = "power" if outset.envelope.reach.get("power") is Reach.ANY else "kill"
    crash = f"{kind}:{voters},when=elected,of={voters},within={math.ceil(_failover_timeout(outset).s)}s"
    return [
        _step(LAST_STEP_ID, _isolation(outset.leader), outlasts=("crash",)),
        _step("crash", crash, DOWN_S, during=LAST_STEP_ID),
    ]


def all_lose_power(outset: InitialGroup) -> list[FaultStep]:
    """Cut the power of all replicas while their fsyncs wait."""
    return [_step(LAST_STEP_ID, f"power:{_joined(outset.leader, *outset.followers)},window=fsync", DOWN_S)]


def all_killed(outset: InitialGroup) -> list[FaultStep]:
    """Kill all replicas at once."""
    return [_step(LAST_STEP_ID, _kill(outset.leader, *outset.followers), DOWN_S)]


def caught_up_replica_leads(outset: InitialGroup) -> list[FaultStep]:
    """Keep a follower away until the log that it lacks is compacted, and make it the leader once it has caught up."""
    follower = outset.followers[0]
    sends = sends_until_compaction(outset.load)
    limit_s = _failover_timeout(outset).s + 2 * sends / outset.load.rate
    return _then_transfer_to(outset, follower, _step("away", _kill(follower), limit_s, until=SENDS, sends=sends))


def leader_loses_disk(outset: InitialGroup) -> list[FaultStep]:
    """Return steps that destroy the leader's store, and later make that node the leader again.

    It returns only after the election, since it might vote for a stale replica. A system with an in-sync set first gets
    time to take its followers back into that set.
    """
    destruction = f"destroy:{outset.leader},rejoin=yes,window=replication"
    step = _step("away", destruction, 2 * _failover_timeout(outset).s, until=SENDS)
    if outset.envelope.claims.successor == "in-sync":
        step = replace(step, at=rounded_duration(REJOINING_S), await_service=_failover_timeout(outset))
    return _then_transfer_to(outset, outset.leader, step)


def partition_after_member_change(outset: InitialGroup) -> list[FaultStep]:
    """Add a member, and cut the leader off with just enough followers for a majority of the former members."""
    claims = outset.envelope.claims
    companions = outset.followers[: claims.replicas // 2] if claims.successor == "majority" else ()
    cut = _isolation(outset.leader, *companions)
    partition = _step("away", cut, claims.election_s, until=SENDS, after="add", await_recovery=True)
    return [
        _step("add", f"add:{outset.group}" if outset.group else "add"),
        *_then_transfer_to(outset, outset.spare, partition),
    ]


def consumers_hold_messages(outset: InitialGroup) -> list[FaultStep]:
    """Kill a busy consumer, and all brokers before they redeliver: any of them may keep the group's state."""
    return [
        _step(LAST_STEP_ID, "kill:busy-consumer", at_s=FILLING_S, outlasts=("brokers",)),
        _step("brokers", "kill:all", DOWN_S, during=LAST_STEP_ID, at_s=0.3),
    ]


def retry_across_leaders(outset: InitialGroup) -> list[FaultStep]:
    """Drop the answers to the clients, and replace the leader, so that the retries of stored sends reach another."""
    drop_answers = _step(LAST_STEP_ID, "partition:one-way-in:clients", outlasts=("leader",))
    can_transfer = bool(outset.followers) and "transfer" in outset.envelope.reach
    if not can_transfer:
        return [drop_answers, _step("leader", _kill(outset.leader), DOWN_S, during=LAST_STEP_ID, at_s=0.5)]
    return [
        _step("answers", drop_answers.kind, outlasts=("transfer",)),
        _step("transfer", f"transfer:{outset.followers[0]}", during="answers", at_s=0.5),
        # Some clients retry only when their connection breaks.
        _step(LAST_STEP_ID, _kill(outset.leader), DOWN_S, during="transfer", at_s=0.3, outlasts=("answers",)),
    ]


def promotion_during_lag(outset: InitialGroup) -> list[FaultStep]:
    """Stop the replication for longer than a client waits, kill the leader, and promote a follower."""
    return _failover_after(
        outset, _cut_between(outset.leader, outset.followers), LAG_S + outset.load.operation_timeout.s
    )


def pending_at_failover(outset: InitialGroup) -> list[FaultStep]:
    """Return steps that stop the replication of the log, and then fail over.

    If followers also copy the broker's progress periodically, only the log's port is blocked, so that their copy of the
    progress gets ahead of their log.
    """
    claims = outset.envelope.claims
    if claims.periodic_copy is None:
        return _failover_after(outset, _cut_between(outset.leader, outset.followers), DOWN_S)
    lag_s = claims.periodic_copy.period_s + RELEASE_S
    if claims.fails_over and claims.lag_s:  # a follower that is out of sync would not be elected
        lag_s = min(lag_s, claims.lag_s / 2)
    return _failover_after(outset, f"block:brokers,port={claims.periodic_copy.log_port}", lag_s)


def rejected_at_failover(outset: InitialGroup) -> list[FaultStep]:
    """Stop the replication while consumers reject messages, and fail over before the leader has redelivered those."""
    return _failover_after(outset, _cut_between(outset.leader, outset.followers), LAG_S)


def sends_until_compaction(load: Load) -> int:
    """Return how many sends fill `COMPACTED_BYTES`, or as many as the load makes in `LONGEST_FILLING_S`."""
    return min(math.ceil(COMPACTED_BYTES / load.message_bytes), LONGEST_FILLING_S * load.rate)


def _failover_after(outset: InitialGroup, lag: str, lag_s: float) -> list[FaultStep]:
    """Return steps that stop replication with the fault `lag`, kill the leader `lag_s` later, and promote a follower if
    the system elects none.

    The lag outlasts the failover, since the leader's kernel still delivers what the process had sent.
    """
    kill = _kill(outset.leader)
    if outset.envelope.fails_over:
        return [
            _step(LAST_STEP_ID, lag, at_s=FILLING_S, outlasts=("leader",)),
            _step("leader", kill, _failover_timeout(outset).s, until=ELECTION, during=LAST_STEP_ID, at_s=lag_s),
        ]
    return [
        _step("lag", lag, at_s=FILLING_S, outlasts=("promotion",)),
        _step(LAST_STEP_ID, kill, during="lag", at_s=lag_s, outlasts=("lag", "promotion")),
        _step("promotion", f"promote:{outset.followers[0]}", during=LAST_STEP_ID, at_s=DOWN_S),
    ]


def _then_transfer_to(outset: InitialGroup, node: str, fault: FaultStep) -> list[FaultStep]:
    """Return an episode's last steps: the `fault`, and after the recovery a transfer of the leadership to `node`, if
    the system can do that."""
    if "transfer" not in outset.envelope.reach:
        return [replace(fault, id=LAST_STEP_ID)]
    return [fault, _step(LAST_STEP_ID, f"transfer:{node}", after=fault.id, await_recovery=True)]


def _stale_and_holders(outset: InitialGroup) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Split the followers into those that will miss messages and those that will hold them. The first are half of them
    (at least one), but no more than may fail while sends are still acknowledged."""
    claims = outset.envelope.claims
    stale_count = min(claims.replicas - claims.needed_replicas, max(1, len(outset.followers) // 2))
    return outset.followers[:stale_count], outset.followers[stale_count:]


def _failover_timeout(outset: InitialGroup) -> Duration:
    """Return the longest wait for a failover and its first acknowledgements; an election may fail once."""
    return rounded_duration(2 * outset.envelope.election_s + outset.load.operation_timeout.s)


def _head_start_s(outset: InitialGroup) -> float:
    """Return how long stale replicas run alone, so that they are the first candidates of an election."""
    return HEAD_START_SHARE * outset.envelope.election_s


def _step_until_sends(outset: InitialGroup, name: str, fault: str, **keys: Any) -> FaultStep:
    """Return a step whose fault lasts until sends are acknowledged again, at most for the time of a failover."""
    return _step(name, fault, _failover_timeout(outset).s, until=SENDS, **keys)


def _until_rerouted(outset: InitialGroup, name: str, fault: str) -> FaultStep:
    """Return a fault that leaves the leader's connections open, and lasts until sends reach its successor."""
    return _step(name, fault, _failover_timeout(outset).s + outset.envelope.claims.rerouting_s, until=SENDS)


def _step(name: str, fault: str, lasting_s: float | None = None, *, at_s: float = 0.0, **keys: Any) -> FaultStep:
    """Return a plan's step with the id `name`, which injects `fault` after `at_s`. `keys` are further fields of it."""
    lasting = None if lasting_s is None else rounded_duration(lasting_s)
    return FaultStep(id=name, kind=fault, at=rounded_duration(at_s), lasting=lasting, **keys)


def _cut_between(leader: str, followers: tuple[str, ...]) -> str:
    return f"partition:[[{leader}],[{','.join(followers)}]]"


def _isolation(*nodes: str) -> str:
    return f"partition:isolate:{_joined(*nodes)},clients=free"


def _kill(*nodes: str) -> str:
    return f"kill:{_joined(*nodes)}"


def _joined(*nodes: str) -> str:
    return "+".join(nodes)
