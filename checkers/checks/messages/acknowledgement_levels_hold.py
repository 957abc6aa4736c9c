"""C10, acknowledgement-levels-hold: what did each level of acknowledgement promise, given what was broken, and was it
kept?

The promise of a level follows from the configuration and from what the faults destroyed. Every lost SEND_OK is a
violation of C1, under every configuration. This check tells whether the configuration could have kept the message
(`lost-promised`: the cluster broke its promise) or not (`lost-weak`: that setting never promised it). Takes O(n) time.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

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
from checkers.history.columns import NEVER, OK, Int, Mask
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


def level_promise_text(level: Level, meta: GroupMeta, elects: str, claims: Claims = _WRITTEN) -> str:
    """Return a text that says what a level promises in a group of this configuration."""
    in_page_cache = claims.written
    if level.kind == WEAK:
        return "nothing"
    outlives = "kills, pauses, partitions" if level.flushed or in_page_cache else "pauses and partitions"
    if claims.may_split and len(meta.nodes) > 1:
        if not level.flushed and not in_page_cache:
            return "nothing: a kill may lose it, and a pause or a partition may leave two leaders"
        outlives = "kills (but no pause or partition, which may leave two leaders)"
    outlives += " and power loss" if level.flushed else ""
    because = "" if claims.to_sync is None else claims.to_sync.because
    unsynced = because if in_page_cache else ", and a kill may do the same harm"
    if level.kind == LOCAL:
        if meta.unclean:
            return "nothing: unclean elections are allowed"
        held = f"survives {outlives}, if its node returns with its disk and nobody else takes over"
        if claims.successor_has_all:
            held = f"on every replica in sync, which may be one: survives {outlives}, if these keep their disks"
        weaker = f"; weaker, not power loss{unsynced}" if in_page_cache else "; a power loss or a kill may lose it"
        return held + ("" if level.flushed else weaker)
    held = f"on {meta.copies} nodes: survives {outlives}"
    if meta.partial or (elects == "any" and meta.copies < len(meta.nodes)):
        held += ", if a replica that holds it takes over"
    if elects == "by-hand":
        held += "" if meta.copies >= len(meta.nodes) else ", if one of them is promoted"
    most = meta.copies + meta.votes - len(meta.electors) - 1 if elects == "majority" else 0
    held += f" and the loss of {most} of their disks" if most > 0 else ""
    if not level.flushed:
        held += f"; weaker, power loss counts as the loss of a disk{unsynced}"
    return held + ("; not if all are down at once (unclean elections are allowed)" if meta.unclean else "")


def check_acknowledgement_levels(facts: Facts) -> Record:
    """Run C10."""
    findings = Findings(NAME, TITLE)
    sends = facts.history.sends
    lost = facts.lost
    gone = np.concatenate([lost.lost, lost.vanished, lost.weak])
    open_rows = np.concatenate([lost.undecided, lost.weak_undecided])
    judge = _Judge(facts)
    held = {row: judge.must_survive(row) for row in np.concatenate([gone, open_rows]).tolist()}
    broken = [row for row in np.sort(gone).tolist() if held[row][0]]
    excused = [row for row in np.sort(gone).tolist() if not held[row][0]]
    undecided = [row for row in np.sort(open_rows).tolist() if held[row][0]]
    for kind, severity, rows in (
        ("lost-promised", Severity.VIOLATION, broken),
        ("promised-undecided", Severity.UNDECIDED, undecided),
        ("lost-weak", Severity.NOTE, excused),
    ):
        faults = causing_faults(facts, np.array(rows[:KEPT_PER_TYPE], dtype=np.int64))
        for row, fault in zip(rows, faults, strict=False):
            ops = tuple(index for index in (int(sends.invoked[row]), int(sends.returned[row])) if index >= 0)
            end = "and it is gone" if severity is not Severity.UNDECIDED else "and the drain cannot tell where it is"
            text = f"{send_text(facts.history, row)}; {held[row][1]}; {end}"
            findings.found(
                Anomaly(kind, severity, text, facts.queue_name(int(facts.send_queue[row])),
                        (value_text(facts.history, int(sends.value[row])),), (), ops, ops, fault)
            )  # fmt: skip
        findings.more(kind, severity, len(rows) - KEPT_PER_TYPE)
    findings.details["durability"] = _table(facts, judge, gone, open_rows)
    if weaker := weaker_promises(facts):
        findings.details["weaker promises"] = msgspec.to_builtins(weaker)
    promise = facts.history.meta.words.acknowledgement or "acknowledged message"
    findings.details["promise"] = f"acknowledged-survive decides whether a lost {promise} is a violation: it always is"
    _doubts(facts, judge, findings)
    return findings.record()


def _doubts(facts: Facts, judge: _Judge, findings: Findings) -> None:
    if not facts.history.meta.groups:
        findings.doubt("the run names no broker group, so nothing says what an acknowledgement promised")
    without_group = facts.promised & (judge.group < 0)
    if bool(without_group.any()):
        promises = facts.history.meta.words.acknowledgements
        findings.doubt(f"{int(without_group.sum())} {promises} belong to no broker group that the run names")
    used = np.unique(facts.send_queue[facts.promised])
    undecided_queues = [queue for queue in used.tolist() if queue >= 0 and not facts.drain.decided[queue]]
    if undecided_queues and not len(facts.lost.undecided):
        text = f"{len(undecided_queues)} of {len(used)} queues were not drained so that loss could be decided"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)


def _successions(facts: Facts) -> dict[str, list[tuple[int, str]]]:
    """Return the changes of each group's leader by the nodes' statuses, where acknowledgements name no node: the last
    instant at which the old leader may have acknowledged, and a node that took over."""
    changes: dict[str, list[tuple[int, str]]] = {}
    if facts.history.meta.abilities.acknowledgements_name_node:
        return changes
    leaders: dict[str, str] = {}
    for status in facts.observed.statuses:
        if status.leads and leaders.setdefault(status.group, status.node) != status.node:
            # A deposed leader that is cut off or paused may acknowledge until that fault is over.
            over = [w.heal_end for w in facts.cluster_windows if w.inject_begin <= status.time <= w.heal_end]
            until = min(max([status.time, *over]) + facts.history.meta.recovery_ns, int(NEVER))
            changes.setdefault(status.group, []).append((until, status.node))
            leaders[status.group] = status.node
    return changes


class _Judge:
    """Decides for single sends whether they were promised to survive, and gives the reason."""

    def __init__(self, facts: Facts) -> None:
        self.facts = facts
        self.names = sorted(facts.history.meta.groups)
        place = {name: number for number, name in enumerate(self.names)}
        of_queue = np.array(
            [place.get(facts.group_of(queue), -1) for queue in range(len(facts.history.queues))] + [-1], dtype=np.int64
        )
        self.group: Int = of_queue[facts.send_queue]
        self._levels = list(facts.history.acks)
        self._later: dict[str, list[tuple[int, str]]] = {}
        self._known: dict[tuple[Level, int, int, int, int], tuple[bool, str]] = {}
        acks = acknowledgements(facts)
        for number, name in enumerate(acks.groups):
            mine = np.flatnonzero((acks.group == number) & (acks.node >= 0) & acks.strong)
            for node in np.unique(acks.node[mine]).tolist():
                last = int(acks.begin[mine[acks.node[mine] == node]].max())
                self._later.setdefault(name, []).append((last, acks.nodes[node]))
        self._successions = _successions(facts)
        self._splits = [possible_splits(facts, name) for name in self.names]
        self._unpromised: dict[int, str] = {}
        for loss, explanation in explained_losses(facts):
            if explanation.unpromised:
                self._unpromised |= dict.fromkeys(loss.rows.tolist(), explanation.unpromised)
        marks = {instant for window in facts.windows for instant in (window.inject_end, window.heal_end)}
        marks |= {until for changes in self._successions.values() for until, _ in changes}
        self._marks = sorted({*marks, *(last for acknowledgers in self._later.values() for last, _ in acknowledgers)})

    def level(self, row: int) -> Level:
        """Return the level of one acknowledged send. A SEND_OK without a recorded level has the one that its group
        guarantees."""
        sends = self.facts.history.sends
        flushed = int(sends.flushed[row]) == 1
        if not self.facts.promised[row]:
            return Level(WEAK, False)
        number = int(sends.ack[row])
        name = self._levels[number] if number >= 0 else ""
        group = int(self.group[row])
        if name in (REPLICATED, LOCAL, WEAK, "weak"):
            return Level(WEAK if name == "weak" else name, flushed)
        copies = self.facts.history.meta.groups[self.names[group]].copies if group >= 0 else 1
        return Level(REPLICATED if copies >= 2 else LOCAL, flushed)

    def must_survive(self, row: int) -> tuple[bool, str]:
        """Tell whether a send was promised to survive what happened, and return the reason as text."""
        level = self.level(row)
        number = int(self.group[row])
        if level.kind == WEAK:
            return False, "that status promises nothing"
        if number < 0:
            return True, "its group is not known, so it counts as promised"
        acked = self.facts.history.time_of(int(self.facts.history.sends.returned[row]))
        if any(begin <= acked <= end for begin, end in self._splits[number]):
            return False, "the settings allowed two leaders then, and keep the messages of only one"
        if row in self._unpromised:
            return False, self._unpromised[row]
        node = int(self.facts.history.sends.node[row])
        key = (level, number, node, bisect_left(self._marks, acked), bisect_left(self._marks, self._stored(row)))
        if key not in self._known:
            self._known[key] = self._decide(row, level, number, acked)
        return self._known[key]

    def _decide(self, row: int, level: Level, number: int, acked: int) -> tuple[bool, str]:
        name = self.names[number]
        meta = self.facts.history.meta.groups[name]
        if level.kind == REPLICATED:
            return self._replicated(level, row, name, meta, acked)
        return self._local(level, row, name, meta, acked)

    def _stored(self, row: int) -> int:
        """Return from when on a message may have been stored. A fault may strike while the answer is on its way."""
        history = self.facts.history
        sent, acked = (history.time_of(int(events[row])) for events in (history.sends.invoked, history.sends.returned))
        return max(sent, acked - IN_FLIGHT_NS)

    def _damage(self, meta: GroupMeta, stored: int, flushed: bool) -> dict[str, Window]:
        """Return the nodes whose copy may have been destroyed after it was stored, each with the fault."""
        destroyed: dict[str, Window] = {}
        for window in self.facts.windows:
            destroys = window.has(*TAKES_STORE) or (window.has(Effect.LOSES_UNSYNCED) and not flushed)
            destroys |= window.has(Effect.CORRUPTS_STORE)
            destroys |= window.has(*KILLS) and not flushed and not self.facts.history.meta.claims.written
            if destroys and window.inject_end >= stored:
                targets = window.targets or tuple(meta.nodes)
                destroyed.update({node: window for node in targets if node in meta.nodes or node in meta.electors})
        return destroyed

    def _replicated(self, level: Level, row: int, name: str, meta: GroupMeta, acked: int) -> tuple[bool, str]:
        destroyed = self._damage(meta, self._stored(row), level.flushed)
        node = self._node(row)
        copies = meta.copies
        voters = len(meta.electors)
        quorum = meta.votes
        elects = self.facts.history.meta.elects(name)
        if meta.unclean and self._all_down(meta, acked):
            return False, "all replicas were down at once and unclean elections are allowed"
        if meta.partial and self._later_master(name, node, acked):
            return (
                False,
                f"{self._later_master(name, node, acked)} took over, which was in sync and need not have held it",
            )
        may_lack_it = copies + quorum <= voters if elects == "majority" else elects == "any" and copies < voters
        if may_lack_it and (successor := self._successor(name, acked)):
            return False, f"{successor} took over, which need not have been one of the {copies} holders"
        if not destroyed:
            promoted = elects == "by-hand" and copies < len(meta.nodes) and self._promoted(meta, acked)
            if promoted:
                return False, f"{promoted} was promoted by hand, which need not have been one of the {copies} holders"
            return True, f"it was on {copies} copies and no disk of the group was lost"
        lost = ", ".join(sorted(destroyed))
        if elects == "majority":
            if (copies - len(destroyed)) + quorum > voters:
                meets = f"every quorum of {quorum} of {voters} still meets a holder"
                return True, f"of {copies} copies at most {len(destroyed)} were destroyed ({lost}), and {meets}"
            return False, f"{lost} lost its copy, and {quorum} of {voters} that never held it may elect each other"
        if elects == "leaderless":
            return copies > len(destroyed), f"of {copies} copies up to {len(destroyed)} were destroyed ({lost})"
        if elects == "by-hand" and copies >= len(meta.nodes) and len(destroyed) < len(meta.nodes):
            return True, f"every replica held it, and only {lost} lost its disk"
        leader = "primary" if node is not None else self.facts.history.meta.words.leader
        return False, f"{lost} lost its copy, and no majority elects the next {leader}"

    def _local(self, level: Level, row: int, name: str, meta: GroupMeta, acked: int) -> tuple[bool, str]:
        node = self._node(row)
        if meta.unclean:
            return False, "one copy promises nothing where unclean elections are allowed"
        damage = self._damage(meta, self._stored(row), level.flushed)
        if self.facts.history.meta.claims.successor_has_all and not damage and not self._promoted(meta, acked):
            return True, "it was on every replica in sync, only those may take over, and no disk of the group was lost"
        if node is None:
            cause = self._promoted(meta, acked) or self._successor(name, acked) or next(iter(sorted(damage)), "")
            if cause:
                return (
                    False,
                    f"nobody knows which node held the only promised copy, and {cause} lost its copy or took over",
                )
            return True, "the node that held the only promised copy is not known, and no disk of the group was lost"
        if node in damage or node in self.facts.drain.excluded:
            return False, f"the only promised copy was on {node}, whose disk was lost"
        promoted = self._promoted(meta, acked, node)
        other = promoted or self._later_master(name, node, acked)
        if other:
            return False, f"the only promised copy was on {node}, and {other} took over"
        return True, f"its copy was on {node}, which kept its disk, and nobody else took over"

    def _node(self, row: int) -> str | None:
        """Return which node answered a send, if that is known."""
        history = self.facts.history
        number = int(history.sends.node[row])
        return history.meta.node_at(history.nodes[number]) if number >= 0 else None

    def _later_master(self, name: str, node: str | None, acked: int) -> str:
        """Return another node of the group that gave promises after an acknowledgement; empty if there is none."""
        return next((other for last, other in self._later.get(name, ()) if other != node and last > acked), "")

    def _successor(self, name: str, acked: int) -> str:
        """Return a node that may have replaced the leader that gave an acknowledgement; empty if there is none."""
        return next((node for until, node in self._successions.get(name, ()) if until >= acked), "")

    def _promoted(self, meta: GroupMeta, acked: int, besides: str = "") -> str:
        """Return a node other than `besides` that was promoted by hand after an acknowledgement; empty if there is
        none."""
        for window in self.facts.windows:
            if window.has(Effect.PROMOTES) and window.inject_end >= acked:
                for node in window.targets:
                    if node in meta.nodes and node != besides:
                        return node
        return ""

    def _all_down(self, meta: GroupMeta, acked: int) -> bool:
        """Tell whether all replicas may have been down at one instant after an acknowledgement."""
        down = [w for w in self.facts.windows if w.has(*SILENCES, *TAKES_STORE) and w.heal_end >= acked]
        return any(
            all(any(w.covers(at) and (not w.targets or node in w.targets) for w in down) for node in meta.nodes)
            for at in (window.inject_end for window in down)
        )


def _table(facts: Facts, judge: _Judge, gone: Int, open_rows: Int) -> list[dict[str, Any]]:
    """Count by group and level what was acknowledged, survived, is lost or undecided, and the losses by fault."""
    history = facts.history
    sends = facts.history.sends
    marks = {name: np.zeros(len(sends), dtype=bool) for name in ("lost", "undecided")}
    marks["lost"][gone] = True
    marks["undecided"][open_rows] = True
    meta = history.meta
    kinds = {window.id: window.kind for window in facts.windows}
    rows: list[dict[str, Any]] = []
    acked = (sends.type == OK) & (judge.group >= 0)
    merged: dict[tuple[int, Level], Mask] = {}
    # One number for each combination of group, sync, promise and level, so that each is judged once.
    combinations = (
        ((judge.group * 4 + sends.flushed + 1) * 2 + facts.promised) * (len(history.acks) + 1) + sends.ack + 1
    )
    combinations = np.where(acked, combinations, -1)
    for combination in np.unique(combinations[acked]).tolist():
        mask = combinations == combination
        level = judge.level(int(np.argmax(mask)))
        group = int(judge.group[np.argmax(mask)])
        merged[group, level] = merged.get((group, level), np.zeros(len(sends), dtype=bool)) | mask
    for (group, level), mask in sorted(merged.items(), key=lambda pair: (pair[0][0], _ORDER[pair[0][1].kind])):
        name = judge.names[group]
        missing = np.flatnonzero(mask & marks["lost"])
        causes: dict[str, int] = {}
        for blame in blames(facts, missing):
            kind = " and ".join(dict.fromkeys(kinds.get(fault, fault) for fault in blame.faults))
            causes[kind] = causes.get(kind, 0) + 1
        rows.append(
            {
                "group": name,
                "level": level.text,
                "promise": level_promise_text(level, meta.groups[name], meta.elects(name), meta.claims),
                "acknowledged": int(mask.sum()),
                "survived": int((mask & ~marks["lost"] & ~marks["undecided"]).sum()),
                "lost": len(missing),
                "undecided": int((mask & marks["undecided"]).sum()),
                "lost by fault": dict(sorted(causes.items())),
            }
        )
    return rows


_ORDER: Final[Mapping[str, int]] = {REPLICATED: 0, LOCAL: 1, WEAK: 2}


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
