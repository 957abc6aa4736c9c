"""Before the final read, polls the nodes until each replica group has one leader and equal replicas, and records it.

This module also tells when the replicas have copied and indexed the last messages, so that their logs can be dumped.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, NamedTuple

from checkers.declarations.drain_rules import DrainRule
from lab.infrastructure import Clock
from lab.plan.plan import Drain as Bounds
from lab.plan.topology import Group, Topology
from lab.stages.draining.drain_readiness import ReadinessWait
from lab.stages.draining.held_messages import HeldMessages
from lab.stages.tested_cluster.readiness import RoutedLeaders, replication_lag
from lab.stages.waits import Waits
from lab.systems.interface.contract import View, Views

if TYPE_CHECKING:
    from lab.stages.draining.drain_protocols import DrainedCluster, Recorder

_ReasonsByGroup = Mapping[str, tuple[str, ...]]


class _Poll(NamedTuple):
    """What the nodes and name servers have answered in one round of questions."""

    views: Mapping[str, Views]
    routed: RoutedLeaders
    groups_with_unpublished: set[str]  # their leaders still hold messages back


@dataclass(kw_only=True)
class ReadinessPoller:
    """Carries out the drain's waits for Ready groups. The last two fields describe the newest wait."""

    topology: Topology
    bounds: Bounds
    cluster: DrainedCluster
    record: Recorder
    held_back: HeldMessages | None
    clock: Clock
    waits: Waits
    poll_s: float
    stalled_s: Callable[[], float]  # for how long the machine has stalled so far
    without_leader: set[str] = field(default_factory=set)  # groups that cannot get one, so that waiting is useless
    is_catching_up: bool = False  # whether a replica still made progress at the end

    async def wait_until_ready(self, limits_s: Mapping[str, float]) -> dict[str, bool]:
        """Wait until all groups are ready, and record the result. Return by group whether it is ready.

        `limits_s` has the time limit of each group.
        """
        wait = ReadinessWait(self.bounds, limits_s, began=self._now())
        await self._poll_until_decided(wait)
        if self.held_back is not None:  # the system may have delayed or uncommitted messages
            self.held_back.record_overdue(wait.now)
        return {group.name: self._report_readiness(group, wait) for group in self.topology.groups}

    def _now(self) -> float:
        """Return the seconds on a clock that stops during the machine's stalls."""
        return self.clock.monotonic() - self.stalled_s()

    async def _poll_until_decided(self, wait: ReadinessWait) -> None:
        """Poll the cluster until all groups have been ready for long enough, or the wait is given up."""
        while True:
            poll = await self._poll_readiness(wait)
            if wait.has_succeeded():
                return
            self.is_catching_up = wait.is_catching_up()
            if wait.unready_groups() and self._should_give_up(wait, poll):
                return
            self._show_unready(wait)
            await asyncio.sleep(self.poll_s)

    async def _poll_readiness(self, wait: ReadinessWait) -> _Poll:
        """Ask all nodes and name servers once, tell `wait` why each replica group is not ready, and return the answers.

        Delayed or uncommitted messages that a leader has not published yet are such a reason, too.
        """
        statuses, routed_leaders = await asyncio.gather(self.cluster.views(), self.cluster.routed_leaders())
        reasons = self._reasons_not_ready(statuses, routed_leaders)
        unpublished_reasons = await self._unpublished_messages(reasons, statuses)
        all_reasons = {name: reasons[name] + unpublished_reasons.get(name, ()) for name in reasons}
        self._update_wait(wait, all_reasons, statuses)
        return _Poll(statuses, routed_leaders, groups_with_unpublished=set(unpublished_reasons))

    def _reasons_not_ready(self, views: Mapping[str, Views], routed: RoutedLeaders) -> _ReasonsByGroup:
        """Return why each group is not ready, from the answers of brokers (`views`) and name servers (`routed`)."""
        groups = self.topology.groups
        return {group.name: self.cluster.reasons_not_ready(group, views[group.name], routed) for group in groups}

    def _update_wait(self, wait: ReadinessWait, reasons: _ReasonsByGroup, views: Mapping[str, Views]) -> None:
        """Pass the results of one poll to `wait`, and update the set of groups that cannot get a leader.

        By group, `reasons` says why it is not ready, and `views` has its nodes' statuses.
        """
        self.without_leader = {group.name for group in self.topology.groups if self.cluster.cannot_get_leader(group)}
        # A leaderless group will never be ready, so do not wait for its readiness.
        awaited_reasons = {name: () if name in self.without_leader else reasons[name] for name in reasons}
        lags = self._replication_lags(views)
        # The wait also lasts while replicas still copy data, which shows as a change in their stored amounts.
        wait.note_poll(self._now(), awaited_reasons, self._unsettled_amounts(views), lags)

    def _replication_lags(self, views: Mapping[str, Views]) -> dict[str, int | None]:
        """Return by group how far its followers are behind their leader."""
        groups = self.topology.groups
        return {group.name: replication_lag(self.cluster.members(group), views[group.name]) for group in groups}

    async def _unpublished_messages(
        self, other_reasons: _ReasonsByGroup, views: Mapping[str, Views]
    ) -> _ReasonsByGroup:
        """Return {replica group: sentences about the delayed or uncommitted messages that its leader still holds}.

        Groups without any are left out. The tracker `held_back` also times their release, from when a group has no
        `other_reasons` for not being ready.
        """
        if self.held_back is None:
            return {}
        by_group = {}
        for name, node_statuses in views.items():
            descriptions = await self.held_back.reasons(name, node_statuses, other_reasons[name], self._now())
            if descriptions:
                by_group[name] = descriptions
        return by_group

    def _should_give_up(self, wait: ReadinessWait, poll: _Poll) -> bool:
        """Return whether to stop waiting for the groups that are not ready.

        The wait ends at once if they only lack nodes that cannot start. Otherwise it ends at its timeout, but not while
        a leader may still publish delayed or uncommitted messages (`held_back`).
        """
        if self._waits_only_for_failed_nodes(wait.unready_groups(), poll):
            return True
        # Only groups that became healthy by the extended deadline get this extra time.
        if self.held_back is not None and self.held_back.may_release(wait.extended_deadline(), wait.now):
            return False
        return wait.has_timed_out()

    def _show_unready(self, wait: ReadinessWait) -> None:
        """Tell the progress output which groups the drain waits for, why, and until when."""
        if not wait.unready_groups():
            self.waits.end()
            return
        descriptions = [f"{name}: {', '.join(wait.reasons[name])}" for name in wait.unready_groups()]
        self.waits.note(f"not ready: {'; '.join(descriptions)}", int((wait.next_deadline() + self.stalled_s()) * 1e9))

    def _report_readiness(self, group: Group, wait: ReadinessWait) -> bool:
        """Record whether a replica group has stayed ready for long enough (`ok`).

        Return a weaker result: whether it was ready at the last poll, which is enough to go on with the final read.
        """
        ok, detail = self._result_of_wait(group, wait)
        self.record.step(DrainRule.READY, group.name, ok, detail, self.cluster.excluded())
        return group.name not in self.without_leader and not wait.reasons[group.name]

    def _result_of_wait(self, group: Group, wait: ReadinessWait) -> tuple[bool, str]:
        """Return whether a group was ready for long enough without a break, with a description."""
        if group.name in self.without_leader:
            return False, self.cluster.report_lost_leader(group)  # also records the reason in the history
        why_not_ready = wait.reasons[group.name]
        if why_not_ready or group.name not in wait.steady_groups():
            return False, "; ".join(why_not_ready) or f"was not ready for {self.bounds.ready_for} without a break"
        return True, self._ready_text(unequal_log_ends=wait.amounts.get(group.name))  # None if the replicas agree

    def _ready_text(self, unequal_log_ends: list[int] | None) -> str:
        """Describe a group that is ready, with the log ends of its replicas if they differ."""
        text = f"ready for {self.bounds.ready_for}"
        if unequal_log_ends is None:
            return text
        return f"{text}; its replicas report the ends {unequal_log_ends}, which alone proves nothing"

    def _waits_only_for_failed_nodes(self, unready_groups: Sequence[str], poll: _Poll) -> bool:
        """Return whether some nodes cannot start, and no group waits for anything else."""
        failed = set(self.cluster.failed())
        groups = [group for group in self.topology.groups if group.name in unready_groups]
        return bool(failed) and all(self._waits_only_for(failed, group, poll) for group in groups)

    def _waits_only_for(self, failed: set[str], group: Group, poll: _Poll) -> bool:
        """Return whether nodes that cannot start (`failed`) are the only reason why a replica group is not ready."""
        members = set(self.cluster.members(group))
        if members.issubset(failed):
            return True
        if group.name in poll.groups_with_unpublished:  # it also waits for delayed or uncommitted messages
            return False
        answers = poll.views[group.name]
        silent_members = (members & failed).difference(answers)
        reasons = self.cluster.reasons_not_ready(group, answers, _without_failed_name_servers(poll.routed, failed))
        return len(reasons) == len(silent_members)  # each silent member gives one reason, so there is no other

    def _unsettled_amounts(self, views: Mapping[str, Views]) -> dict[str, list[int]]:
        """Return how much each replica holds, for the groups in which a follower may still be storing messages.

        These are the groups whose members report different amounts, and those without a leader to compare with.
        """
        by_group = {group.name: self._member_amounts(group, views[group.name]) for group in self.topology.groups}
        unequal = {name: amounts for name, amounts in by_group.items() if len(set(amounts)) > 1}
        leaderless = {name: _log_ends(views[name]) for name in self.without_leader}
        return unequal | leaderless

    def _member_amounts(self, group: Group, answers: Views) -> list[int]:
        """Return how much data each member of a group holds, of those that have answered."""
        return [answers[node].amount or 0 for node in self.cluster.members(group) if node in answers]


def _without_failed_name_servers(routed: RoutedLeaders, failed: set[str]) -> RoutedLeaders:
    """Return the leaders that each name server reports, without the `failed` name servers that gave no answer."""
    silent = {node for node, leaders in routed.items() if node in failed and leaders is None}
    return {node: leaders for node, leaders in routed.items() if node not in silent}


def _log_ends(answers: Views) -> list[int]:
    """Return the log end of each node that has answered, or its amount of data if it reports no end."""
    return [view.end or view.amount or 0 for view in answers.values()]


# --- Tells when the replicas have copied and indexed the last messages, so that their logs can be dumped.


class ReplicaCatchUp:
    """One wait for the replicas of these ``groups``."""

    def __init__(self, cluster: DrainedCluster, groups: Sequence[Group]) -> None:
        self._cluster = cluster
        self._groups = groups
        self._goal_by_group: dict[str, int] = {}  # the log end that all replicas must reach

    def lagging_groups(self, views: Mapping[str, Views]) -> list[Group]:
        """Return the groups with a replica that is silent or behind. `views` has the nodes' answers by group."""
        return [group for group in self._groups if self._is_lagging(group, views[group.name])]

    def without_unindexed_records(self, views: Mapping[str, Views]) -> Mapping[str, Views]:
        """Return the nodes' statuses (`views`) by replica group, each log end cut back to the last indexed record.

        A broker may index a record some time after appending it. Only the groups of this wait are changed.
        """
        indexed = dict(views)
        for group in self._groups:
            indexed[group.name] = {node: _up_to_index(view) for node, view in views[group.name].items()}
        return indexed

    def _is_lagging(self, group: Group, answers: Views) -> bool:
        """Return whether a replica does not answer, or has not yet copied and indexed the group's last records."""
        members = self._cluster.members(group)
        if any(node not in answers for node in members):
            return True
        replicas = [answers[node] for node in members]
        return _lowest_indexed_end(replicas) < self._target_position(group, replicas)

    def _target_position(self, group: Group, replicas: Sequence[View]) -> int:
        """Return the log position that all replicas of a group must reach: their highest end at the first call.

        It stays fixed, since logs that keep growing would be a moving target.
        """
        highest_end = max(map(_committed_end, replicas), default=0)
        return self._goal_by_group.setdefault(group.name, highest_end)


def _lowest_indexed_end(replicas: Sequence[View]) -> int:
    """Return the log position up to which all replicas have final, indexed records."""
    indexed_parts = map(_up_to_index, replicas)
    return min(map(_committed_end, indexed_parts), default=0)


def _up_to_index(view: View) -> View:
    """Return a replica's status (`view`) with its log end cut back to the last indexed record, if it reports one."""
    return view if view.indexed_end is None else replace(view, end=min(view.end or 0, view.indexed_end))


def _committed_end(view: View) -> int:
    """Return the end of the part of a replica's log that is final: its commit position, or else the end of the log."""
    return (view.end or 0) if view.commit is None else view.commit
