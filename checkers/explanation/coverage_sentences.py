"""Writes the sentences of a verdict that say what the run has exercised, and what it has not.

They tell which faults came while nothing was sent, which topics and consumer groups the load had, why the lab's own
reader skipped messages that are not lost, and what was sent while the lab blocked replication or fsync before a fault.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

import numpy as np

from checkers.checks.consumers.delivery_to_consumer_groups import never_handled
from checkers.checks.soundness.minimum_activity import last_change, recovers_while_idle
from checkers.declarations.check_names import CheckCode
from checkers.facts.drain import split_queue
from checkers.facts.facts import Facts
from checkers.facts.fault_sends import fault_sends
from checkers.facts.faults.fault_risks import fault_risks
from checkers.facts.faults.recorded_fault import RecordedFault
from checkers.facts.faults.risk_windows import Stopped
from checkers.facts.queues.backlogs import backlogs_at
from checkers.facts.queues.message_order import receipts, skipping_reads
from checkers.facts.queues.subscriptions import subscribed_sends
from checkers.results.verdict import Record, Severity, Validity
from checkers.text.formatting import at, joined, many


def idle_texts(facts: Facts, valid: Validity) -> Iterator[str]:
    """Yield sentences that say what a verdict does not show, because faults came while the load was idle.

    That a fault came before the first message may also explain a failure, so this is said beside any verdict.
    """
    if facts.history.meta.traits.from_programs:
        return
    idle = facts.idle
    riskless = {fault for fault, risk in fault_risks(facts).items() if risk.gap}
    effective = (fault for fault in facts.faults if fault.is_injection_proven and fault.targets and not fault.no_effect)
    faults = [fault for fault in effective if fault.id not in riskless]
    before_load = [fault for fault in faults if fault.inject_end < idle.first_load]
    while_idle = [fault for fault in faults if fault not in before_load and idle.contains(fault)]
    if before_load and valid is Validity.VALID:
        subject = _faults_subject(before_load)
        yield f"{subject} came before the first message. The cluster took the later ones, and kept them."
    elif before_load:
        yield f"{_faults_subject(before_load)} came before the first message."
    if while_idle and valid is Validity.VALID:
        was_empty = facts.history.meta.claims.consuming_removes and not any(
            backlogs_at(facts, [fault.inject_begin for fault in while_idle])
        )
        tested = "only the position of the empty queue" if was_empty else "the stored messages"
        yield f"{_faults_subject(while_idle)} came while the load was idle, and so tested {tested}."
    if valid is Validity.VALID and recovers_while_idle(facts) and not _sends_show_recovery(facts):
        yield "The load was idle after the last fault, so only the final read shows that the cluster has recovered."


def _sends_show_recovery(facts: Facts) -> bool:
    """Tell whether enough sends were acknowledged after the last fault to show a recovery: at least the run's minimum
    `recovered_send_ok`."""
    history = facts.history
    sends = facts.history.sends
    is_later = (history.events.time[sends.invoked] > (last_change(facts) or 0)) & sends.is_from_workload
    return int((facts.is_acknowledged_by_send & is_later).sum()) >= max(1, history.meta.gate_values().recovered_send_ok)


def _faults_subject(faults: Sequence[RecordedFault]) -> str:
    """Return the subject of a sentence about these faults: "The fault" or "The faults", with their titles and times."""
    names = joined([f"{fault.phrase.removeprefix('the ')} at {at(fault.inject_begin)}" for fault in faults], 3)
    return f"The {'fault' if len(faults) == 1 else 'faults'} {names}"


# --- Says which topics and consumer groups a run had, and which of them lack messages.


def routes_sentence(facts: Facts) -> str:
    """Return a sentence such as "The load had 3 topics; orders lost 12."; empty for a load with one topic and group."""
    meta = facts.history.meta
    routes = meta.traits.routes
    if routes is None:
        return ""
    text = f"The load had {many(len(routes.topics), meta.words.topic)}"
    if routes.groups:
        has_filters = any(subscription.labels for subscription in routes.subscriptions)
        text += f" and {many(len(routes.groups), 'consumer group')} {'with' if has_filters else 'without'} filters"
    losses = [f"{topic} lost {count:,}" for topic, count in _lost_counts_by_topic(facts).items()]
    losses += [f"the group {group} missed {len(missed):,}" for group, missed in never_handled(facts).items() if missed]
    return f"{text}; {joined(losses)}." if losses else f"{text}."


def _lost_counts_by_topic(facts: Facts) -> Counter[str]:
    """Count the acknowledged messages that each topic has lost, including those that vanished after being read."""
    lost_sends = np.concatenate([facts.lost.never_read_sends, facts.lost.read_then_lost_sends])
    queue_names = [facts.queue_name(queue) for queue in facts.send_queue[lost_sends].tolist()]
    return Counter(topic for topic, _, _ in map(split_queue, queue_names))


def unclaimed_count(facts: Facts) -> int:
    """Return how many acknowledged messages are still stored and reached no consumer, since they match the subscription
    of no consumer group."""
    history = facts.history
    if history.meta.traits.routes is None:
        return 0
    is_acknowledged = facts.is_acknowledged_by_send  # all masks are indexed by send
    is_still_stored = facts.logs.in_final_read_by_value[history.sends.value]
    is_unclaimed = is_acknowledged & is_still_stored
    received_sends, _ = receipts(history)
    is_unclaimed[received_sends] = False
    for group in history.meta.consumer_groups:
        is_unclaimed &= ~subscribed_sends(history, group)
    return int(np.count_nonzero(is_unclaimed))


# --- Says why the lab's own reader skipped messages that are not lost, and how to run without that reader.


def late_messages_texts(facts: Facts, records: Sequence[Record]) -> tuple[str, ...]:
    """Return sentences if a reader went past messages that were still being sent, and the final read found them, or
    a limit of the topic had removed them."""
    history = facts.history
    words = facts.history.meta.words
    skips = (found for record in records if record.checker == CheckCode.READ_AS_WRITTEN for found in record.anomalies)
    if not any(skip.type.endswith("poll-skip") and skip.severity is Severity.VIOLATION for skip in skips):
        return ()
    lost = facts.lost
    rows = np.union1d(
        np.flatnonzero(facts.is_acknowledged_by_send & facts.logs.in_final_read_by_value[history.sends.value]),
        lost.removed,
    )
    reads = skipping_reads(history, facts.send_queue, rows)
    read_began = history.reads.invoked[reads[reads >= 0]]
    count = int((history.sends.returned[rows[reads >= 0]] > read_began).sum())
    if not count or not history.meta.claims.by:
        return ()
    beginning = (
        "The"
        if len(lost.never_read_sends) + len(lost.read_then_lost_sends) + len(lost.undecided)
        else "Nothing is lost, but the"
    )
    skipped = f"skipped {many(count, 'message')} that appeared below its {words.position}"
    return (
        f"{beginning} lab's reader, which follows the end under load, {skipped}.",
        "If nobody reads this system that way, set load.readers = 0 in the plan.",
    )


# --- Says what the sends in the windows before faults have shown.

CONDITIONS: Final = {
    Stopped.REPLICATION: "no follower could be reached",
    Stopped.FSYNC: "no fsync could complete",
    Stopped.OUTSIDE_REPLICATION: "no surviving follower could be reached",
}


def counted_were(count: int, noun: str) -> str:
    """Return "1 send was" or "2 sends were"."""
    return many(count, f"{noun} was", f"{noun}s were")


def sends_clause(begun: int, acknowledged: int, when: str) -> str:
    """Return how many sends were made at some time, and how many of them were acknowledged."""
    if not begun:
        return f"no send was made {when}"
    answered = many(acknowledged, "was", "were") if acknowledged else "none was"
    return f"{counted_were(begun, 'send')} made {when}, and {answered} acknowledged"


def window_texts(facts: Facts) -> list[str]:
    """Return one sentence for each kind of window in a run."""
    if not any(fault.risk_window for fault in facts.faults):
        return []
    windows = [sends.window for sends in fault_sends(facts).values() if sends.window is not None]
    texts = []
    for stopped, condition in CONDITIONS.items():
        if own := [step for step in windows if step.stopped is stopped]:
            begun = sum(one.begun for one in own)
            acknowledged = sum(one.acknowledged for one in own)
            faults = many(len(own), "fault") if len(facts.faults) > 1 else "the fault"
            texts.append(f"Just before {faults}, {sends_clause(begun, acknowledged, f'while {condition}')}.")
    return texts
