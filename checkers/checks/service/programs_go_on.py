"""The check programs-go-on: did the user's producers and consumers resume after the faults, and handle each message?

`checkers.programs` decides that, and whether a message was handled too often, from what the lab saw of the programs.
"""

from typing import Final

import msgspec

from checkers.checks.counted_bounds import judged_excess
from checkers.checks.declaration import Checker
from checkers.declarations.check_names import CheckCode
from checkers.facts.facts import Facts
from checkers.facts.older_programs import has_stored_results, stored_figures, stored_findings
from checkers.programs.keys import keys_text
from checkers.programs.observations import EVENTS
from checkers.programs.result import (
    ACKNOWLEDGED_KEYS,
    FAILED_SEND_COUNT,
    FAILED_SENDS,
    LOST,
    LOST_KEYS,
    ConsumerFigures,
    FlowFigures,
    ProgramFinding,
    ProgramsResult,
)
from checkers.programs.shared_topic import has_foreign_value, shared_topic_text
from checkers.results.verdict import Anomaly, Findings, Record, Severity
lazy from checkers.facts.program_keys import recording_of
lazy from checkers.programs.judge import judge_programs

NAME: Final = CheckCode.PROGRAMS_GO_ON
TITLE: Final = "programs go on, and handle every message"


def has_programs(facts: Facts) -> bool:
    """Tell whether the check applies: the user's own programs were observed, or a user's command ran and the history
    has a message that the lab did not send (a foreign value)."""
    has_events = any(facts.history.lab(name) for name in EVENTS.values()) or has_stored_results(facts.history)
    return has_events or (_ran_user_command(facts) and has_foreign_value(facts.history.values))


def _ran_user_command(facts: Facts) -> bool:
    """Tell whether any step of the run (`windows`) executed a user's own command."""
    return any(fault.is_command for fault in facts.faults)


def check_programs(facts: Facts) -> Record:
    """Check that the user's own programs went on after the faults, and handled every message."""
    findings = Findings(NAME, TITLE)
    result = _judge_recorded_programs(facts)
    _copy_findings(findings, result)
    if result.failed_sends is not msgspec.UNSET:
        findings.counts[FAILED_SEND_COUNT] = result.failed_sends.total
    _add_message_counts(findings, result, is_beside_load=_has_lab_load(facts))
    for anomaly in stored_findings(facts.history):
        findings.found(anomaly)
    for figures in stored_figures(facts.history):
        _add_consumer_figures(findings, figures)
    if not _has_lab_load(facts):
        _check_bounds(facts, findings)
    return findings.record()


def _check_bounds(facts: Facts, findings: Findings) -> None:
    """Compare the figures of the user's consumers with the plan's bounds. One without a figure is undecided."""
    bounds = facts.history.meta.bounds
    if bounds.never_handled is not None and "never handled" not in findings.counts:
        findings.doubt("the plan has the bound never_handled, and no program reported handled keys")
    if bounds.redelivered is None:
        return
    if (count := findings.counts.get("redelivered")) is None:
        findings.doubt("the plan has the bound redelivered, and no program's redeliveries were counted")
    elif count > bounds.redelivered:
        text = f"redeliveries to the programs: {count:,}, allowed are {bounds.redelivered:,}"
        findings.found(Anomaly("redelivered-exceeded", *judged_excess(facts, text)))


def _has_lab_load(facts: Facts) -> bool:
    """Tell whether the lab's own clients sent messages, and not only the user's programs."""
    return not facts.history.meta.traits.from_programs


def _copy_findings(findings: Findings, result: ProgramsResult) -> None:
    """Copy the result for the user's own client programs into this check's `findings`. The check is undecided (`doubt`)
    if those programs interfered with the topic of the lab's load."""
    findings.details = msgspec.to_builtins(result)
    for finding in result.findings:
        findings.found(Anomaly(finding.kind, finding.severity, finding.text))
    if interference_text := result.shared_topic:
        findings.doubt(interference_text)


def _add_message_counts(findings: Findings, result: ProgramsResult, *, is_beside_load: bool) -> None:
    """Record how many messages of the user's programs were lost or never handled. `result.flows` has one entry per
    topic; those with unknown acknowledgements are skipped.

    Losses are added only if the lab's own clients ran, too (`is_beside_load`). Otherwise the check acknowledged-survive
    already reports them.
    """
    topics = [flow for flow in result.flows if flow.acknowledged is not None]
    if topics and is_beside_load:
        _add_losses(findings, topics)
    consumed_topics = [topic for topic in topics if topic.has_consumers]
    if consumed_topics:
        _add_consumer_figures(findings, _sum_consumer_figures(consumed_topics, is_beside_load=is_beside_load))


def _judge_recorded_programs(facts: Facts) -> ProgramsResult:
    """Judge the user's programs from their recorded events. If the lab's own load ran beside them, the result also says
    whether they interfered with its topic."""
    meta = facts.history.meta
    recording = recording_of(facts.history)
    result = judge_programs(recording, faults_with_risk=meta.gates.get("faults_with_risk", 1))
    result = msgspec.structs.replace(
        result, findings=tuple(_allowing_for_stalls(facts, one) for one in result.findings)
    )
    if not _has_lab_load(facts):
        return result
    interference_text = shared_topic_text(
        recording,
        facts.history.values,
        meta.run,
        consuming_removes=meta.claims.consuming_removes,
        has_commands=_ran_user_command(facts),
    )
    return msgspec.structs.replace(result, shared_topic=interference_text)


def _allowing_for_stalls(facts: Facts, finding: ProgramFinding) -> ProgramFinding:
    """Return a finding as it is, unless it is about too many failed sends on a machine that has stalled."""
    if finding.kind != FAILED_SENDS or finding.severity is not Severity.VIOLATION:
        return finding
    return ProgramFinding(FAILED_SENDS, *judged_excess(facts, finding.text))


def _add_losses(findings: Findings, flows: list[FlowFigures]) -> None:
    """Count the acknowledged and the lost keys of the user's programs, and report each topic that has lost some. The
    check `acknowledged-survive` covers only the lab's own load."""
    findings.counts[ACKNOWLEDGED_KEYS] = sum(flow.acknowledged or 0 for flow in flows)
    findings.counts[LOST_KEYS] = sum(len(flow.lost) for flow in flows)
    for flow in (flow for flow in flows if flow.lost):
        text = f"{len(flow.lost)} of {flow.acknowledged} acknowledged keys are missing in {flow.topic}"
        findings.found(Anomaly(LOST, Severity.VIOLATION, f"{text}: {keys_text(flow.lost)}", scope=flow.topic))


def _sum_consumer_figures(topics: list[FlowFigures], *, is_beside_load: bool) -> ConsumerFigures:
    """Sum over all topics the messages that the user's programs never handled or got again, and find the longest stall.

    If the lab's own clients ran, too (`is_beside_load`), they measure the downtime, so stalls are left out.
    """
    redelivered = [topic.redelivered for topic in topics if topic.redelivered is not None]
    stalls_s = [topic.stall_s for topic in topics if topic.stall_s is not None and not is_beside_load]
    return ConsumerFigures(
        never_handled=sum(len(topic.never_handled) + len(topic.skipped_at_start) for topic in topics),
        redelivered=sum(redelivered) if redelivered else None,
        stall_s=max(stalls_s, default=None),
    )


def _add_consumer_figures(findings: Findings, handling: ConsumerFigures) -> None:
    """Record how many messages the consumers never handled or got again, and their longest stall."""
    findings.counts["never handled"] = handling.never_handled
    if handling.redelivered is not None:
        findings.counts["redelivered"] = handling.redelivered
    if handling.stall_s is not None:
        findings.metrics["consumer stall s"] = (handling.stall_s, handling.stall_s)  # lower and upper bound


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_programs,
    question="Did your own programs go on after the faults, and handle every message?",
    runs="in runs with your own programs",
    applies=has_programs,
    findings={
        "lost": "Beside the lab's own load: a topic lacks keys that programs have acknowledged, or that a test has "
        "passed to `lost()`.",
        "never-handled": "Consumers never handled these messages, and will not get them again.",
        "still-pending": "Undecided: messages were not handled, and the brokers may still deliver them.",
        "dead-letters": "Note: unhandled keys are in a dead-letter queue, and so not lost.",
        "standby-consumer": "Note: a consumer has handled nothing since its start, and the others every key.",
        "nothing-at-risk": "A fault put no message at risk. Undecided if that holds for all faults of brokers, "
        "or for a stop of a consumer.",
        "idle-consumer": "One of several consumers handled nothing after the last fault, so it may hang.",
        "shared-database": "Several consumers have the same query for their handled keys. It is a note if they are "
        "one consumer group, and otherwise undecided.",
        "unknown-groups": "Undecided: programs whose consumer groups are unknown handle the same keys, and one "
        "of them lacks some.",
        "stored-twice": "Several messages have one key; a note unless `--once stored` is given.",
        "handled-twice": "A key was handled several times; a note unless `--once handled` is given.",
        "redelivered-exceeded": "More keys were handled again than the bound `redelivered` allows.",
        "failed-sends": "The producer printed lines that match `--failed`; a note unless they exceed `--max-failed`.",
        "standstill": "Undecided: a producer that still ran, or consumers that had work, did not go on in time.",
        "weak-acknowledgement": "Note: a program was seen to risk a loss of messages, as with `acks=1`.",
        "restarted": "Note: a program exited, and was started again by `--restart` or after an outage of its database.",
        "not-tried": "Note: the run could not expose a usual mistake, or provoke a loss that the settings allow.",
        "unproven": "Undecided: a program failed, or a fault or a read is not proven.",
    },
    phrases={
        "lost": "lost message",
        "never-handled": "message that was never handled",
        "still-pending": "message that may still be delivered",
        "dead-letters": "message in a dead-letter queue",
        "standby-consumer": "consumer on standby",
        "nothing-at-risk": "fault that put nothing at risk",
        "idle-consumer": "consumer that may hang",
        "shared-database": "consumers with the same query",
        "unknown-groups": "programs with unknown consumer groups",
        "stored-twice": "key stored twice",
        "handled-twice": "key handled twice",
        "redelivered-exceeded": "more redeliveries than allowed",
        "failed-sends": "failed sends",
        "standstill": "stall of a program",
        "weak-acknowledgement": "client setting that risks a loss",
        "restarted": "restart of a program",
        "not-tried": "case that was not tested; `lab show programs-go-on` names each",
        "unproven": "failed program or unproven step",
    },
)
