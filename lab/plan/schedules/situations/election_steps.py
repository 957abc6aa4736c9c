"""Builds the fault sequences of those `lab search` scenarios that test leader election, such as an isolated leader.

In each of them only the rules of the election protect the acknowledged messages.
"""

import math
from typing import Any, Final, NamedTuple

from msgspec.structs import replace

from lab.plan.fault_tables import ELECTION, SENDS, FaultStep
from lab.plan.schedules.situations.declaration import (
    InitialGroup,
)
from lab.plan.schedules.situations.lag_steps import lagging_failover_steps
from lab.plan.schedules.situations.step_parts import (
    BACKLOG_BUILD_UP_S,
    DOWNTIME_S,
    LAST_STEP_ID,
    REPLICATION_STALL_S,
    cut_between,
    failover_timeout,
    fault_step,
    head_start_s,
    isolation_of,
    kill_of,
    nested,
    stale_and_holders,
    step_until_rerouted_sends_succeed,
    step_until_sends_succeed,
    targets_text,
    then_transfer_to,
)
from lab.plan.schedules.timers import follower_timeout_s

MAX_LINK_DELAY_S: Final = 1.2
LINK_DELAY_SHARE: Final = 0.08
"""The share of a failover's time by which a link can be delayed without causing an election."""
TCP_SETTLING_ROUND_TRIPS: Final = 2  # round trips in which TCP adapts to a slow link
USUAL_ELECTION_SHARE: Final = 0.6
"""An election that has not come after this share of a failover's time probably has no candidate."""


class _QuorumTimes(NamedTuple):
    """The schedule of `_bare_majority_steps`. Instants count from the slowing of the leader's link."""

    link_delay_s: float
    cut_at_s: float
    cut_lasting_s: float
    kill_holders_at_s: float
    holders_down_s: float
    kill_leader_at_s: float


def leader_cut_off(group: InitialGroup) -> list[FaultStep]:
    """Return fault steps that isolate the leader from the other nodes until a new leader acknowledges sends.

    The old leader then gets the leadership back if possible, so that clients read from its log.
    """
    isolate_leader = step_until_rerouted_sends_succeed(group, name="away", fault=isolation_of(group.leader))
    return then_transfer_to(group, node=group.leader, fault=isolate_leader)


def leader_paused(group: InitialGroup) -> list[FaultStep]:
    """Return a step that freezes the leader until a new leader acknowledges sends.

    `window=replication` first stops its replication, so that it is frozen with unreplicated messages.
    """
    return [step_until_rerouted_sends_succeed(group, LAST_STEP_ID, f"pause:{group.leader},window=replication")]


def smallest_quorum(group: InitialGroup) -> list[FaultStep]:
    """Return steps that let only a minimal quorum get the newest messages, and then kill the leader."""
    if group.claims.successor == "in-sync":  # the next leader comes from the in-sync replicas
        return _shrunk_in_sync_set_steps(group)
    return _bare_majority_steps(group)


def _shrunk_in_sync_set_steps(group: InitialGroup) -> list[FaultStep]:
    """Return fault steps that shrink the in-sync set and then force a failover.

    1. Isolate some followers (the step "stale").
    2. Once sends succeed without them, kill the leader and end the isolation.
    3. Restart the leader when a new one acknowledges sends.
    """
    stale_followers, _ = stale_and_holders(group)
    kill_leader = step_until_sends_succeed(
        group,
        LAST_STEP_ID,
        kill_of(group.leader),
        after_start_of="stale",
        healed_after=("stale",),
        await_service=failover_timeout(group),  # the longest wait for the sends in 2
    )
    return [
        fault_step("stale", isolation_of(*stale_followers), until=kill_leader.id),
        kill_leader,
    ]  # until the kill begins


def _bare_majority_steps(group: InitialGroup) -> list[FaultStep]:
    """Return fault steps after which only the election rules protect the newest acknowledged messages.

    1. `slow`: delay the followers' confirmations. The other steps are timed from here.
    2. `cut`: cut the `stale` followers off. They keep running, since a node that starts alone may not seek election.
    3. `kill_holders`: kill the followers that hold the newest messages, before they hear of the commit.
    4. `kill_leader`: it returns last, so that its log cannot repair a loss.
    """
    stale, holders = stale_and_holders(group)
    times = _quorum_times(group)
    # The delay ends when `kill_leader` (`LAST_STEP_ID`) begins.
    slow = fault_step("slow", _delayed_confirmations(group, times.link_delay_s), until=LAST_STEP_ID)
    kill_holders = fault_step(
        "holders", kill_of(*holders), at_s=times.kill_holders_at_s, lasting_s=times.holders_down_s
    )
    cut = fault_step(
        "cut",
        cut_between(group.leader, stale),
        at_s=times.cut_at_s,
        lasting_s=times.cut_lasting_s,
        healed_after=(kill_holders.id,),
    )
    kill_leader = step_until_sends_succeed(
        group, LAST_STEP_ID, kill_of(group.leader), at_s=times.kill_leader_at_s, healed_after=(slow.id, cut.id)
    )
    return [slow, *(replace(step, during=slow.id) for step in (kill_holders, cut, kill_leader))]


def _quorum_times(group: InitialGroup) -> _QuorumTimes:
    """Return the timing of a scenario in which a leader commits messages whose other copies are on dead followers.

    Confirmations to the leader are delayed by `delay_s`. Some followers are then cut off, so that only the others (the
    holders) get new messages. The holders are killed, and then the leader.
    """
    delay_s = _link_delay_s(group)
    cut_at_s = TCP_SETTLING_ROUND_TRIPS * delay_s  # TCP has adapted to the delay by then
    return _QuorumTimes(
        link_delay_s=delay_s,
        cut_at_s=cut_at_s,
        cut_lasting_s=group.election_s / 2,
        kill_holders_at_s=cut_at_s + 0.7 * delay_s,  # under one delay: their confirmations are still in flight
        holders_down_s=2 * delay_s + head_start_s(group),  # lets the cut-off followers seek election first
        kill_leader_at_s=cut_at_s + 2.2 * delay_s,  # the confirmations have arrived by then
    )


def _link_delay_s(group: InitialGroup) -> float:
    """Return a delay of packets that is too short to cause an election."""
    return min(MAX_LINK_DELAY_S, LINK_DELAY_SHARE * group.election_s)


def _delayed_confirmations(group: InitialGroup, delay_s: float) -> str:
    """Return the fault that delays the packets from the followers to the leader."""
    return f"line:{group.leader},way=in,to={targets_text(*group.followers)},delay={1000 * delay_s:.0f}ms"


def followers_dropped(group: InitialGroup) -> list[FaultStep]:
    """Return steps that stop the replication until the leader has dropped its followers, and then kill the leader.

    All nodes still reach the controllers, so only the leader's own timer changes the in-sync set.
    """
    port = group.claims.replication_port
    stop_replication = f"block:brokers,port={port}" if port else cut_between(group.leader, group.followers)
    kill_leader = fault_step(
        LAST_STEP_ID,
        kill_of(group.leader),
        after_start_of="lag",
        at_s=follower_timeout_s(group.claims),
        until=SENDS,
        lasting_s=USUAL_ELECTION_SHARE * group.election_s,
        healed_after=("lag",),
    )
    return [fault_step("lag", stop_replication, until=kill_leader.id), kill_leader]


def successor_crashes(group: InitialGroup) -> list[FaultStep]:
    """Return steps that isolate the leader, and kill its successor right after the election.

    The old leader returns at that moment, with unreplicated messages, to a group that is still recovering.
    """
    timeout_s = math.ceil(failover_timeout(group).s)
    kill_successor = fault_step(
        LAST_STEP_ID,
        f"kill:that-node,when=elected,of={targets_text(*group.followers)},within={timeout_s}s",
        after_start_of="leader",
        lasting_s=DOWNTIME_S,
        healed_after=("leader",),
    )
    return [fault_step("leader", isolation_of(group.leader), until=kill_successor.id), kill_successor]


def longer_old_tail(group: InitialGroup) -> list[FaultStep]:
    """Return steps after which an old leader's long log competes with shorter ones that end in a newer term.

    1. Isolate the leader, which goes on appending sends that it cannot commit.
    2. Kill its successor as soon as that has acknowledged a send. A second isolation (`tail`) waits for this moment.
    3. End the first isolation, and restart the successor when a third leader acknowledges sends.
    """
    isolation = isolation_of(group.leader)
    timeout_s = failover_timeout(group).s + group.claims.rerouting_s
    await_send = fault_step("tail", isolation, after_start_of="away", until=SENDS, sends=1, lasting_s=timeout_s)
    successor = f"{group.group}/leader" if group.group else "leader"
    kill_successor = step_until_sends_succeed(
        group, LAST_STEP_ID, kill_of(successor), after=await_send.id, healed_after=("away",)
    )
    return [fault_step("away", isolation, until=kill_successor.id), await_send, kill_successor]


def successor_lags(group: InitialGroup) -> list[FaultStep]:
    """Return steps that let a follower be elected while it counts as in sync, and lacks what the others have.

    Separate controllers get no other choice, since the leader is cut off together with the other followers. Brokers
    that are controllers themselves need those for a quorum, so there only the leader fails.
    """
    lagging, *ahead = group.followers
    if not _has_separate_controllers(group):
        return lagging_failover_steps(group, cut_between(group.leader, (lagging,)), kill_after_s=REPLICATION_STALL_S)
    isolation = isolation_of(group.leader, *ahead)
    return [fault_step(LAST_STEP_ID, isolation, until=ELECTION, lasting_s=failover_timeout(group).s)]


def candidate_catches_up(group: InitialGroup) -> list[FaultStep]:
    """Return steps that leave only a follower to be elected that has copied a part of its backlog.

    1. Kill a follower until it has missed some seconds of sends.
    2. Delay the leader's packets to it, so that catching up takes several round trips.
    3. Cut it off from the leader once its log grows. The dead leader's kernel would otherwise deliver the rest.
    4. Kill all other replicas, and end the cut when they are back.
    """
    follower, *holders = group.followers
    timeout_s = failover_timeout(group).s
    missed_sends = math.ceil(BACKLOG_BUILD_UP_S * group.load.rate)
    away = fault_step("away", kill_of(follower), until=SENDS, sends=missed_sends, lasting_s=timeout_s)
    delay = f"line:{follower},way=in,to={group.leader},delay={1000 * _link_delay_s(group):.0f}ms"
    slow = fault_step("slow", delay, after_start_of=away.id, until=LAST_STEP_ID)
    moment = f"when=catching-up,of={follower},within={math.ceil(2 * timeout_s)}s"
    crashes = _crashes_of_others(group, tuple(holders), after_start_of=LAST_STEP_ID)
    cut = fault_step(
        LAST_STEP_ID,
        f"{cut_between(group.leader, (follower,))},{moment}",
        after_start_of=slow.id,
        healed_after=(away.id, slow.id, crashes[-1].id),
    )
    return [away, slow, cut, *crashes]


def _crashes_of_others(group: InitialGroup, holders: tuple[str, ...], after_start_of: str) -> list[FaultStep]:
    """Return steps that kill the leader and the up-to-date followers, so that another follower stands for election.

    Where replicas vote, it needs the `holders` back for that, and the leader returns last.
    """
    keys: dict[str, Any] = {"after_start_of": after_start_of, "at_s": REPLICATION_STALL_S}
    if group.claims.successor != "majority" or not holders:
        down_s = USUAL_ELECTION_SHARE * group.election_s
        return [fault_step("others", kill_of(group.leader, *holders), until=ELECTION, lasting_s=down_s, **keys)]
    kill_holders = fault_step("holders", kill_of(*holders), lasting_s=head_start_s(group), **keys)
    kill_leader = step_until_sends_succeed(
        group, "leader", kill_of(group.leader), after_start_of=kill_holders.id, healed_after=(kill_holders.id,)
    )
    return [kill_holders, kill_leader]


def stale_returns_first(group: InitialGroup) -> list[FaultStep]:
    """Return fault steps that invite out-of-date followers to take over.

    The `stale` followers miss some sends; then the leader and the up-to-date followers (`holders`) are killed. The
    stale ones are isolated if separate controllers choose the leader or there are no holders, and are killed otherwise.
    """
    stale, holders = stale_and_holders(group)
    if _has_separate_controllers(group) or not holders:
        return _stale_by_isolation(group, stale, holders)
    return _stale_by_kill(group, stale, holders)


def _has_separate_controllers(group: InitialGroup) -> bool:
    """Return whether separate controllers, and not the replicas, choose the leader.

    That is assumed if the next leader (`successor`) comes from an in-sync set and no replication port is declared.
    """
    return group.claims.successor == "in-sync" and group.claims.replication_port is None


def _stale_by_isolation(group: InitialGroup, stale: tuple[str, ...], holders: tuple[str, ...]) -> list[FaultStep]:
    """Return fault steps that leave only out-of-date followers to be elected.

    1. Isolate the `stale` followers.
    2. Once sends succeed without them, kill the leader and the up-to-date followers (`holders`), and end the isolation.
    3. Restart the killed nodes after an election.
    """
    kill_others = fault_step(
        LAST_STEP_ID,
        kill_of(group.leader, *holders),
        after_start_of="stale",  # the id of the isolation
        await_service=failover_timeout(group),  # the longest wait for the sends in 2
        until=ELECTION,
        lasting_s=group.claims.election_s,  # at most
        healed_after=("stale",),
    )
    return [fault_step("stale", isolation_of(*stale), until=kill_others.id), kill_others]  # until the kill begins


def _stale_by_kill(group: InitialGroup, stale: tuple[str, ...], holders: tuple[str, ...]) -> list[FaultStep]:
    """Return fault steps that give out-of-date followers the first chance to be elected.

    1. Kill the `stale` followers.
    2. Once sends succeed without them, kill the leader and the up-to-date followers (`holders`), and restart `stale`.
    3. Restart the holders a little later, and the leader when sends succeed again.
    """
    kill_leader = step_until_sends_succeed(
        group,
        LAST_STEP_ID,  # the id of the step that is healed last
        kill_of(group.leader),
        after_start_of="stale",
        await_service=failover_timeout(group),  # the longest wait for the sends in 2
        healed_after=("holders",),
    )
    kill_stale = fault_step("stale", kill_of(*stale), until=kill_leader.id)  # until that kill begins
    kill_holders = fault_step(
        "holders",
        kill_of(*holders),
        after_start_of=kill_leader.id,
        lasting_s=head_start_s(group),
        healed_after=("stale",),
    )
    return [kill_stale, kill_leader, kill_holders]


def voters_restart(group: InitialGroup) -> list[FaultStep]:
    """Return fault steps that test whether terms and votes survive a crash.

    The leader is isolated, and the followers crash right after electing a new one. The isolation ends last.
    """
    isolate_leader = fault_step(LAST_STEP_ID, isolation_of(group.leader))
    crash_voters = fault_step("crash", _crash_after_election(group), lasting_s=DOWNTIME_S)
    return nested(outer=isolate_leader, inner=crash_voters)


def _crash_after_election(group: InitialGroup) -> str:
    """Return the text of a fault that crashes all followers as soon as one of them is elected.

    The crash is a power cut if the system promises to survive that, and otherwise a kill.
    """
    followers = targets_text(*group.followers)
    kind = "power" if group.tolerates_any_power_cut else "kill"
    timeout_s = math.ceil(failover_timeout(group).s)
    return f"{kind}:{followers},when=elected,of={followers},within={timeout_s}s"  # `of`: whose election is awaited


def partition_after_member_change(group: InitialGroup) -> list[FaultStep]:
    """Return steps that add a spare node, cut the former majority off, and then make the new member the leader."""
    # The group's name is "" if it is the only one.
    add_member = fault_step("add", f"add:{group.group}" if group.group else "add")
    partition = fault_step(
        "away",
        isolation_of(*_leader_with_majority(group)),
        after=add_member.id,
        await_recovery=True,
        until=SENDS,  # until sends succeed again
        lasting_s=group.claims.election_s,  # at most
    )
    # `then_transfer_to` returns the partition, followed by the transfer if the system supports one.
    return [add_member, *then_transfer_to(group, node=group.spare, fault=partition)]


def _leader_with_majority(group: InitialGroup) -> tuple[str, ...]:
    """Return the leader and just enough followers for a majority; only the leader if the replicas do not vote."""
    replicas_vote = group.claims.successor == "majority"
    follower_count = group.claims.replicas // 2 if replicas_vote else 0
    return (group.leader, *group.followers[:follower_count])
