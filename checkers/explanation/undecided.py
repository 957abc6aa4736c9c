"""Explains why a verdict is unknown: each sentence says what evidence is missing and what would decide the next run."""

import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Final

import numpy as np

from checkers.checks.service.progress_with_quorum import STALL
from checkers.checks.soundness.faults_proven import has_effective_fault
from checkers.checks.soundness.minimum_activity import last_change
from checkers.declarations.check_names import CheckCode, code_of, name_of
from checkers.declarations.drain_rules import DrainRule
from checkers.explanation.risk_explanations import changes_for_risk
from checkers.explanation.run_changes import MARGIN, Advised, RunChange, longer_wait, scaled_rate
from checkers.explanation.unmet_gates import gates_of, longer_consumption, longer_load, unmet_gate_reasons
from checkers.facts.causes.cleanup import possible_cleanup
from checkers.facts.drain import split_queue, unhealed
from checkers.facts.facts import Facts
from checkers.facts.faults.commands import failure_text
from checkers.facts.faults.nemesis_events import Proof
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.faults.restarts import recorded_values, rolls
from checkers.facts.faults.user_faults import user_fault_failure, user_fault_failures
from checkers.facts.leaders.lost_leaders import LOST_LEADER, LostLeader
from checkers.facts.machine.stalls import stalled_spans
from checkers.facts.service.group_outages import lasting_refusal
from checkers.history.columns import DRAIN
from checkers.history.lab_events import SHORTAGE
from checkers.results.reasons import Reason, ReasonKind, Sentence, SentenceKind
from checkers.results.risk import NOTHING_AT_RISK
from checkers.results.verdict import Record, Validity
from checkers.text.formatting import at, joined, many
lazy from checkers.programs.observations import EVENTS, Obstacle

_COVERED: Final[Mapping[str, tuple[str, ...]]] = {
    CheckCode.HISTORY_SOUND: ("insufficient-activity",),
    CheckCode.FAULTS_PROVEN: (
        "hidden-by-command",
        "missing-fault",
        "no-target",
        "nothing-at-risk",
        "unfinished-roll",
        "unhealed",
        "unproven-heal",
        "unproven-injection",
    ),
}
"""Findings of the checks that the sentences of this module already cover."""

_UNREAD: Final[Mapping[str, tuple[str, ...]]] = {
    CheckCode.ACKNOWLEDGED_SURVIVE: ("lost", "vanished", "undecidable"),
    CheckCode.READ_AS_WRITTEN: ("unseen",),
    CheckCode.ACKNOWLEDGEMENT_LEVELS_HOLD: ("promised-undecided",),
}
"""Findings that follow from queues which were not read to their end."""

_NOT_YET_HANDLED: Final = ("skipped", "unfinished", "never-received", "not-redelivered")
"""In an unknown run, these findings mean that the consumers had not caught up when it ended."""
_UNDECIDED_DOWNTIME: Final = "rto-exceeded"
_FINER: Final = 8
"""By this factor a higher rate narrows the interval in which a downtime is known to lie."""


def is_covered_by_unknown_reasons(facts: Facts, record: Record, reason: Reason) -> bool:
    """Tell whether `unknown_reasons` already covers a check's reason for being undecided."""
    if reason.kind is ReasonKind.UNPROVEN_EXCUSE or reason.finding in _COVERED.get(record.checker, ()):
        return True
    unread = _has_ended_early(facts) or bool(facts.drain.doubts)
    unread |= bool(facts.retention.confounders)
    return unread and (reason.finding in _UNREAD.get(record.checker, ()) or reason.kind is ReasonKind.NOT_READ_BACK)


def unknown_reasons(facts: Facts, records: Sequence[Record], missing: Sequence[str]) -> list[Sentence | str]:
    """Return the reasons why a run is unknown, the most important first; each ends with what would decide it."""
    sentences = [reason.text for reason in _advised_reasons(facts, records)]
    if missing:
        sentences.append(
            f"{joined([name_of(name) for name in missing])} did not run, and a valid run needs all required checks."
        )
    for check, reason in facts.history.meta.not_applicable.items():
        if code_of(check) in missing:
            sentences.append(f"The plan demands {name_of(check)}, by judge.add or a bound, but {reason}.")
    return sentences


def deciding_changes(facts: Facts, records: Sequence[Record]) -> list[RunChange]:
    """Return the changes of the plan that remove the reasons for an unknown verdict; none if some reason would stay."""
    changes = [reason.change for reason in _advised_reasons(facts, records)]
    findings = {anomaly.type for record in records if not record.valid for anomaly in record.anomalies}
    if NOTHING_AT_RISK in findings:
        changes += changes_for_risk(facts, records)
    if not findings.isdisjoint(_NOT_YET_HANDLED):
        deliveries = sum(gate["actual"] for gate in gates_of(records) if gate["gate"] == "deliveries")
        changes += filter(None, [longer_consumption(facts, deliveries)])
    if _UNDECIDED_DOWNTIME in findings:  # idle time and stalls hide a downtime at any rate
        is_coarse = not (facts.idle.steps or stalled_spans(facts) or STALL in findings)
        changes.append(scaled_rate(facts.history.meta, _FINER) if is_coarse else None)
    return [] if None in changes else [change for change in changes if change is not None]


def _advised_reasons(facts: Facts, records: Sequence[Record]) -> Iterator[Advised]:
    for find_reasons in UNKNOWN_REASONS:
        for reason in find_reasons(facts, records):
            yield reason if isinstance(reason, Advised) else Advised(reason, None)


def _cut_short(facts: Facts, records: Sequence[Record]) -> Iterator[Advised | str]:
    if facts.span.interrupted:
        yield "The run was interrupted. Repeat it, and let it finish."
    elif not facts.span.drained and facts.history.lab(EVENTS[Obstacle]):
        pass  # that event says why the trial of programs has ended, and a repetition would not help
    elif not facts.span.drained:
        yield "The recording ends before the cluster was read back. Repeat the run, and let it finish."
    elif facts.history.lab(SHORTAGE):
        meta = facts.history.meta
        reached_share = (facts.span.load_end - facts.span.load_begin) / (meta.time_limit_ns or math.inf)
        text = "No check found a violation until then. Use a larger machine, a lower rate, or several shorter runs."
        yield Advised(text, scaled_rate(meta, min(reached_share, 1) / MARGIN) if reached_share else None)


def _has_ended_early(facts: Facts) -> bool:
    return not facts.span.drained or facts.span.interrupted or bool(facts.history.lab(SHORTAGE))


_MOMENT_MISSED: Final = "MomentMissedError"
"""The `error` in the evidence of a fault whose moment did not come."""
_NO_END: Final = ("Nothing confirms that ", " was over at the end. A valid run needs a proven healing.")


def _injection_doubt(facts: Facts, fault: RecordedFault) -> tuple[str, str]:
    """Return the texts before and after the name of a fault that is not proven to have had an effect."""
    evidence = fault.evidence.get("inject")
    is_simulated = facts.history.meta.simulated
    if fault.is_injection_proven:
        return "", " hit nothing. Choose a target that exists at that time."
    if fault.injected is not Proof.FALSE:
        if not fault.targets and isinstance(evidence, Mapping) and (reason := evidence.get("reason")):
            return "The fault ", f" did not take effect: {reason}."
        remedy = "Run it on a real cluster." if is_simulated else "`lab doctor` says what this machine lacks."
        return "Nothing confirms that ", f" had an effect. {remedy}"
    if fault.is_command:
        return "The ", failure_text(fault)
    if not fault.targets and isinstance(evidence, Mapping) and (reason := evidence.get("reason")):
        is_missed = _has_missed_moment(fault)
        remedy = "Add a fault that causes this moment." if is_missed else "Remove that cause, and repeat the run."
        return "", f" could not be injected: {reason}. {remedy}"
    doctor = "" if is_simulated else "; see `lab doctor`"
    return "", f" had no effect, as probes show. Repeat the run{doctor}."


def _has_missed_moment(fault: RecordedFault) -> bool:
    evidence = fault.evidence.get("inject")
    return isinstance(evidence, Mapping) and evidence.get("error") == _MOMENT_MISSED


def _injection_change(facts: Facts, fault: RecordedFault) -> RunChange | None:
    """Return the change with which a fault that is not proven to have had an effect gets one."""
    meta = facts.history.meta
    if _has_missed_moment(fault) and (cause := meta.missing_causes.get(fault.id)):
        return RunChange(added_faults=(cause,))
    is_unsupported = not fault.is_injection_proven and fault.injected is not Proof.FALSE
    return RunChange(needs_real_cluster=True) if is_unsupported and meta.simulated else None


def _faults(facts: Facts, records: Sequence[Record]) -> Iterator[Advised | str]:
    """Yield faults that are not proven to have had an effect: the cluster cannot be said to have survived them."""
    doubts: dict[tuple[tuple[str, str], str], list[str]] = {}
    changes: dict[tuple[tuple[str, str], str], RunChange | None] = {}
    yield from user_fault_failures(facts.faults)
    other_steps = [step for step in (*facts.faults, *facts.idle.steps) if not user_fault_failure(step)]
    for fault in other_steps:
        if not fault.is_injection_proven or not fault.has_hit:
            key = (_injection_doubt(facts, fault), fault.phrase)
            doubts.setdefault(key, []).append(at(fault.inject_begin))
            changes[key] = _injection_change(facts, fault)
        elif fault.no_effect and not facts.history.meta.skip_missed:
            doubt = ("", f" tested nothing: {fault.no_effect}.")
            doubts.setdefault((doubt, fault.phrase), []).append(at(fault.inject_begin))
    for fault in unhealed(other_steps, facts.drain.excluded):
        if fault.is_injection_proven:
            doubts.setdefault((_NO_END, fault.phrase), []).append(at(fault.inject_begin))
    for ((before, after), phrase), times in doubts.items():
        has_article = phrase.startswith("the ") and before in ("", "The fault ")
        subject = f"The {phrase.removeprefix('the ')}" if has_article else f"{before}{phrase}"
        yield Advised(f"{subject} ({joined(times)}){after}", changes.get(((before, after), phrase)))
    if facts.history.meta.skip_missed and not doubts and _lacks_faults(facts, records) and not _has_ended_early(facts):
        yield "No fault took effect. Try another seed, or other faults."
    ended = rolls(facts.history)
    if not all(roll.is_complete or roll.skipped for roll in ended):
        return  # that is why later faults did not come
    for kind, expected in sorted(facts.history.meta.expected_faults.items()):
        steps = (*facts.faults, *facts.idle.steps)
        count = sum(1 for fault in steps if kind in (fault.kind, fault.family) and not fault.roll)
        count += sum(roll.kind == kind for roll in ended)
        if count < expected and not _has_ended_early(facts):
            text = f"The plan has {expected} × {kind}, of which {count or 'none'} occurred. Raise --time-limit."
            yield Advised(text, longer_load(facts, MARGIN))


def _lacks_faults(facts: Facts, records: Sequence[Record]) -> bool:
    return any(record.checker == CheckCode.FAULTS_PROVEN for record in records) and not has_effective_fault(facts)


def _refusals(facts: Facts, records: Sequence[Record]) -> Iterator[str]:
    """Yield the queues that the cluster refused to serve to the end. Time is not what their drain has lacked."""
    queues_by_error: dict[str, list[str]] = {}
    for queue in facts.drain.doubts if facts.span.drained else ():
        if error := lasting_refusal(facts, queue):
            queues_by_error.setdefault(error, []).append(facts.queue_name(queue))
    for error, names in queues_by_error.items():
        yield f"{joined(names, 3)} could not be read back: the cluster was ready, but requests kept failing ({error})."


def _drain(facts: Facts, records: Sequence[Record]) -> Iterator[Advised | str]:
    """Yield queues that were not read to their end: a message that is missing there is not proven to be lost."""
    if not facts.span.drained:
        return
    meta = facts.history.meta
    groups: dict[str, str] = {}
    unread = []
    trimmed = []
    short = []
    for queue, doubts in facts.drain.doubts.items():
        if facts.logs.holds_duplicates_by_queue[queue] and queue not in facts.send_queue:
            continue  # no check needs a final read of a retry queue
        group = split_queue(facts.queue_name(queue)).group
        rules = facts.drain.broken_rules(queue)
        if DrainRule.READY in rules:
            groups.setdefault(group, next(doubt.detail for doubt in doubts if doubt.rule == DrainRule.READY))
        elif rules == {DrainRule.RETAINED}:
            trimmed.append(facts.queue_name(queue))
        elif (ends := _short_drain(facts, queue)) is not None:
            short.append((facts.queue_name(queue), *ends))
        elif DrainRule.HEALED not in rules and not lasting_refusal(facts, queue):
            unread.append((facts.queue_name(queue), doubts[0].detail))
    yield from _not_ready_sentences(facts, groups)
    rows = facts.lost.undecided if meta.consumer_groups else np.union1d(facts.lost.undecided, facts.lost.removed)
    undecided = facts.history.sends.value[rows]
    undecided = undecided[~facts.retention.contested[undecided]]
    if limits := facts.retention.settings(facts.history, undecided[~facts.retention.beyond_limits(undecided)]):
        if doubtful := int(facts.retention.doubtful[undecided].sum()):
            yield f"{joined(limits)} may have removed {many(doubtful, 'message')}. Run again without that limit."
        elif not meta.consumer_groups:
            text = "No consumer shows that the messages were kept until then. Add consumers, or remove the limit."
            yield Advised(text, RunChange(settings={"load.consumers": "1"}))
    elif trimmed:
        why = possible_cleanup(facts.history, facts.faults, facts.observed.of_group(split_queue(trimmed[0]).group))
        yield f"Retention may have deleted what is missing from {joined(trimmed, 3)}{why and f', since {why}'}."
    if short:
        name, last_read, acknowledged = short[0]
        position = meta.words.position
        yield f"Every final read of {name} ended at {position} {last_read:,}, but {acknowledged:,} was acknowledged."
        suspects = f", or ends() or read() in {meta.claims.by} is wrong" if meta.claims.by else ""
        yield f"The system does not deliver the rest{suspects}."
        if len(short) > 1:
            yield f"The same holds for {joined([name for name, _, _ in short[1:]], 3)}."
    if unread:
        yield _unread_reason(facts, unread)


def _not_ready_sentences(facts: Facts, reasons: Mapping[str, str]) -> Iterator[Advised]:
    """Yield a sentence for each of these groups that more time might have made ready."""
    without_leader = {lost.group for lost in recorded_values(facts.history, LOST_LEADER, LostLeader)}
    remedy = "To see whether it recovers, raise recover_within in the plan's [drain]."
    for group, why in reasons.items():
        if group not in without_leader:
            state = f"{group or 'The cluster'} was not ready again when the run ended ({why})."
            sentence = Sentence(SentenceKind.NOT_RECOVERED, f"{state} {remedy}", standalone=state)
            yield Advised(sentence, _longer_drain(facts, "recover_within", since=last_change(facts) or 0))


def _longer_drain(facts: Facts, key: str, since: int) -> RunChange:
    """Return a higher value for a time limit of the drain, which has run out between `since` and the run's end."""
    return longer_wait(f"drain.{key}", int(facts.history.events.time.max(initial=0)) - min(since, facts.span.load_end))


def _unread_reason(facts: Facts, unread: Sequence[tuple[str, str]]) -> Advised:
    """Return the sentence about queues that were not read back, from the name and the first doubt of each."""
    if facts.history.meta.traits.from_programs:
        queue, doubt = unread[0]
        return Advised(f"The read of {split_queue(queue).topic} proves no loss: {doubt}.", None)
    reported = {rule for rule, _ in facts.drain.steps}
    is_given_up = DrainRule.READ_BACK in reported and DrainRule.END_MARKER not in reported
    if is_given_up and facts.history.meta.claims.consuming_removes:
        remedy = "Try a higher consume_within in the plan's [drain]."
        text = f"Nothing was read back, since the consumers were still emptying the queue. {remedy}"
        return Advised(text, _longer_drain(facts, "consume_within", since=facts.span.load_end))
    names = joined([name for name, _ in unread], 3)
    text = f"{names} could not be read back ({unread[0][1]}). Try a higher budget in the plan's [drain]."
    return Advised(text, _longer_drain(facts, "budget", since=facts.span.load_end))


def _short_drain(facts: Facts, queue: int) -> tuple[int, int] | None:
    """Return the highest position that the final reads of a queue reached and that of its sentinel, if the read was
    repeated and stopped at the same position before the sentinel each time. More time would not help."""
    history = facts.history
    reads = history.reads
    sends = history.sends
    rows = np.flatnonzero((reads.kind == DRAIN) & (reads.queue == queue))
    sentinels = sends.offset[facts.is_acknowledged_by_send & (sends.sentinel == 1) & (sends.queue == queue)]
    if len(rows) < 2 or not len(sentinels):
        return None
    ends = {int(history.entries.offset[reads.start[row] : reads.stop[row]].max(initial=-1)) for row in rows}
    last_read = max(ends)
    acknowledged = int(sentinels.max())
    return (last_read, acknowledged) if len(ends) == 1 and 0 <= last_read < acknowledged else None


def _judging(facts: Facts, records: Sequence[Record]) -> Iterator[str]:
    """Yield checks that did not finish."""
    for record in records:
        if record.valid is not Validity.UNKNOWN:
            continue
        kinds = {reason.kind for reason in record.typed_reasons}
        if ReasonKind.OVER_BUDGET in kinds:
            yield f"{record.name} gave up for lack of time or memory. Judge the run on a larger machine."
        elif ReasonKind.CRASHED in kinds:
            yield f"{record.name} crashed, which is a defect of brokerlab: please report it."


UNKNOWN_REASONS: Final[tuple[Callable[[Facts, Sequence[Record]], Iterator[Advised | str]], ...]] = (
    _cut_short,
    _faults,
    _refusals,
    unmet_gate_reasons,
    _drain,
    _judging,
)
"""The functions that find reasons for an unknown verdict, in the order in which the reasons are shown."""
