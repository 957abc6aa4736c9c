"""Explains failed restarts: a node stayed down or lost its topic, or a rolling restart stopped or lost messages."""

from collections.abc import Iterator, Sequence
from itertools import pairwise

import numpy as np

from checkers.explanation.losses.loss_faults import blames
from checkers.facts.facts import Facts
from checkers.facts.faults.crash_outcomes import crash_outcomes, exemption_text, vanished_text
from checkers.facts.faults.crashes import Missing, recorded_repairs
from checkers.facts.faults.nemesis_events import Proof
from checkers.facts.faults.restarts import FAILED_START, FailedStart, Roll, failed_starts, recorded_values, rolls
from checkers.facts.leaders.lost_leaders import LOST_LEADER, LostLeader, Obstacle
from checkers.results.reasons import Sentence, SentenceKind
from checkers.results.verdict import Record, Severity
from checkers.text.formatting import at, joined, many


def failures_found(facts: Facts, records: Sequence[Record]) -> list[FailedStart]:
    """Return the first failed start of each node that a check has found to matter."""
    events = _events_of(records, FAILED_START, Severity.VIOLATION, Severity.UNDECIDED)
    first: dict[str, FailedStart] = {}
    for failure in failed_starts(facts.history):
        if failure.index in events:
            first.setdefault(failure.node, failure)
    return list(first.values())


def _events_of(records: Sequence[Record], finding: str, *severities: Severity) -> set[int]:
    return {
        index
        for record in records
        for anomaly in record.anomalies
        if anomaly.type == finding and anomaly.severity in severities
        for index in anomaly.ops
    }


def vanished_texts(facts: Facts, records: Sequence[Record]) -> Iterator[str]:
    """Yield a sentence about the topic and one about the consumer group, if a check has found that it vanished."""
    for missing in Missing:
        events = _events_of(records, missing, Severity.VIOLATION)
        if outcomes := [outcome for outcome in (crash_outcomes(facts) if events else ()) if outcome.index in events]:
            yield vanished_text(outcomes, facts.history.meta.words)


def exemption_texts(facts: Facts, records: Sequence[Record]) -> list[str]:
    """Return why the failed starts that a check has left undecided are no findings, as far as they have an
    exemption."""
    events = _events_of(records, FAILED_START, Severity.UNDECIDED)
    return [exemption_text(outcome) for outcome in (crash_outcomes(facts) if events else ()) if outcome.index in events]


def failure_texts(facts: Facts, failures: Sequence[FailedStart]) -> list[str]:
    """Return sentences that say which nodes did not come back and why. The first one can be the result of a run."""
    if not failures:
        return []
    first, *others = failures
    alike = [other.node for other in others if other.line == first.line]
    texts = [first.sentence, first.quotation, f"{joined(alike)} did not come back either." if alike else ""]
    texts += [f"{other.sentence} {other.quotation}" for other in others if other.node not in alike]
    fault = next((fault for fault in facts.faults if fault.id == first.fault and fault.roll), None)
    fault = None if first.awaited else fault
    if fault is not None and fault.healed is Proof.TRUE:
        before = f"with {first.previous}" if first.previous and not first.settings else "as it had run before"
        texts.append(f"The roll stopped there, and {first.node} started again {before}.")
    elif fault is not None:
        texts.append("The roll stopped there.")
    return [text for text in texts if text]


def repair_sentences(facts: Facts) -> Iterator[Sentence]:
    """Yield which nodes refused to start, and when the lab ran which repair for them."""
    procedures = {repair.sign: repair.procedure for repair in facts.history.meta.claims.repairs}
    times: dict[tuple[str, str, int], list[str]] = {}
    for run in recorded_repairs(facts.history):
        times.setdefault((run.node, procedures.get(run.sign, ""), run.exit_code), []).append(at(run.time))
    for (node, procedure, exit_code), alike in times.items():
        text = f"{node} refused to start, so the lab applied the vendor's repair at {joined(alike, 3)}"
        text += f": {procedure}." if procedure else "."
        if exit_code:
            text += f" That failed with exit code {exit_code}."
        yield Sentence(SentenceKind.REPAIR, text)


def messages_text(facts: Facts) -> str:
    """Return what is known of the acknowledged messages of a run without a loss in which a node did not come back."""
    promised = int(np.count_nonzero(facts.is_acknowledged_by_send))
    unread = len(facts.lost.undecided)
    if unread:
        return f"No message is known to be lost; without that node, {unread:,} of {promised:,} could not be read back."
    state = "were handled" if facts.history.meta.claims.consuming_removes else "were read back"
    return f"All {promised:,} acknowledged messages {state}."


def roll_texts(facts: Facts, failures: Sequence[FailedStart]) -> Iterator[str]:
    """Yield why rolls stopped, unless one of these failures says so, and what else limits or explains their result."""
    for roll in rolls(facts.history):
        if not roll.is_complete and not roll.skipped and not any(one.fault in roll.steps for one in failures):
            done = f"stopped after {len(roll.restarted)} of {many(len(roll.nodes), 'node')}"
            yield f"The roll {roll.id} {done if roll.steps else 'did not begin'}: {roll.reason.removesuffix('.')}."
        if not roll.patient:
            yield from _impatience_texts(facts, roll)
        if roll.untold:
            yield f"The nodes do not report {joined(roll.untold)}, so only their configuration shows that change."


def _impatience_texts(facts: Facts, roll: Roll) -> Iterator[str]:
    """Yield how soon a step followed the one before it, if a loss is blamed on one of the two."""
    rows = np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends])
    blamed = {fault for blame in blames(facts, rows) if blame.is_proven for fault in blame.faults}
    steps = [step for step in facts.faults if step.id in roll.steps and step.targets]
    pairs = [(earlier, later) for earlier, later in pairwise(steps) if later.id in blamed]
    for earlier, later in (pairs or [pair for pair in pairwise(steps) if pair[0].id in blamed])[:1]:
        gap_s = max(0, later.inject_begin - earlier.heal_end) / 1e9
        yield (
            f"The roll waited only for open ports: it stopped {later.targets[0]} at {at(later.inject_begin)}, "
            f"{gap_s:.1f} s after it had started {earlier.targets[0]}."
        )


def operator_restart_text(facts: Facts) -> str:
    """Return which groups did not recover, and what the lab's restart of all nodes has shown; empty without one."""
    if (restart := facts.restart) is None:
        return ""
    groups = [hang.group for hang in restart.hangs]
    waited_s = min(hang.waited_s for hang in restart.hangs)
    names = joined([group or "The cluster" for group in groups], 3)
    without_recovery = "The run ended too early to show the effect." if restart.is_cut_short else "That did not help."
    sentences = [
        f"{names} had not recovered after {waited_s:.0f} s without a fault, so the lab restarted all nodes.",
        "The cluster recovered only then." if restart.cured.issuperset(groups) else without_recovery,
    ]
    if restart.doubtful:
        sentences.append(f"{many(restart.doubtful, 'message')} went missing, perhaps only by this restart.")
    return " ".join(sentences)


def lost_leader_sentences(facts: Facts) -> Iterator[Sentence]:
    """Yield for each group that could not get a leader why that was so, and the step that would have given it one."""
    meta = facts.history.meta
    for lost in recorded_values(facts.history, LOST_LEADER, LostLeader):
        state = f"{lost.group} has no {meta.words.leader}: {lost.reason(meta.words.follower)}."
        remedy = ""
        if lost.obstacle is Obstacle.NOT_PROMOTED:
            step = f"promote:{_promotion_target(facts, lost.group)}"
            remedy = f" It needs the step {step} (`lab inject {step}`)."
        yield Sentence(SentenceKind.NOT_RECOVERED, state + remedy, standalone=state)


def _promotion_target(facts: Facts, group: str) -> str:
    """Return the target of a fault that names a follower of this group."""
    meta = facts.history.meta
    survivors = [node for node in meta.groups[group].nodes if node not in facts.drain.excluded]
    if len(meta.groups) > 1 and survivors:
        return survivors[0]
    return "slave" if meta.words.follower == "slave" else "follower"
