"""Applies the rule of `checkers.excuses` to operators' commands, for all checks at once.

The lab does not know what a command does, so checks take it for a fault of all nodes, and demand less. A check that
passes is therefore repeated without the commands. If it then finds something, their recorded effects must explain that.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from checkers.check_names import CheckCode
from checkers.excuses import LISTED, Excuse, ExcuseKind, span_s
from checkers.facts.client_absences import cluster_faults
from checkers.facts.command_effects import command_effects
from checkers.facts.facts import Facts, gather
from checkers.facts.fault_windows import Window
from checkers.facts.hangs import history_before
from checkers.facts.queue_logs import queue_logs
from checkers.facts.rivals import faults_in_reach
from checkers.text.formatting import at, joined
from checkers.verdict import Record, Severity, Validity

_ABOUT_THE_RUN: Final = (CheckCode.FAULTS_PROVEN, CheckCode.HISTORY_SOUND)
"""These checks judge whether the run has followed its plan, so they need all its steps."""
_ABOUT_POSITIONS: Final = (CheckCode.READ_AS_WRITTEN, CheckCode.LOG_FOLLOWS_TIME)


def judge_with_commands(check: Callable[[Facts], Record], facts: Facts) -> Record:
    """Run a check, and return its record. Checks demand less around an operator's command, so a check that passes is
    repeated without the commands. If it then fails, the record gets an excuse (a justification) that names them."""
    record = check(facts)
    commands = [window for window in facts.windows if window.is_command]
    if not commands or record.valid is not Validity.VALID or record.checker in _ABOUT_THE_RUN:
        return record
    if record.checker in _ABOUT_POSITIONS and (failed := _failure_before_deletion(check, facts)) is not None:
        return failed
    without_commands = check(_with_commands(facts, ()))
    if without_commands.valid:
        return record
    return record.with_excuse(_excuse_by_effects(check, facts, commands, without_commands))


def _excuse_by_effects(
    check: Callable[[Facts], Record], facts: Facts, commands: Sequence[Window], without_commands: Record
) -> Excuse:
    """Return the justification for a check that passes only if operators' `commands` count as faults.

    The check is repeated with only the commands that had an observed effect, such as a new leader. If it passes, those
    effects are the evidence. Otherwise there is no evidence, which leaves the run unknown.
    """
    effects = command_effects(facts)
    commands_with_effects = [effect.command for effect in effects]
    with_effects = check(_with_commands(facts, commands_with_effects)) if effects else without_commands
    if not with_effects.valid:
        return _excuse(facts, with_effects, commands, evidence=())
    evidence = sorted({effect.evidence for effect in effects})
    return _excuse(facts, without_commands, commands_with_effects, evidence)


def _failure_before_deletion(check: Callable[[Facts], Record], facts: Facts) -> Record | None:
    """Run a check on the history up to each command that deleted the topic. Return the first record that is invalid, or
    None. The whole run would not show such a failure, since the new topic uses the offsets again."""
    deletion_events = {recreation.command.ops[0] for recreation in facts.logs.recreations}
    for index in sorted(deletion_events):
        record = check(gather(history_before(facts.history, index)))
        if record.valid is Validity.INVALID:
            return record
    return None


def _with_commands(facts: Facts, commands: Sequence[Window]) -> Facts:
    """Return a copy of a run's facts in which only these operators' commands count as faults, beside the real faults.
    Removals of messages that the plan allows stay allowed."""
    faults = [window for window in facts.windows if not window.is_command]
    windows = tuple(sorted((*faults, *commands), key=lambda window: window.inject_begin))
    logs = queue_logs(facts.history, cluster_faults(facts.history, windows), facts.drain, facts.logs.recreations)
    return replace(facts, windows=windows, logs=logs)


def _excuse(facts: Facts, failed: Record, commands: Sequence[Window], evidence: Sequence[int]) -> Excuse:
    """Return the justification that operators' `commands` give for a check that has `failed` without them.

    Without `evidence`, it lists the faults at the time of the worst finding as `rivals`: other possible causes.
    """
    harm, finding_times = _worst_finding(facts, failed)
    rivals: Sequence[Window] = []
    if finding_times and not evidence:
        rivals = faults_in_reach(facts.cluster_windows, min(finding_times), max(finding_times))
    command_ids = tuple(dict.fromkeys(command.id for command in commands))
    begin_ns = min(command.inject_begin for command in commands)
    end_ns = max(command.inject_end for command in commands)
    return Excuse(
        kind=ExcuseKind.COMMAND,
        source=f"the {'command' if len(command_ids) == 1 else 'commands'} {joined(list(command_ids), 3)}",
        harm=f"{harm} at {at(min(finding_times))}" if finding_times else harm,
        evidence=tuple(evidence[:LISTED]),
        steps=command_ids,
        span_s=span_s(begin_ns, end_ns),
        rivals=tuple(fault.id for fault in rivals),
    )


def _worst_finding(facts: Facts, failed: Record) -> tuple[str, list[int]]:
    """Return a phrase that names a failed check's first finding that is more than a note, and the times of its events.
    Without one, the phrase gives the reason why the check is undecided."""
    for anomaly in failed.anomalies:
        if anomaly.severity is not Severity.NOTE:
            return f"the finding {anomaly.type}", [facts.history.time_of(index) for index in anomaly.ops]
    return f"a doubt of {failed.name} ({'; '.join(failed.reasons[:1])})", []
