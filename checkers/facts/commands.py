"""Reads the operators' commands of a run, and decides which missing messages their key may_remove excuses."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import msgspec
import numpy as np

from checkers.facts.fault_windows import Window
from checkers.history.columns import HANDLE, NEVER, OK, POLL, History, Int, Mask
from checkers.text.escaping import clipped, visible_line

CONSUMED: Final = "consumed"
ALL: Final = "all"
"""The values of may_remove that excuse something; `nemesis.command.Removal` defines them."""
ONSET_NS: Final = 10_000_000_000
"""A change of the leader or a loss that begins up to so long after a command may be its result."""
AFTERMATH_NS: Final = 30_000_000_000
"""The same for an outage, which may begin only when the clients learn of that change."""
OVERTAKING_NS: Final = 1_000_000_000
"""For so long before a command, a reader may get a message while an older one is still on its way to another."""
SHOWN_CHARACTERS: Final = 200


class RecordedCommand(msgspec.Struct, frozen=True):
    """What the event of a command says about it; the defaults stand for one that was not started."""

    argv: tuple[str, ...] = ()
    output: str = ""
    may_remove: str = ""

    @property
    def line(self) -> str:
        """The command line, shortened and made safe for quoting in a sentence."""
        return visible_line(clipped(shlex.join(self.argv), SHOWN_CHARACTERS))

    @property
    def last_output(self) -> str:
        """The last line of the command's output that is not indented, shortened for quoting in a sentence.

        Indented lines are skipped because they are usually the frames of a stack trace.
        """
        lines = [line for line in self.output.splitlines() if line.strip()]
        line = next((line for line in reversed(lines) if not line[0].isspace()), lines[-1] if lines else "")
        return visible_line(clipped(line.strip(), SHOWN_CHARACTERS))

    def failure_text(self, reason: str) -> str:
        """Return the words after the command's name that give the reason of its failure, and its last output."""
        output = f"its last output is “{self.last_output}”" if self.last_output else "it printed nothing"
        return f" {reason}; {output}"


def recorded_command(window: Window) -> RecordedCommand:
    """Return the command line, output and `may_remove` of an operator's command that the plan ran.

    For any other fault, and for a damaged record, the result is empty, and so excuses no missing message.
    """
    evidence = window.evidence.get("inject")
    if not window.is_command or not isinstance(evidence, Mapping):
        return RecordedCommand()
    try:
        return msgspec.convert(evidence.get("command"), RecordedCommand)
    except msgspec.ValidationError:
        return RecordedCommand()


def failure_text(command: Window) -> str:
    """Return the rest of a sentence that begins with the name of a command which did not end as expected."""
    evidence = command.evidence.get("inject")
    recorded = recorded_command(command)
    reason = visible_line(str(evidence.get("reason", "failed"))) if isinstance(evidence, Mapping) else "failed"
    if not recorded.argv:
        return f" could not be started: {reason}. A run in which it can be decides."
    return f"{recorded.failure_text(reason)}."


def removing_commands(windows: Sequence[Window]) -> list[Window]:
    """Return the commands that may remove messages."""
    return [window for window in windows if recorded_command(window).may_remove in (CONSUMED, ALL)]


@dataclass(frozen=True, slots=True, eq=False)
class Removals:
    """What commands were allowed to remove. The arrays are indexed by value number.

    `allowed_from` is when the first command began that may remove a message, or NEVER. `excused` marks the missing
    messages among these, and `unowed` those of them that no consumer group had to handle any more. `unverified` are the
    excused ones that were never consumed, and `hidden` has, by the id of another fault, those of them that it may have
    cost before the command came.
    """

    allowed_from: Int
    excused: Mask
    unowed: Mask
    unverified: Mask
    hidden: Mapping[str, Mask]

    @classmethod
    def none(cls, count: int) -> Removals:
        """Return the removals of a run with `count` values in which no command may remove any."""
        nothing = np.zeros(count, dtype=bool)
        return cls(np.full(count, NEVER, dtype=np.int64), nothing, nothing, nothing, {})


def judge_removals(history: History, windows: Sequence[Window], missing: Mask, gone_by: Int, passed: Int) -> Removals:
    """Return which missing messages are excused, because a command among these faults was allowed to remove them.

    The arrays have an entry for each value: `missing` says that the final read lacks it, `gone_by` when readers showed
    it to be gone, and `passed` when a consumer group went past it without receiving it.
    """
    sent = np.full(len(history.values), NEVER, dtype=np.int64)
    sent[history.sends.value] = history.events.time[history.sends.invoked]
    consumed = _consumed_at(history)
    commands = removing_commands(windows)
    begun = np.full_like(sent, NEVER)
    ended = np.full_like(sent, NEVER)
    # In reverse, so that the earliest command that may remove a message is written last.
    for command in reversed(commands):
        removable_from = sent if recorded_command(command).may_remove == ALL else consumed
        is_covered = removable_from <= command.inject_end
        begun[is_covered] = command.inject_begin
        ended[is_covered] = command.inject_end
    # A message that was gone before the command began is not excused by it.
    excused = missing & (begun < NEVER) & (gone_by >= begun - OVERTAKING_NS)
    if history.meta.claims.consuming_removes:  # these have left without any command
        excused &= consumed == NEVER
    unconsumed = excused & (consumed == NEVER)
    hidden = {
        fault.id: unconsumed & (fault.inject_begin <= ended) & (sent <= fault.heal_end + ONSET_NS)
        for fault in windows
        if fault not in commands
    }
    unowed = excused & (passed >= begun - OVERTAKING_NS)
    return Removals(allowed_from=begun, excused=excused, unowed=unowed, unverified=unconsumed, hidden=hidden)


def _consumed_at(history: History) -> Int:
    """Return for each message (by value number) the time by which every consumer group had handled it.

    It is NEVER if some group did not, or if the run has no groups. For a group that records no handling, receiving the
    message counts.
    """
    reads = history.reads
    entries = history.entries
    by_group = []
    for group in history.meta.consumer_groups:
        is_in_group = reads.group == (list(history.groups).index(group) if group in history.groups else -2)
        has_handlers = history.meta.handling_ns is not None or bool((is_in_group & (reads.kind == HANDLE)).any())
        is_done = is_in_group & (reads.kind == (HANDLE if has_handlers else POLL)) & (reads.type == OK)
        rows = np.flatnonzero(is_done[entries.read] & (entries.value >= 0))
        first_handled = np.full(len(history.values), NEVER, dtype=np.int64)
        np.minimum.at(first_handled, entries.value[rows], history.events.time[reads.returned[entries.read[rows]]])
        by_group.append(first_handled)
    return np.max(by_group, axis=0) if by_group else np.full(len(history.values), NEVER, dtype=np.int64)
