"""C10, acknowledgement-levels-hold: what did each level of acknowledgement promise, given what was broken, and was it
kept?

The promise of a level follows from the configuration and from what the faults destroyed. Every lost SEND_OK is a
violation of C1, under every configuration. This check tells whether the configuration could have kept the message
(`lost-promised`: the cluster broke its promise) or not (`lost-weak`: that setting never promised it). Takes O(n) time.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final, NamedTuple

import msgspec
import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.declaration import AfterRestart, Checker
from checkers.claims import Claims
from checkers.explanation.loss_faults import blames, causing_faults, explained_losses
from checkers.facts.facts import Facts
from checkers.facts.fault_effects import SILENCES, TAKES_STORE, Effect
from checkers.facts.fault_windows import Window
from checkers.facts.message_order import IN_FLIGHT_NS
from checkers.facts.splits import possible_splits
from checkers.facts.term_leaders import acknowledgements
from checkers.facts.text import send_text, value_text
from checkers.facts.weaker_promises import weaker_promises
from checkers.history.columns import NEVER, OK, Int, Mask, mask_of
from checkers.history.meta import GroupMeta
from checkers.reasons import ReasonKind
from checkers.verdict import KEPT_PER_TYPE, Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD
TITLE: Final = "each level of acknowledgement holds"

KILLS: Final = (Effect.ENDS_PROCESS, Effect.RESTARTS_PROCESS)

_WRITTEN: Final = Claims(written=True)

REPLICATED: Final = "replicated"
LOCAL: Final = "local"
WEAK: Final = "accepted"


@dataclass(frozen=True, slots=True)
class Level:
    """How a send was acknowledged: `kind` is replicated, local or accepted, and `flushed` tells whether the copies
    were synced to disk."""

    kind: str
    flushed: bool

    @property
    def text(self) -> str:
        """Return the level as it is printed."""
        return self.kind + (", synced" if self.flushed and self.kind != WEAK else "")


class _JudgedSend(NamedTuple):
    """A row of `Sends`, and the reason why its message had to survive or did not have to."""

    row: int
    reason: str


def level_promise_text(level: Level, meta: GroupMeta, elects: str, claims: Claims = _WRITTEN) -> str:
    """Return a text that says which faults a message survives if a group has acknowledged it at this level."""
    if level.kind == WEAK:
        return "nothing"
    survives_kills = level.flushed or claims.written
    faults = "kills, pauses, partitions" if survives_kills else "pauses and partitions"
    if claims.may_split and len(meta.nodes) > 1:
        if not survives_kills:
            return "nothing: a kill may lose it, and a pause or a partition may leave two leaders"
        faults = "kills (but no pause or partition, which may leave two leaders)"
    if level.flushed:
        faults += " and power loss"
    if level.kind == LOCAL:
        return _local_promise_text(level, meta, claims, faults)
    return _replicated_promise_text(level, meta, elects, claims, faults)


def _local_promise_text(level: Level, meta: GroupMeta, claims: Claims, faults: str) -> str:
    """Return the conditions under which a message with only one promised copy survives `faults`."""
    if meta.unclean:
        return "nothing: unclean elections are allowed"
    if claims.successor_has_all:
        text = f"on every replica in sync, which may be one: survives {faults}, if these keep their disks"
    else:
        text = f"survives {faults}, if its node returns with its disk and nobody else takes over"
    if level.flushed:
        return text
    if claims.written:
        return f"{text}; weaker, not power loss{_why_unsynced(claims)}"
    return f"{text}; a power loss or a kill may lose it"


def _replicated_promise_text(level: Level, group: GroupMeta, election_rule: str, claims: Claims, faults: str) -> str:
    """Return the conditions under which a message with several promised copies survives `faults`.

    For example: "on 2 nodes: survives kills, pauses, partitions and power loss, if one of them is promoted".
    """
    text = f"on {group.copies} nodes: survives {faults}"
    some_node_may_lack_it = group.copies < len(group.nodes)
    if group.partial or (election_rule == "any" and some_node_may_lack_it):
        text += ", if a replica that holds it takes over"
    if election_rule == "by-hand" and some_node_may_lack_it:
        text += ", if one of them is promoted"
    if election_rule == "majority":
        spare_disks = group.copies + group.votes - len(group.electors) - 1
        if spare_disks > 0:
            text += f" and the loss of {spare_disks} of their disks"
    if not level.flushed:
        text += "; weaker, power loss counts as the loss of a disk"
        text += _why_unsynced(claims) if claims.written else ", and a kill may do the same harm"
    if group.unclean:
        text += "; not if all are down at once (unclean elections are allowed)"
    return text


def _why_unsynced(claims: Claims) -> str:
    """Return the end of a sentence that says why the system does not sync each message, or "" if that is unknown."""
    return "" if claims.to_sync is None else claims.to_sync.because


def check_acknowledgement_levels(facts: Facts) -> Record:
    """Check that no message is lost which the cluster's settings promised to keep under the faults of this run."""
    findings = Findings(NAME, TITLE)
    lost = facts.lost
    lost_rows = np.concatenate([lost.never_read_sends, lost.read_then_lost_sends, lost.weak])
    undecided_rows = np.concatenate([lost.undecided, lost.weak_undecided])
    judge = _SurvivalJudge(facts)
    lost_despite_promise, lost_without_promise = judge.split_by_promise(lost_rows)
    undecided, _ = judge.split_by_promise(undecided_rows)
    _report_missing(facts, findings, "lost-promised", Severity.VIOLATION, lost_despite_promise)
    _report_missing(facts, findings, "promised-undecided", Severity.UNDECIDED, undecided)
    _report_missing(facts, findings, "lost-weak", Severity.NOTE, lost_without_promise)
    findings.details["durability"] = _durability_table(facts, judge, lost_rows, undecided_rows)
    if weaker := weaker_promises(facts):
        findings.details["weaker promises"] = msgspec.to_builtins(weaker)
    ack_name = facts.history.meta.words.acknowledgement or "acknowledged message"
    findings.details["promise"] = f"acknowledged-survive decides whether a lost {ack_name} is a violation: it always is"
    _add_doubts(facts, judge, findings)
    return findings.record()


def _report_missing(
    facts: Facts, findings: Findings, kind: str, severity: Severity, missing: list[_JudgedSend]
) -> None:
    """Add a finding for each send whose message is missing, with the fault that caused the loss."""
    sends = facts.history.sends
    examples = missing[:KEPT_PER_TYPE]
    faults = causing_faults(facts, np.array([send.row for send in examples], dtype=np.int64))
    ending = "and the drain cannot tell where it is" if severity is Severity.UNDECIDED else "and it is gone"
    for (row, reason), fault in zip(examples, faults, strict=False):
        text = f"{send_text(facts.history, row)}; {reason}; {ending}"
        queue = facts.queue_name(int(facts.send_queue[row]))
        value = value_text(facts.history, int(sends.value[row]))
        ops = sends.events_of(row)
        findings.found(Anomaly(kind, severity, text, scope=queue, values=(value,), ops=ops, core=ops, fault=fault))
    findings.count_beyond_kept(kind, severity, total=len(missing))


def _add_doubts(facts: Facts, judge: _SurvivalJudge, findings: Findings) -> None:
    """Make the check undecided if an acknowledged message has no known broker group, or its queue was not drained."""
    if not facts.history.meta.groups:
        findings.doubt("the run names no broker group, so nothing says what an acknowledgement promised")
    without_group = facts.is_acknowledged_by_send & (judge.group_of_send < 0)
    if bool(without_group.any()):
        acks_name = facts.history.meta.words.acknowledgements
        findings.doubt(f"{int(without_group.sum())} {acks_name} belong to no broker group that the run names")
    used_queues = np.unique(facts.send_queue[facts.is_acknowledged_by_send])
    undecided_queues = [
        queue for queue in used_queues.tolist() if queue >= 0 and not facts.drain.is_conclusive_by_queue[queue]
    ]
    if undecided_queues and not len(facts.lost.undecided):
        text = f"{len(undecided_queues)} of {len(used_queues)} queues were not drained so that loss could be decided"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)


def _successions(facts: Facts) -> dict[str, list[tuple[int, str]]]:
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
    ongoing = [fault for fault in facts.cluster_windows if fault.inject_begin <= replaced_ns <= fault.heal_end]
    healed_ns = max((fault.heal_end for fault in ongoing), default=replaced_ns)
    return min(healed_ns + facts.history.meta.recovery_ns, int(NEVER))


def _group_of_sends(facts: Facts, groups: list[str]) -> Int:
    """Return for each send the index of its broker group in `groups`, or -1 if the group is unknown."""
    index_of = {name: index for index, name in enumerate(groups)}
    queues = range(len(facts.history.queues))
    group_of_queue = [index_of.get(facts.group_of(queue), -1) for queue in queues]
    group_of_queue.append(-1)  # a send to an unknown queue has the index -1, and so gets this last element
    return np.array(group_of_queue, dtype=np.int64)[facts.send_queue]


def _last_acknowledgements(facts: Facts) -> dict[str, list[tuple[int, str]]]:
    """Return for each group a pair (time, node) for each node: when the last send that it acknowledged began."""
    acks = acknowledgements(facts)
    by_group: dict[str, list[tuple[int, str]]] = {}
    for number, name in enumerate(acks.groups):
        of_group = np.flatnonzero((acks.group == number) & (acks.node >= 0) & acks.strong)
        for node in np.unique(acks.node[of_group]).tolist():
            of_node = of_group[acks.node[of_group] == node]
            last = int(acks.begin[of_node].max())
            by_group.setdefault(name, []).append((last, acks.nodes[node]))
    return by_group


def _unpromised_losses(facts: Facts) -> dict[int, str]:
    """Return the lost sends whose explanation says that the settings allow the loss: the reason by row."""
    reasons: dict[int, str] = {}
    for loss, explanation in explained_losses(facts):
        if explanation.unpromised:
            reasons |= dict.fromkeys(loss.rows.tolist(), explanation.unpromised)
    return reasons


class _SurvivalJudge:
    """Decides for single sends whether they were promised to survive, and gives the reason."""

    def __init__(self, facts: Facts) -> None:
        """Collect what can excuse a loss: changes of leader, times with two leaders, and settings that allow it."""
        self.facts = facts
        self.group_names = sorted(facts.history.meta.groups)
        self.group_of_send = _group_of_sends(facts, self.group_names)
        self._levels = list(facts.history.acks)
        self._last_acknowledgements = _last_acknowledgements(facts)
        self._successions = _successions(facts)
        self._two_leader_spans = [possible_splits(facts, name) for name in self.group_names]
        self._allowed_loss_reasons = _unpromised_losses(facts)
        self._change_times = self._times_of_changes()
        self._decisions: dict[tuple[Level, int, int, int, int], tuple[bool, str]] = {}

    def _times_of_changes(self) -> list[int]:
        """Return the sorted times of faults and changes of leader. Between two of them, the time of a send does not
        affect whether it had to survive, so the decision can be cached."""
        times: set[int] = set()
        for window in self.facts.windows:
            times.update((window.inject_end, window.heal_end))
        for changes in (*self._successions.values(), *self._last_acknowledgements.values()):
            times.update(time for time, _ in changes)
        return sorted(times)

    def split_by_promise(self, rows: Int) -> tuple[list[_JudgedSend], list[_JudgedSend]]:
        """Divide rows of `Sends` into those whose messages had to survive and the others, each in ascending order."""
        promised: list[_JudgedSend] = []
        unpromised: list[_JudgedSend] = []
        for row in rows.tolist():
            must_survive, reason = self.must_survive(row)
            if must_survive:
                promised.append(_JudgedSend(row, reason))
            else:
                unpromised.append(_JudgedSend(row, reason))
        return sorted(promised), sorted(unpromised)

    def level(self, row: int) -> Level:
        """Return the level of one acknowledged send. A SEND_OK without a recorded level has the one that its group
        guarantees."""
        sends = self.facts.history.sends
        flushed = int(sends.flushed[row]) == 1
        if not self.facts.is_acknowledged_by_send[row]:
            return Level(WEAK, False)
        level_number = int(sends.ack[row])
        recorded_kind = self._levels[level_number] if level_number >= 0 else ""
        group = int(self.group_of_send[row])
        if recorded_kind in (REPLICATED, LOCAL, WEAK, "weak"):
            return Level(WEAK if recorded_kind == "weak" else recorded_kind, flushed)
        copies = self.facts.history.meta.groups[self.group_names[group]].copies if group >= 0 else 1
        return Level(REPLICATED if copies >= 2 else LOCAL, flushed)

    def must_survive(self, row: int) -> tuple[bool, str]:
        """Tell whether a send was promised to survive what happened, and return the reason as text."""
        level = self.level(row)
        group = int(self.group_of_send[row])
        if level.kind == WEAK:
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
        """Tell whether a send had to survive, and why. Sends share one decision if they have the same level, group and
        node, and no fault or change of leader lies between them."""
        node = int(self.facts.history.sends.node[row])
        acked_period = bisect_left(self._change_times, acked_ns)
        stored_period = bisect_left(self._change_times, self._stored_from_ns(row))
        cache_key = (level, group, node, acked_period, stored_period)
        if cache_key not in self._decisions:
            self._decisions[cache_key] = self._decide(row, level, group, acked_ns)
        return self._decisions[cache_key]

    def _decide(self, row: int, level: Level, group_number: int, acked_ns: int) -> tuple[bool, str]:
        """Tell whether a send that was acknowledged at the time `acked_ns` had to survive, and why."""
        group = self.group_names[group_number]
        meta = self.facts.history.meta.groups[group]
        if level.kind == REPLICATED:
            return self._must_replicated_survive(level, row, group, meta, acked_ns)
        return self._must_local_survive(level, row, group, meta, acked_ns)

    def _stored_from_ns(self, row: int) -> int:
        """Return from when on a message may have been stored. A fault may strike while the answer is on its way."""
        history = self.facts.history
        sent = history.time_of(int(history.sends.invoked[row]))
        acked_ns = history.time_of(int(history.sends.returned[row]))
        return max(sent, acked_ns - IN_FLIGHT_NS)

    def _destroyed_copies(self, group: GroupMeta, stored_ns: int, flushed: bool) -> dict[str, Window]:
        """Return the nodes whose copy may have been destroyed after it was stored, each with the fault."""
        destructive_effects: list[Effect] = [*TAKES_STORE, Effect.CORRUPTS_STORE]
        if not flushed:
            destructive_effects.append(Effect.LOSES_UNSYNCED)
            if not self.facts.history.meta.claims.written:  # the copy may be only in the memory of the process
                destructive_effects.extend(KILLS)
        destroyed: dict[str, Window] = {}
        for fault in self.facts.windows:
            if fault.has(*destructive_effects) and fault.inject_end >= stored_ns:
                targets = fault.targets or tuple(group.nodes)
                destroyed.update({node: fault for node in targets if node in group.nodes or node in group.electors})
        return destroyed

    def _must_replicated_survive(
        self, level: Level, row: int, group: str, meta: GroupMeta, acked_ns: int
    ) -> tuple[bool, str]:
        """Tell whether a message with several promised copies had to survive, and why."""
        if excuse := self._election_excuse(row, group, meta, acked_ns):
            return False, excuse
        if destroyed := self._destroyed_copies(meta, self._stored_from_ns(row), level.flushed):
            return self._must_survive_disk_loss(row, group, meta, sorted(destroyed))
        may_promote_any = self.facts.history.meta.elects(group) == "by-hand" and meta.copies < len(meta.nodes)
        if may_promote_any and (promoted := self._promoted_node(meta, acked_ns)):
            return False, f"{promoted} was promoted by hand, which need not have been one of the {meta.copies} holders"
        return True, f"it was on {meta.copies} copies and no disk of the group was lost"

    def _election_excuse(self, row: int, group: str, meta: GroupMeta, acked_ns: int) -> str:
        """Return why the settings allowed a node without a replicated message to become leader; "" if they did not."""
        if meta.unclean and self._all_down(meta, acked_ns):
            return "all replicas were down at once and unclean elections are allowed"
        if meta.partial and (successor := self._later_master(group, self._answering_node(row), acked_ns)):
            return f"{successor} took over, which was in sync and need not have held it"
        if self._may_elect_node_without_copy(group, meta) and (successor := self._successor(group, acked_ns)):
            return f"{successor} took over, which need not have been one of the {meta.copies} holders"
        return ""

    def _may_elect_node_without_copy(self, group: str, meta: GroupMeta) -> bool:
        """Tell whether a group's rule of election lets a node win that lacks an acknowledged message."""
        election_rule = self.facts.history.meta.elects(group)
        voters_without_copy = len(meta.electors) - meta.copies
        if election_rule == "majority":
            quorum = meta.votes
            return voters_without_copy >= quorum
        return election_rule == "any" and voters_without_copy > 0

    def _must_survive_disk_loss(self, row: int, group: str, meta: GroupMeta, destroyed: list[str]) -> tuple[bool, str]:
        """Tell whether a replicated message had to survive although the `destroyed` nodes lost their data, and why."""
        copies = meta.copies
        voters = len(meta.electors)
        quorum = meta.votes
        election_rule = self.facts.history.meta.elects(group)
        copies_left = copies - len(destroyed)
        names = ", ".join(destroyed)
        if election_rule == "majority":
            if copies_left + quorum > voters:
                meets = f"every quorum of {quorum} of {voters} still meets a holder"
                return True, f"of {copies} copies at most {len(destroyed)} were destroyed ({names}), and {meets}"
            return False, f"{names} lost its copy, and {quorum} of {voters} that never held it may elect each other"
        if election_rule == "leaderless":
            return copies_left > 0, f"of {copies} copies up to {len(destroyed)} were destroyed ({names})"
        if election_rule == "by-hand" and len(destroyed) < len(meta.nodes) <= copies:
            return True, f"every replica held it, and only {names} lost its disk"
        leader = "primary" if self._answering_node(row) is not None else self.facts.history.meta.words.leader
        return False, f"{names} lost its copy, and no majority elects the next {leader}"

    def _must_local_survive(
        self, level: Level, row: int, group: str, meta: GroupMeta, acked_ns: int
    ) -> tuple[bool, str]:
        """Tell whether a message with only one promised copy had to survive, and why. In general it had to, unless its
        node lost its disk or another node took over."""
        node = self._answering_node(row)
        if meta.unclean:
            return False, "one copy promises nothing where unclean elections are allowed"
        destroyed = self._destroyed_copies(meta, self._stored_from_ns(row), level.flushed)
        claims = self.facts.history.meta.claims
        if claims.successor_has_all and not destroyed and not self._promoted_node(meta, acked_ns):
            return True, "it was on every replica in sync, only those may take over, and no disk of the group was lost"
        if node is None:
            return self._must_survive_on_unknown_node(group, meta, acked_ns, destroyed)
        if node in destroyed or node in self.facts.drain.excluded:
            return False, f"the only promised copy was on {node}, whose disk was lost"
        promoted = self._promoted_node(meta, acked_ns, node)
        successor = promoted or self._later_master(group, node, acked_ns)
        if successor:
            return False, f"the only promised copy was on {node}, and {successor} took over"
        return True, f"its copy was on {node}, which kept its disk, and nobody else took over"

    def _must_survive_on_unknown_node(
        self, group: str, meta: GroupMeta, acked_ns: int, nodes_with_lost_data: Mapping[str, Window]
    ) -> tuple[bool, str]:
        """Tell whether a message had to survive whose only promised copy may have been on any node, and why. It had
        to, unless some node took over or lost its data."""
        new_leader = self._promoted_node(meta, acked_ns) or self._successor(group, acked_ns)
        cause = new_leader or min(nodes_with_lost_data, default="")
        if cause:
            return False, f"nobody knows which node held the only promised copy, and {cause} lost its copy or took over"
        return True, "the node that held the only promised copy is not known, and no disk of the group was lost"

    def _answering_node(self, row: int) -> str | None:
        """Return which node answered a send, if that is known."""
        history = self.facts.history
        number = int(history.sends.node[row])
        return history.meta.node_at(history.nodes[number]) if number >= 0 else None

    def _later_master(self, group: str, node: str | None, acked_ns: int) -> str:
        """Return a node of the group, other than `node`, that acknowledged a send made after `acked_ns`; else ""."""
        for last_send_ns, other in self._last_acknowledgements.get(group, ()):
            if other != node and last_send_ns > acked_ns:
                return other
        return ""

    def _successor(self, group: str, acked_ns: int) -> str:
        """Return a node that may have replaced the leader that gave an acknowledgement; empty if there is none."""
        return next((node for until, node in self._successions.get(group, ()) if until >= acked_ns), "")

    def _promoted_node(self, meta: GroupMeta, acked_ns: int, besides: str = "") -> str:
        """Return a node other than `besides` that was promoted by hand after an acknowledgement; empty if there is
        none."""
        for window in self.facts.windows:
            if window.has(Effect.PROMOTES) and window.inject_end >= acked_ns:
                for node in window.targets:
                    if node in meta.nodes and node != besides:
                        return node
        return ""

    def _all_down(self, meta: GroupMeta, acked_ns: int) -> bool:
        """Tell whether all replicas may have been down at one instant after an acknowledgement."""
        unhealed = [fault for fault in self.facts.windows if fault.heal_end >= acked_ns]
        outages = [fault for fault in unhealed if fault.has(*SILENCES, *TAKES_STORE)]
        for outage in outages:
            down: set[str] = set()
            for fault in outages:
                if fault.covers(outage.inject_end):
                    down.update(fault.targets or meta.nodes)
            if down.issuperset(meta.nodes):
                return True
        return False


def _durability_table(facts: Facts, judge: _SurvivalJudge, lost_rows: Int, undecided_rows: Int) -> list[dict[str, Any]]:
    """Return a table row for each group and level of acknowledgement, with its promise and its counts of messages.
    `lost_rows` has the lost sends, and `undecided_rows` the undecided ones."""
    meta = facts.history.meta
    is_lost = mask_of(lost_rows, len(facts.history.sends))
    is_undecided = mask_of(undecided_rows, len(facts.history.sends))
    has_survived = ~is_lost & ~is_undecided
    sends_by_level = _sends_by_group_and_level(facts, judge)
    table: list[dict[str, Any]] = []
    for group, level in sorted(sends_by_level, key=_table_order):
        name = judge.group_names[group]
        has_level = sends_by_level[group, level]
        lost = np.flatnonzero(has_level & is_lost)
        promise = level_promise_text(level, meta.groups[name], meta.elects(name), meta.claims)
        table.append(
            {
                "group": name,
                "level": level.text,
                "promise": promise,
                "acknowledged": int(has_level.sum()),
                "survived": int((has_level & has_survived).sum()),
                "lost": len(lost),
                "undecided": int((has_level & is_undecided).sum()),
                "lost by fault": _losses_by_fault_kind(facts, lost),
            }
        )
    return table


def _table_order(group_and_level: tuple[int, Level]) -> tuple[int, int]:
    """Return a key that sorts by group, and then puts the strongest level first."""
    group, level = group_and_level
    return group, _RANK_OF_LEVEL[level.kind]


def _sends_by_group_and_level(facts: Facts, judge: _SurvivalJudge) -> dict[tuple[int, Level], Mask]:
    """Return a mask of the successful sends for each pair of a group's number and a level of acknowledgement."""
    sends = facts.history.sends
    is_answered = (sends.type == OK) & (judge.group_of_send >= 0)
    keys = _level_keys(facts, judge.group_of_send)  # for speed, the level is computed for only one send of each key
    masks: dict[tuple[int, Level], Mask] = {}
    for key in np.unique(keys[is_answered]).tolist():
        has_key = is_answered & (keys == key)
        first_row = int(np.argmax(has_key))
        pair = (int(judge.group_of_send[first_row]), judge.level(first_row))
        masks[pair] = has_key | masks.get(pair, False)
    return masks


def _level_keys(facts: Facts, group: Int) -> Int:
    """Return one number for each send, which is equal for sends that agree in `group`, `flushed`, `promised` and `ack`.

    Each column is one digit of the number. 1 is added to those that use -1 for "unknown".
    """
    sends = facts.history.sends
    with_flushed = group * 4 + sends.flushed + 1
    with_promised = with_flushed * 2 + facts.is_acknowledged_by_send
    keys: Int = with_promised * (len(facts.history.acks) + 1) + sends.ack + 1
    return keys


def _losses_by_fault_kind(facts: Facts, lost: Int) -> dict[str, int]:
    """Count lost sends by the kinds of the faults that caused the loss, such as {"kill and partition": 3}."""
    kind_of = {window.id: window.kind for window in facts.windows}
    counts: Counter[str] = Counter()
    for blame in blames(facts, lost):
        kinds = dict.fromkeys(kind_of.get(fault, fault) for fault in blame.faults)
        counts[" and ".join(kinds)] += 1
    return dict(sorted(counts.items()))


_RANK_OF_LEVEL: Final[Mapping[str, int]] = {REPLICATED: 0, LOCAL: 1, WEAK: 2}


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_acknowledgement_levels,
    question="Did the cluster keep what its settings promise, given the copies that the faults destroyed?",
    runs="every run; required except in RocketMQ's mode `master-slave`",
    required_if=lambda meta: meta.abilities.one_leader_per_term or meta.abilities.owes_progress,
    after_restart=AfterRestart.ALWAYS,
    findings={
        "lost-promised": "A message is lost although the settings promise that it survives these faults.",
        "promised-undecided": "Undecided: such a message is missing in some {queue} whose drain proves nothing.",
        "lost-weak": "Note: a message is lost that the settings do not protect from these faults.",
    },
)
