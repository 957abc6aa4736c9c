"""The check history-sound: is the history well-formed, and did enough happen in it to judge the run?

Rules 1 to 6 (dense indices and monotonic time; completions match; one outstanding operation a process; nothing after an
unknown outcome; unique values; no values of another run) concern the evidence itself. If one is broken, the whole run
is unknown, whatever the other checks found. Then the *gates* of `minimum_activity` demand a minimum of activity, such
as 100 acknowledged sends.
"""

from collections.abc import Mapping
from typing import Final

import msgspec
import numpy as np

from checkers.checks.declaration import Checker
from checkers.checks.soundness.disturbed_runs import lack_of_load_text
from checkers.checks.soundness.minimum_activity import check_activity
from checkers.checks.soundness.unanswered_operations import (
    operations,
)
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.faults.crashes import CRASH, GROUP_CREATED, VANISHED, Crash, GroupCreation, Vanished
from checkers.facts.faults.restarts import FAILED_START, HANG, ROLL, FailedStart, Hang, Roll, recorded_values
from checkers.facts.machine.stalls import excused_ns
from checkers.history.builder import RULE_DENSE, RULE_KNOWN_RUN, RULE_ONE_OPEN, RULE_PAIRED, RULE_RETIRED, RULE_UNIQUE
from checkers.history.calls import CALL
from checkers.history.columns import FAIL, INFO, OK, TYPES, History, Int
from checkers.history.event import SEND_OK, WEAK_STATUSES
from checkers.history.lab_events import SHORTAGE
from checkers.history.meta import GATE_NAMES
from checkers.results.reasons import ReasonKind
from checkers.results.verdict import Anomaly, Findings, Record, Severity

NAME: Final = CheckCode.HISTORY_SOUND
TITLE: Final = "history and activity"
BROKEN_HISTORY: Final = "broken-history"
KNOWN_OPERATIONS: Final = frozenset(
    {"send", "append", "poll", "read", "handle", "drain", "end", "commit", "fetch-offset", "add", "write", "cas"}
    | {"receive", "ack", "rollback"}
)
"""What clients do, by the names in checkers/history/README.md."""

LOAD_MARKS: Final = ("load-begin", "load-end")
MAX_EARLY_START_NS: Final = 1_000_000_000
"""Clients may begin this long before the mark of the load's beginning: they are started a moment before the lab
writes it."""
SILENCE_MARGIN_NS: Final = 10_000_000_000
"""This long before the end of the load there need not be a send, since the load ends only when the last answer has
come."""

_TEXT_BY_RULE: Final = {
    RULE_DENSE: "indices are dense and time never runs backwards",
    RULE_PAIRED: "every completion belongs to one open invocation",
    RULE_ONE_OPEN: "a process has at most one operation outstanding",
    RULE_RETIRED: "a process with an unknown outcome never acts again",
    RULE_UNIQUE: "no value is sent twice",
    RULE_KNOWN_RUN: "every value seen belongs to this run",
}
_TYPE_BY_EVENT_OF_HARM: Final[Mapping[str, type[msgspec.Struct]]] = {
    CRASH: Crash,
    FAILED_START: FailedStart,
    GROUP_CREATED: GroupCreation,
    HANG: Hang,
    ROLL: Roll,
    VANISHED: Vanished,
}
"""The lab's events that may be the only evidence of a violation."""


def is_broken(history: History) -> bool:
    """Tell whether a history breaks a rule of its format, is partly unreadable, or has unknown operations."""
    return bool(history.breach_counts) or history.damage is not None or bool(unknown_operations(history))


def unknown_operations(history: History) -> list[str]:
    """Return the names of the client operations in a history that no check knows.

    Such an operation may have changed the data, and a check would mistake that for a defect of the broker.
    """
    is_client_event = history.events.process >= 0
    event_counts = np.bincount(history.events.f[is_client_event], minlength=len(history.functions))
    performed = [name for name, count in zip(history.functions, event_counts, strict=True) if count]
    sends_messages = history.meta.traits.sends_messages
    known = KNOWN_OPERATIONS if sends_messages else {CALL}
    return [name for name in performed if name not in known]


def check_history_sound(facts: Facts) -> Record:
    """Check that the history is complete and consistent, and that enough happened in it to judge the run."""
    history = facts.history
    findings = Findings(NAME, TITLE)
    _report_broken_history(history, findings)
    _check_meta_event(history, findings)
    _check_events_of_harm(history, findings)
    _check_send_statuses(history, findings)
    _count_outcomes(history, findings)
    _count_failure_reasons(facts, findings)
    check_activity(facts, findings)
    _check_run_finished(facts, findings)
    _check_load_marks(facts, findings)
    if lack_of_load := lack_of_load_text(facts):
        findings.doubt(lack_of_load)
    return findings.record()


def _report_broken_history(history: History, findings: Findings) -> None:
    """Report a history that is unreadable in part, breaks a rule of its format, or has unknown operations."""
    if history.damage is not None:
        findings.found(
            Anomaly(BROKEN_HISTORY, Severity.UNDECIDED, f"the history could not be read whole: {history.damage}")
        )
    for breach in history.breaches:
        rule = _TEXT_BY_RULE[breach.rule]
        text = f"rule {breach.rule} ({rule}): {breach.text}"
        ops = (breach.index,) if breach.index >= 0 else ()
        findings.found(Anomaly(BROKEN_HISTORY, Severity.UNDECIDED, text, ops=ops, core=ops))
    findings.more(BROKEN_HISTORY, Severity.UNDECIDED, sum(history.breach_counts.values()) - len(history.breaches))
    for name in unknown_operations(history):
        findings.found(
            Anomaly(BROKEN_HISTORY, Severity.UNDECIDED, f"clients performed {name} operations, which no check knows")
        )


def _check_meta_event(history: History, findings: Findings) -> None:
    """Make the check undecided (`doubt`) if the run's description, the `meta` event, is missing or repeated, or asks
    for something that no check knows."""
    for name in history.meta.unheld:  # requirements that are no longer enforced
        findings.doubt(f"the meta event asks for {name}, which no check enforces")
    for name in sorted(set(history.meta.gates) - set(GATE_NAMES)):  # a gate is a threshold, such as a minimum of sends
        findings.doubt(f"there is no gate {name}; there are {', '.join(GATE_NAMES)}")
    if unknown_abilities := history.meta.unknown_abilities_text():
        findings.doubt(unknown_abilities)
    if not history.has_meta:
        findings.doubt("there is no meta event: nothing says what the cluster promised")
    if extra_count := len(history.lab("meta")):  # this list omits the first meta event
        findings.doubt(f"there are {extra_count + 1} meta events, and only the first one counts")


def _check_events_of_harm(history: History, findings: Findings) -> None:
    """Make the check undecided if such an event is malformed, since the other checks leave it out."""
    for name, kind in _TYPE_BY_EVENT_OF_HARM.items():
        if count := len(history.lab(name)) - len(recorded_values(history, name, kind)):
            findings.doubt(f"{count} {name} events could not be read")


def _check_send_statuses(history: History, findings: Findings) -> None:
    """Make the check undecided (`doubt`) if sends have an unknown status, or SEND_OK without the outcome ok.

    Other checks would not count those sends as acknowledged, and so could miss their loss.
    """
    sends = history.sends
    for number, name in enumerate(history.statuses):
        has_status = sends.status == number
        if name == SEND_OK:
            if count := np.count_nonzero(has_status & (sends.type != OK)):
                findings.doubt(f"{count} sends were answered {SEND_OK} but are not recorded as ok")
        elif name not in WEAK_STATUSES and has_status.any():  # known statuses that promise no durability
            findings.doubt(f"{has_status.sum()} sends have the status {name}, and it is not known what that promises")


def _count_outcomes(history: History, findings: Findings) -> None:
    """Count the client operations by name and outcome, under keys such as "send ok"."""
    _, outcome_by_operation, function_by_operation = operations(history)
    for number, name in enumerate(history.functions):
        for kind in (OK, FAIL, INFO):  # INFO: the outcome is unknown
            count = int(np.count_nonzero((function_by_operation == number) & (outcome_by_operation == kind)))
            if count:
                findings.counts[f"{name} {TYPES[kind]}"] = count


def _check_run_finished(facts: Facts, findings: Findings) -> None:
    """Leave the check undecided if the final read of the queues (drain) did not end, or the load ended early."""
    if not facts.span.drained or "drain-end" not in facts.span.seen:
        text = "the history ends before its drain did: nothing can be concluded from what is missing"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)
    elif facts.span.interrupted:
        findings.details["interrupted"] = True
        text = "the run was cut short: what its plan had still to do was not seen"
        findings.doubt(text, ReasonKind.NOT_READ_BACK)
    elif facts.history.lab(SHORTAGE):
        findings.doubt("the lab ended the load early, for lack of disk space or memory", ReasonKind.NOT_READ_BACK)


def _check_load_marks(facts: Facts, findings: Findings) -> None:
    """Leave the check undecided if the events that mark the load's begin and end are missing, or do not fit the times
    of the sends. Many checks judge only what lies between them."""
    missing = [mark for mark in LOAD_MARKS if mark not in facts.span.seen]
    if missing:
        text = f"the history does not mark {' and '.join(missing)}, so nobody knows what belongs to the load"
        ended_before_final_read = missing == ["load-end"]
        findings.doubt(text, ReasonKind.NOT_READ_BACK if ended_before_final_read else ReasonKind.UNDECIDED)
    else:
        _check_send_times(facts, findings)


def _check_send_times(facts: Facts, findings: Findings) -> None:
    """Leave the check undecided if sends began outside the load phase, or ceased long before its end."""
    sends = facts.history.sends
    sent_at = facts.history.events.time[sends.invoked[sends.is_from_workload]]
    is_outside = (sent_at < facts.span.load_begin - MAX_EARLY_START_NS) | (sent_at > facts.span.load_end)
    if is_outside.any():
        findings.doubt(f"{np.count_nonzero(is_outside)} sends began outside the load as the history marks it")
    _check_final_silence(facts, sent_at, findings)


def _check_final_silence(facts: Facts, sent_at: Int, findings: Findings) -> None:
    """Leave the check undecided if the producers stopped sending long before the load ended.

    They may be silent for two operation timeouts plus a margin. Planned pauses do not count.
    """
    meta = facts.history.meta
    are_sends_required = meta.gate_values().send_ok > 0  # the configured minimum of acknowledged sends
    silent_ns = facts.idle.non_idle_ns(begin=int(sent_at.max(initial=0)), end=facts.span.load_end)
    silent_ns -= excused_ns(facts, int(sent_at.max(initial=0)), facts.span.load_end)
    allowed_ns = 2 * meta.operation_timeout_ns + SILENCE_MARGIN_NS  # the load ends only with the last answer
    if are_sends_required and len(sent_at) and silent_ns > allowed_ns:
        findings.doubt(f"nobody sent anything in the last {silent_ns / 1e9:.1f} s of the load")


def _count_failure_reasons(facts: Facts, findings: Findings) -> None:
    """Record the 16 most frequent errors of failed sends, and of sends with an unknown outcome, with their counts."""
    sends = facts.history.sends
    has_error = (sends.returned >= 0) & (sends.error >= 0)
    for outcome in (FAIL, INFO):
        error_numbers, counts = np.unique(sends.error[has_error & (sends.type == outcome)], return_counts=True)
        names = [facts.history.errors[int(number)] for number in error_numbers]
        by_frequency = sorted(zip(names, counts.tolist(), strict=True), key=lambda pair: (-pair[1], pair[0]))
        if by_frequency:
            findings.details[f"send {TYPES[outcome]} causes"] = [[name, count] for name, count in by_frequency[:16]]


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_history_sound,
    question="Is the history complete, and did enough happen to judge the run?",
    runs="always",
    is_required=True,
    can_be_waived=False,
    findings={
        "broken-history": "Undecided: events are missing, out of order, unknown, or from another run.",
        "insufficient-activity": "Undecided: the run did not reach one of the gates in `[judge.gates]`.",
    },
    phrases={"broken-history": "damaged history", "insufficient-activity": "too little activity"},
)
