"""Reruns a passing check without its allowance for operators' commands or a frozen machine, so these hide no failure.

The lab does not know what a command does, so checks take it for a fault of all nodes, and demand less. A check that
passes is therefore repeated without the commands. If it then finds something, their recorded effects must explain that.
The times in which the machine stalled are treated alike. Both apply the rule of `checkers.results.exemptions`, for all
checks at once.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts, gather
from checkers.facts.faults.command_effects import command_effects
from checkers.facts.faults.confounders import faults_in_reach
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.machine.stalls import recorded_stalls
from checkers.facts.queues.queue_logs import queue_logs
from checkers.facts.service.client_absences import without_client_faults
from checkers.facts.service.hangs import history_before
from checkers.results.exemptions import LISTED, Exemption, ExemptionKind, span_s
from checkers.results.verdict import Record, Severity, Validity
from checkers.text.formatting import at, joined

_CHECKS_NEEDING_ALL_STEPS: Final = (CheckCode.FAULTS_PROVEN, CheckCode.HISTORY_SOUND)
"""These checks judge whether the run has followed its plan, so they need all its steps."""
_OFFSET_CHECKS: Final = (CheckCode.READ_AS_WRITTEN, CheckCode.LOG_FOLLOWS_TIME)


def judge_with_commands(check: Callable[[Facts], Record], facts: Facts) -> Record:
    """Run a check, and make sure that an operator's command in the test plan does not hide a failure.

    Checks treat a command as a fault of all nodes, and demand less. So a check that passes is repeated without the
    commands, unless its purpose is to verify that every step of the plan ran.
    """
    record = check(facts)
    commands = [step for step in facts.faults if step.is_command]  # `faults` has the faults and the commands
    if commands and record.valid is Validity.VALID and record.checker not in _CHECKS_NEEDING_ALL_STEPS:
        return _recheck_without_commands(check, facts, commands, passed=record)
    return record


def _recheck_without_commands(
    check: Callable[[Facts], Record], facts: Facts, commands: Sequence[RecordedFault], passed: Record
) -> Record:
    """Find out whether a check has `passed` only because operators' commands counted as faults.

    If so, add an `Exemption` that blames the commands. A check of offsets is also run on the history before each
    deletion of the topic, and a failure there is returned instead.
    """
    if passed.checker in _OFFSET_CHECKS:  # a recreated topic reuses offsets, which hides earlier errors
        hidden_failure = _failure_before_deletion(check, facts)
        if hidden_failure is not None:
            return hidden_failure
    strict_result = check(_with_commands(facts, commands=()))
    if strict_result.valid:
        return passed
    return passed.with_exemption(_blame_commands_with_effects(check, facts, commands, strict_result))


def _blame_commands_with_effects(
    check: Callable[[Facts], Record], facts: Facts, commands: Sequence[RecordedFault], failure: Record
) -> Exemption:
    """Return the record that blames operators' `commands` for a `failure`, the result of a check that ignored them.

    The check is rerun, allowing for only the commands with an observed effect, such as a new leader. If it still fails,
    the record blames all commands but cites no evidence.
    """
    effects = command_effects(facts)
    effective_commands = [effect.command for effect in effects]
    rerun = check(_with_commands(facts, effective_commands)) if effects else failure  # no effects, so same result
    if rerun.valid:  # the effects explain the failure, so their events are the evidence
        return _blame_commands(
            facts, failure, effective_commands, evidence=sorted({effect.evidence for effect in effects})
        )
    return _blame_commands(facts, failed=rerun, commands=commands, evidence=())  # no evidence makes the verdict unknown


def _failure_before_deletion(check: Callable[[Facts], Record], facts: Facts) -> Record | None:
    """Run a check on the history up to each command that deleted the topic. Return the first record that is invalid, or
    None. The whole run would not show such a failure, since the new topic uses the offsets again."""
    deletion_events = {recreation.command.ops[0] for recreation in facts.logs.recreations}
    for index in sorted(deletion_events):
        record = check(gather(history_before(facts.history, index)))
        if record.valid is Validity.INVALID:
            return record
    return None


def _with_commands(facts: Facts, commands: Sequence[RecordedFault]) -> Facts:
    """Copy a run's facts for rerunning a check, with only these operators' `commands` counted as faults.

    `facts.faults` lists both real faults and commands. All real faults stay.
    """
    faults = [fault for fault in facts.faults if not fault.is_command]
    all_faults = tuple(sorted((*faults, *commands), key=lambda fault: fault.inject_begin))
    # What the queues' logs must guarantee depends on the faults, so they are rebuilt. Known topic recreations stay.
    logs = queue_logs(
        facts.history, without_client_faults(facts.history, all_faults), facts.drain, facts.logs.recreations
    )
    return replace(facts, faults=all_faults, logs=logs)


def _blame_commands(
    facts: Facts, failed: Record, commands: Sequence[RecordedFault], evidence: Sequence[int]
) -> Exemption:
    """Return an `Exemption` that blames operators' `commands` for the worst finding of a `failed` check.

    `evidence` has the indices of the events that show the commands' effects. Without any, the blame is unproven, so the
    faults around the finding are listed as `confounders`.
    """
    finding, finding_times = _worst_finding(facts, failed)
    command_ids = tuple(dict.fromkeys(command.id for command in commands))
    return Exemption(
        kind=ExemptionKind.COMMAND,
        source=_commands_text(command_ids),
        harm=f"{finding} at {at(min(finding_times))}" if finding_times else finding,
        evidence=tuple(evidence[:LISTED]),
        steps=command_ids,
        span_s=span_s(*_overall_span(commands)),
        confounders=() if evidence else _fault_ids_around(facts, finding_times),
    )


def _commands_text(ids: Sequence[str]) -> str:
    """Return a phrase such as "the commands f1 and f2"."""
    return f"the {'command' if len(ids) == 1 else 'commands'} {joined(ids, limit=3)}"


def _overall_span(commands: Sequence[RecordedFault]) -> tuple[int, int]:
    """Return when the first of the commands began, and when the last ended."""
    return min(command.inject_begin for command in commands), max(command.inject_end for command in commands)


def _fault_ids_around(facts: Facts, times: Sequence[int]) -> tuple[str, ...]:
    """Return the ids of the cluster's faults that can have caused events at these times."""
    if not times:
        return ()
    return tuple(fault.id for fault in faults_in_reach(facts.cluster_faults, begin=min(times), end=max(times)))


def _worst_finding(facts: Facts, failed: Record) -> tuple[str, list[int]]:
    """Return a phrase that names a failed check's first finding that is more than a note, and the times of its events.
    Without one, the phrase gives the reason why the check is undecided."""
    for anomaly in failed.anomalies:
        if anomaly.severity is not Severity.NOTE:
            return f"the finding {anomaly.type}", [facts.history.time_of(index) for index in anomaly.ops]
    return f"a doubt of {failed.name} ({'; '.join(failed.reasons[:1])})", []


# --- Applies the rule of `checkers.results.exemptions` to the recorded stalls of the machine, for all checks at once.
#
# The rules about time leave those spans out. A check that passes is therefore repeated with all of the time. If it then
# finds something, it needs the exemption.

_CHECKS_WITH_RULES_ABOUT_TIME: Final = (
    CheckCode.HISTORY_SOUND,
    CheckCode.ONE_LEADER_PER_TERM,  # this and the next one limit the gaps between status polls
    CheckCode.POSITIONS_GO_FORWARD,
    CheckCode.PROGRESS_WITH_QUORUM,
    CheckCode.ROUTES_LEAD_TO_LEADERS,
    CheckCode.NODES_STAY_STEADY,
)


def judge_with_stalls(check: Callable[[Facts], Record], facts: Facts) -> Record:
    """Run a check, and add an exemption if it passes only because the machine's stalls are left out."""
    record = check(facts)
    if record.valid is not Validity.VALID or record.checker not in _CHECKS_WITH_RULES_ABOUT_TIME:
        return record
    stalls = recorded_stalls(facts)
    if not stalls or (strict := check(replace(facts, excuses_stalls=False))).valid is Validity.VALID:
        return record
    findings = [anomaly.type for anomaly in strict.anomalies if anomaly.severity is not Severity.NOTE]
    return record.with_exemption(
        Exemption(
            kind=ExemptionKind.MACHINE_STALL,
            source="a stall of this machine",
            harm=f"the finding {findings[0]}" if findings else f"a gap in the evidence of {record.name}",
            evidence=tuple(stall.event for stall in stalls[:LISTED]),
            span_s=span_s(stalls[0].begin, stalls[-1].settled_at),
        )
    )
