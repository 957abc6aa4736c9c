"""Decides for an acknowledged message whether the broker's settings guarantee that it survives the later faults.

A replicated message of m copies survives every kill, pause and partition. A lost disk destroys a copy, and so does a
power cut unless the copy was synced. After p copies were destroyed, the message is promised only if every quorum still
has a holder: (m - p) + votes > voters. If a replica in sync that lacks it may be elected, it is not promised once
another broker has acknowledged.
"""

from bisect import bisect_left
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

import numpy as np

from checkers.checks.messages.level_promises import LOCAL, REPLICATED, WEAK, Level, spare_disks
from checkers.facts.causes.allowed_losses import allowed_losses
from checkers.facts.facts import Facts
from checkers.facts.faults.fault_effects import SILENCES, TAKES_STORE, Effect
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.leaders.splits import possible_splits
from checkers.facts.leaders.term_leaders import acknowledgements
from checkers.facts.queues.message_order import IN_FLIGHT_NS
from checkers.history.columns import NEVER, Int
from checkers.history.meta import GroupMeta

KILL_EFFECTS: Final = (Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS)


class JudgedSend(NamedTuple):
    """A row of `Sends`, and the reason why its message had to survive or did not have to."""

    row: int
    reason: str


def _leader_changes(facts: Facts) -> dict[str, list[tuple[int, str]]]:
    """Return each group's changes of leader as (last time at which the old leader may have acknowledged, new leader).

    They come from the nodes' statuses, and are needed only if acknowledgements do not name their node.
    """
    changes: dict[str, list[tuple[int, str]]] = {}
    if facts.history.meta.abilities.acknowledgements_name_node:
        return changes
    leaders: dict[str, str] = {}
    for status in facts.observed.statuses:
        if not status.leads:
            continue
        previous_leader = leaders.setdefault(status.group, status.node)
        if status.node != previous_leader:
            until = _old_leader_deadline_ns(facts, status.time)
            changes.setdefault(status.group, []).append((until, status.node))
            leaders[status.group] = status.node
    return changes


def _old_leader_deadline_ns(facts: Facts, replaced_ns: int) -> int:
    """Return until when a replaced leader may still acknowledge sends. It may be cut off or paused, so that is until
    the faults of that moment have healed and the time for recovery has passed."""
    ongoing = [fault for fault in facts.cluster_faults if fault.inject_begin <= replaced_ns <= fault.heal_end]
    healed_ns = max((fault.heal_end for fault in ongoing), default=replaced_ns)
    return min(healed_ns + facts.history.meta.recovery_ns, int(NEVER))


def _group_of_sends(facts: Facts, groups: list[str]) -> Int:
    """Return for each send the index of its broker group in `groups`, or -1 if the group is unknown."""
    index_of = {name: index for index, name in enumerate(groups)}
    queues = range(len(facts.history.queues))
    group_of_queue = [index_of.get(facts.group_of(queue), -1) for queue in queues]
    group_of_queue.append(-1)  # a send to an unknown queue has the index -1, and so gets this last element
    return np.array(group_of_queue, dtype=np.int64)[facts.send_queue]


def _last_acked_send_times(facts: Facts) -> dict[str, list[tuple[int, str]]]:
    """Return by broker group a list of (start time of the last send that a node fully acknowledged, that node)."""
    acks = acknowledgements(facts)
    group_names, node_names = acks.groups, acks.nodes  # the columns `group` and `node` index these
    is_full_ack_of_known_node = acks.strong & (acks.node >= 0)
    by_group = {}
    for number, name in enumerate(group_names):
        is_selected = is_full_ack_of_known_node & (acks.group == number)
        by_group[name] = _last_time_of_each_node(acks.begin[is_selected], acks.node[is_selected], node_names)
    return by_group


def _last_time_of_each_node(times: Int, node_numbers: Int, node_names: Sequence[str]) -> list[tuple[int, str]]:
    """Given the times and nodes of some events, return (latest time, name) for each node."""
    return [(int(times[node_numbers == node].max()), node_names[node]) for node in np.unique(node_numbers).tolist()]


class _CacheKey(NamedTuple):
    """All that decides whether a send had to survive. A period lies between two faults or changes of leader."""

    level: Level
    group: int
    node: int
    acked_period: int
    stored_period: int


class SurvivalJudge:
    """Decides for single sends whether they were promised to survive, and gives the reason."""

    def __init__(self, facts: Facts) -> None:
        """Collect what can excuse a loss: changes of leader, times with two leaders, and settings that allow it."""
        self.facts = facts
        self.group_names = sorted(facts.history.meta.groups)
        self.group_of_send = _group_of_sends(facts, self.group_names)
        self._last_acked_send_times = _last_acked_send_times(facts)
        self._leader_changes = _leader_changes(facts)
        self._two_leader_spans = [possible_splits(facts, name) for name in self.group_names]
        self._allowed_loss_reasons = allowed_losses(facts)
        self._cache_period_ends = self._period_boundaries()
        self._decisions: dict[_CacheKey, tuple[bool, str]] = {}  # a cache of (had to survive, reason)

    def _period_boundaries(self) -> list[int]:
        """Return the sorted times of faults and leader changes. Sends between the same two can share a decision."""
        times: set[int] = set()
        for fault in self.facts.faults:
            times.update((fault.inject_end, fault.heal_end))
        for times_and_nodes in (*self._leader_changes.values(), *self._last_acked_send_times.values()):
            times.update(time for time, _node in times_and_nodes)
        return sorted(times)

    def split_by_promise(self, rows: Int) -> tuple[list[JudgedSend], list[JudgedSend]]:
        """Split sends (`rows`) into (had to survive, allowed to be lost), each with its reason and sorted by row."""
        promised: list[JudgedSend] = []
        unpromised: list[JudgedSend] = []
        for row in rows.tolist():
            must_survive, reason = self.must_survive(row)
            if must_survive:
                promised.append(JudgedSend(row, reason))
            else:
                unpromised.append(JudgedSend(row, reason))
        return sorted(promised), sorted(unpromised)

    def level(self, row: int) -> Level:
        """Return how durably a successful send was stored: replicated, local or weak, and whether flushed to disk.

        The broker's answer decides. If it does not say, the settings of the broker group do.
        """
        if not self.facts.is_acknowledged_by_send[row]:  # it got a weaker status, such as a flush timeout
            return Level(WEAK, flushed=False)
        kind = self._recorded_durability(row) or self._configured_durability(row)
        return Level(kind, flushed=int(self.facts.history.sends.flushed[row]) == 1)

    def _recorded_durability(self, send_row: int) -> str:
        """Return how durably a send was stored according to its answer: REPLICATED, LOCAL, WEAK, or "" if unknown."""
        index = int(self.facts.history.sends.ack[send_row])
        kind: str = self.facts.history.acks[index] if index >= 0 else ""
        if kind == "weak":  # another spelling of the same kind
            return WEAK
        return kind if kind in (REPLICATED, LOCAL, WEAK) else ""

    def _configured_durability(self, send_row: int) -> str:
        """Return REPLICATED if a send's broker group is known and guarantees several copies, and else LOCAL."""
        number = int(self.group_of_send[send_row])
        if number < 0:
            return LOCAL
        group = self.facts.history.meta.groups[self.group_names[number]]
        return REPLICATED if group.copies >= 2 else LOCAL

    def must_survive(self, row: int) -> tuple[bool, str]:
        """Return (whether the message of send `row` was guaranteed to survive this run's faults, the reason)."""
        level = self.level(row)
        group = int(self.group_of_send[row])
        if level.kind == WEAK:  # less than a full acknowledgement, such as a flush timeout
            return False, "that status promises nothing"
        if group < 0:
            return True, "its group is not known, so it counts as promised"
        acked_ns = self.facts.history.time_of(int(self.facts.history.sends.returned[row]))
        if any(begin <= acked_ns <= end for begin, end in self._two_leader_spans[group]):
            return False, "the settings allowed two leaders then, and keep the messages of only one"
        if row in self._allowed_loss_reasons:
            return False, self._allowed_loss_reasons[row]
        return self._cached_decision(row, level, group, acked_ns)

    def _cached_decision(self, row: int, level: Level, group: int, acked_ns: int) -> tuple[bool, str]:
        """Return (whether the message of send `row` had to survive, the reason), from a cache if possible.

        Faults and changes of leader divide the run into periods. Sends of the same periods share a decision if they
        have the same durability (`level`), broker group and node.
        """
        node = int(self.facts.history.sends.node[row])
        acked_period = bisect_left(self._cache_period_ends, acked_ns)
        stored_period = bisect_left(self._cache_period_ends, self._earliest_ack_ns(row))
        cache_key = _CacheKey(level, group, node, acked_period, stored_period)
        if cache_key not in self._decisions:
            self._decisions[cache_key] = self._decide_survival(row, level, group, acked_ns)
        return self._decisions[cache_key]

    def _decide_survival(self, row: int, level: Level, group_number: int, acked_ns: int) -> tuple[bool, str]:
        """Tell whether a send that was acknowledged at the time `acked_ns` had to survive, and why."""
        group = self.group_names[group_number]
        meta = self.facts.history.meta.groups[group]
        if level.kind == REPLICATED:
            return self._must_survive_with_replicas(level, row, group, meta, acked_ns)
        return self._must_survive_with_one_copy(level, row, group, meta, acked_ns)

    def _earliest_ack_ns(self, send_row: int) -> int:
        """Return the earliest time at which the broker may have acknowledged a send.

        That is up to `IN_FLIGHT_NS` before the answer reached the client, but not before the send began.
        """
        history = self.facts.history
        sent_ns = history.time_of(int(history.sends.invoked[send_row]))
        answer_received_ns = history.time_of(int(history.sends.returned[send_row]))
        return max(sent_ns, answer_received_ns - IN_FLIGHT_NS)

    def _destroyed_copies(self, group: GroupMeta, stored_ns: int, is_synced: bool) -> dict[str, RecordedFault]:
        """Return {node: fault} for the nodes of a group that may have lost a message stored at `stored_ns`."""
        destructive_effects: list[Effect] = [*TAKES_STORE, Effect.CORRUPTS_STORE]  # data deleted or damaged
        if not is_synced:  # a power cut may lose the copy
            destructive_effects.append(Effect.LOSES_UNSYNCED)
            if not self.facts.history.meta.claims_of(group).written:  # it may be only in the memory of the process
                destructive_effects.extend(KILL_EFFECTS)
        destroyed: dict[str, RecordedFault] = {}
        for fault in self.facts.faults:
            if fault.has(*destructive_effects) and fault.inject_end >= stored_ns:
                targets = fault.targets or tuple(group.nodes)  # no targets: all nodes
                destroyed.update({node: fault for node in targets if node in group.nodes or node in group.electors})
        return destroyed

    def _must_survive_with_replicas(
        self, level: Level, send_row: int, group: str, meta: GroupMeta, acked_ns: int
    ) -> tuple[bool, str]:
        """Return (whether a replicated message had to survive, the reason).

        First see whether an election excuses the loss. Otherwise the rule depends on whether any node lost its data.
        """
        exemption = self._election_exemption(send_row, group, meta, acked_ns)
        if exemption:
            return False, exemption
        destroyed = self._destroyed_copies(meta, stored_ns=self._earliest_ack_ns(send_row), is_synced=level.flushed)
        if destroyed:
            return self._must_survive_disk_loss(send_row, group, meta, sorted(destroyed))
        return self._must_survive_with_all_disks(group, meta, acked_ns)

    def _must_survive_with_all_disks(self, group: str, meta: GroupMeta, acked_ns: int) -> tuple[bool, str]:
        """Return (whether a replicated message had to survive, the reason), given that no node lost data.

        It had to, unless an operator promoted a replica to leader and not every replica needed to have a copy.
        """
        election_rule = self.facts.history.meta.elects(group)
        promoted = self._promoted_by_hand(meta, acked_ns)
        if promoted and election_rule == "by-hand" and meta.copies < len(meta.nodes):
            return False, f"{promoted} was promoted by hand, which need not have been one of the {meta.copies} holders"
        return True, f"it was on {meta.copies} copies and no disk of the group was lost"

    def _election_exemption(self, send_row: int, group: str, meta: GroupMeta, acked_ns: int) -> str:
        """Return why the settings allowed a node without a replicated message to become leader; "" if they did not."""
        if meta.unclean and self._may_all_have_been_down(meta, acked_ns):
            return "all replicas were down at once and unclean elections are allowed"
        return self._in_sync_exemption(send_row, group, meta, acked_ns) or self._few_copies_exemption(
            group, meta, acked_ns
        )

    def _in_sync_exemption(self, send_row: int, group: str, meta: GroupMeta, acked_ns: int) -> str:
        """Return why a failover was allowed to lose a message, or "" if it was not.

        The loss is allowed if sends wait for only some in-sync replicas (`partial`) and another node took over. A node
        has taken over if it acknowledged a later send.
        """
        successor = self._later_acknowledger(group, self._answering_node(send_row), acked_ns)
        if meta.partial and successor:
            return f"{successor} took over, which was in sync and need not have held it"
        return ""

    def _few_copies_exemption(self, group: str, meta: GroupMeta, acked_ns: int) -> str:
        """Return why a change of leader was allowed to lose a message, or "" if it was not.

        The loss is allowed if so few nodes had to store the message (`copies`) that one without it could be elected.
        """
        successor = self._possible_successor(group, acked_ns)
        if successor and self._may_elect_node_without_copy(group, meta):
            return f"{successor} took over, which need not have been one of the {meta.copies} holders"
        return ""

    def _may_elect_node_without_copy(self, group: str, meta: GroupMeta) -> bool:
        """Tell whether a group's rule of election lets a node win that lacks an acknowledged message."""
        election_rule = self.facts.history.meta.elects(group)
        voters_without_copy = len(meta.electors) - meta.copies  # `copies` nodes store it before the acknowledgement
        if election_rule == "majority":
            quorum = meta.votes
            return voters_without_copy >= quorum
        return election_rule == "any" and voters_without_copy > 0  # "any": every replica may become leader

    def _must_survive_disk_loss(
        self, send_row: int, group: str, group_meta: GroupMeta, destroyed: list[str]
    ) -> tuple[bool, str]:
        """Tell whether a replicated message had to survive although the `destroyed` nodes lost their data, and why.

        It had to if the election is by "majority" and every quorum still has a copy; if it is "leaderless" and a copy
        is left; or if an operator picks the leader ("by-hand"), all nodes had a copy, and one is left.
        """
        election_rule = self.facts.history.meta.elects(group)
        if election_rule == "majority":
            return _must_survive_majority_election(group_meta, destroyed)
        names = ", ".join(destroyed)
        if election_rule == "leaderless":
            has_copy_left = len(destroyed) < group_meta.copies
            return has_copy_left, f"of {group_meta.copies} copies up to {len(destroyed)} were destroyed ({names})"
        was_on_all_nodes = group_meta.copies >= len(group_meta.nodes)
        if election_rule == "by-hand" and was_on_all_nodes and len(destroyed) < len(group_meta.nodes):
            return True, f"every replica held it, and only {names} lost its disk"
        return False, f"{names} lost its copy, and no majority elects the next {self._word_for_leader(send_row)}"

    def _word_for_leader(self, send_row: int) -> str:
        """Return what a finding calls the leader: "primary" if the send's node is known, else the system's term."""
        return "primary" if self._answering_node(send_row) is not None else self.facts.history.meta.words.leader

    def _must_survive_with_one_copy(
        self, level: Level, send_row: int, group: str, meta: GroupMeta, acked_ns: int
    ) -> tuple[bool, str]:
        """Return (whether a message had to survive, the reason), given that only one copy was guaranteed.

        It had to, unless its node lost its disk or a node that was not required to be in sync took over.
        """
        if meta.unclean:
            return False, "one copy promises nothing where unclean elections are allowed"
        destroyed = self._destroyed_copies(meta, stored_ns=self._earliest_ack_ns(send_row), is_synced=level.flushed)
        if not destroyed and self._only_in_sync_nodes_took_over(meta, acked_ns):
            return True, "it was on every replica in sync, only those may take over, and no disk of the group was lost"
        node = self._answering_node(send_row)
        if node is None:
            return self._must_survive_on_unknown_node(group, meta, acked_ns, destroyed)
        return self._must_survive_on_node(node, group, meta, acked_ns, destroyed)

    def _only_in_sync_nodes_took_over(self, group: GroupMeta, acked_ns: int) -> bool:
        """Tell whether the system elects only nodes with all messages, and no promotion by hand overrode that."""
        claims = self.facts.history.meta.claims_of(group)
        return claims.successor_has_all and not self._promoted_by_hand(group, acked_ns)

    def _must_survive_on_node(
        self, node: str, group: str, meta: GroupMeta, acked_ns: int, nodes_with_lost_data: Mapping[str, RecordedFault]
    ) -> tuple[bool, str]:
        """Return (whether a message had to survive, the reason), given that only `node` was required to store it.

        It had to, unless that node lost its data or another node became leader.
        """
        emptied_nodes = self.facts.drain.excluded  # the final read left them out, since their data was gone
        if node in nodes_with_lost_data or node in emptied_nodes:
            return False, f"the only promised copy was on {node}, whose disk was lost"
        successor = self._promoted_by_hand(meta, acked_ns, besides=node) or self._later_acknowledger(
            group, node, acked_ns
        )
        if successor:
            return False, f"the only promised copy was on {node}, and {successor} took over"
        return True, f"its copy was on {node}, which kept its disk, and nobody else took over"

    def _must_survive_on_unknown_node(
        self, group: str, meta: GroupMeta, acked_ns: int, nodes_with_lost_data: Mapping[str, RecordedFault]
    ) -> tuple[bool, str]:
        """Return (whether a message had to survive, the reason), given that a single, unknown node stored it.

        Any new leader may lack the message, and any node that lost data may have been the one that stored it.
        """
        new_leader = self._promoted_by_hand(meta, acked_ns) or self._possible_successor(group, acked_ns)
        node = new_leader or min(nodes_with_lost_data.keys(), default="")  # "": neither happened
        if node:
            return False, f"nobody knows which node held the only promised copy, and {node} lost its copy or took over"
        return True, "the node that held the only promised copy is not known, and no disk of the group was lost"

    def _answering_node(self, row: int) -> str | None:
        """Return which node answered a send, if that is known."""
        history = self.facts.history
        number = int(history.sends.node[row])
        return history.meta.node_at(history.nodes[number]) if number >= 0 else None

    def _later_acknowledger(self, group: str, node: str | None, acked_ns: int) -> str:
        """Return a node of the group, other than `node`, that acknowledged a send made after `acked_ns`; else ""."""
        for last_send_ns, other in self._last_acked_send_times.get(group, ()):
            if other != node and last_send_ns > acked_ns:
                return other
        return ""

    def _possible_successor(self, group: str, acked_ns: int) -> str:
        """Return the first new leader that may have taken over after an acknowledgement at `acked_ns`, or else ""."""
        for old_leader_active_until_ns, new_leader in self._leader_changes.get(group, ()):
            if acked_ns <= old_leader_active_until_ns:
                return new_leader
        return ""

    def _promoted_by_hand(self, meta: GroupMeta, acked_ns: int, besides: str = "") -> str:
        """Return a node of the group, other than `besides`, that an operator made leader after `acked_ns`; else ""."""
        for fault in self.facts.faults:
            if fault.has(Effect.PROMOTES) and fault.inject_end >= acked_ns:
                for node in fault.targets:
                    if node in meta.nodes and node != besides:
                        return node
        return ""

    def _may_all_have_been_down(self, meta: GroupMeta, acked_ns: int) -> bool:
        """Tell whether all replicas may have been down at one instant after an acknowledgement.

        It is enough to count the down nodes whenever an outage has just taken effect (`inject_end`).
        """
        faults_after_ack = [fault for fault in self.facts.faults if fault.heal_end >= acked_ns]
        # Faults that kill, pause, wipe or remove a node.
        outages = [fault for fault in faults_after_ack if fault.has(*SILENCES, *TAKES_STORE)]
        for new_outage in outages:
            down_nodes: set[str] = set()
            for fault in outages:
                if fault.covers(new_outage.inject_end):
                    down_nodes.update(fault.targets or meta.nodes)  # no targets: all nodes
            if down_nodes.issuperset(meta.nodes):
                return True
        return False


def _must_survive_majority_election(group: GroupMeta, destroyed: list[str]) -> tuple[bool, str]:
    """Return (whether a message had to survive, the reason) after the `destroyed` nodes lost their data.

    It had to if every quorum (`votes` of the `electors`) still includes a node with a copy.
    """
    names = ", ".join(destroyed)
    quorum = f"{group.votes} of {len(group.electors)}"
    if len(destroyed) > spare_disks(group):  # the most copies that may be lost with one left in every quorum
        return False, f"{names} lost its copy, and {quorum} that never held it may elect each other"
    damage = f"of {group.copies} copies at most {len(destroyed)} were destroyed ({names})"
    return True, f"{damage}, and every quorum of {quorum} still meets a holder"
