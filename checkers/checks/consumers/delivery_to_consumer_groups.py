"""The check "delivery": by the end of the run, had every consumer group handled every acknowledged message?

A message counts as handled when a handler of the group has ended with success, or when it became a dead letter after a
retry. Messages that are gone from the log itself are reported by the check acknowledged-survive and not counted here.
Several deliveries of one message are legal and counted.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

import numpy as np

from checkers.checks.clock_shifts import ClockShifts
from checkers.checks.consumers.redeliveries import count_redeliveries
from checkers.checks.consumers.unhandled_messages import (
    DEAD_LETTER,
    NEVER_HANDLED,
    REFUSED,
    STUCK,
    Unhandled,
    cause_rows,
    is_overdue,
    report_unhandled,
    unknown_outcomes,
    with_causes,
)
from checkers.checks.consumers.unsubscribed_messages import MISROUTED, report_misrouted
from checkers.checks.declaration import AfterRestart, Checker
from checkers.checks.soundness.history_sound import is_broken
from checkers.declarations.check_names import CheckCode
from checkers.declarations.drain_rules import DrainRule
from checkers.facts.drain import Step, split_queue
from checkers.facts.facts import Facts
from checkers.facts.faults.confounders import end_of, faults_during
from checkers.facts.faults.deployments import deployments
from checkers.facts.machine.stalls import excused_ns
from checkers.facts.queues.bound_queues import delivering_queues
from checkers.facts.queues.group_deliveries import RECEIVERS, deliveries_to, occurrences, reads_of
from checkers.facts.queues.held_messages import is_cluster_healed
from checkers.facts.queues.message_order import passed_by_consumers
from checkers.facts.queues.subscriptions import subscribed_sends
from checkers.facts.text import names_text
from checkers.history.columns import HANDLE, POLL, History, Int, Mask, mask_of
from checkers.results.verdict import Findings, Record, Severity

NAME: Final = CheckCode.DELIVERY
TITLE: Final = "consumers get every promised message"


def check_delivery(facts: Facts) -> Record:
    """Check that each consumer group handled every acknowledged message that it subscribes to, and no other one.

    Unhandled messages are only notes up to the test plan's limit `never_handled`. Redeliveries are counted too.
    """
    findings = Findings(NAME, TITLE)
    unhandled_by_group = _judge_groups(facts, findings)
    groups = list(unhandled_by_group)
    unhandled_count = sum(map(len, unhandled_by_group.values()))
    allowed_count = facts.history.meta.bounds.never_handled or 0
    severity = Severity.VIOLATION if unhandled_count > allowed_count else Severity.NOTE
    table_of_causes: list[dict[str, Any]] = []
    for group, messages in unhandled_by_group.items():
        report_unhandled(facts, findings, group, messages, severity)
        table_of_causes += cause_rows(group, messages)
    report_misrouted(facts, findings)
    findings.counts["groups"] = len(groups)
    if groups:
        findings.counts[NEVER_HANDLED] = unhandled_count
        findings.details[NEVER_HANDLED] = table_of_causes
    elif facts.history.meta.bounds.redelivered is None:  # with a limit on redeliveries, it is undecided instead
        findings.judged_nothing = "the run had no consumer group"
    _judge_redeliveries(facts, groups, findings)
    return findings.record()


def _judge_redeliveries(facts: Facts, groups: list[str], findings: Findings) -> None:
    """Count the redeliveries to consumer groups, and to consumers that call `receive`.

    The check is undecided if the test plan limits redeliveries and the run had no such consumers.
    """
    if facts.history.lab("receive"):
        groups = [*groups, RECEIVERS]  # those consumers count as one more group
    if groups:
        count_redeliveries(facts, groups, findings)
    elif facts.history.meta.bounds.redelivered is not None:
        findings.doubt("the plan has the bound redelivered, and the run had no consumer group")


def never_handled(facts: Facts) -> dict[str, list[Unhandled]]:
    """Return for each consumer group the messages that it is proven never to have handled."""
    return _judge_groups(facts, Findings(NAME, TITLE))


def _judge_groups(facts: Facts, findings: Findings) -> dict[str, list[Unhandled]]:
    """Judge every consumer group of the run, and return the messages that each is proven never to have handled."""
    finals = _final_state_by_group(facts)
    observed_groups = sorted({*finals, *_groups_with_handlers(facts)})
    groups = dict.fromkeys([*facts.history.meta.consumer_groups, *observed_groups])
    return {group: _judge_group(facts, group, finals.get(group), findings) for group in groups}


def _final_state_by_group(facts: Facts) -> dict[str, dict[str, Any]]:
    """Return the last state that the lab recorded of each consumer group."""
    final_states: dict[str, dict[str, Any]] = {}
    for event in facts.history.lab("group-final"):
        if isinstance(event.value, dict) and event.value.get("group"):
            final_states[str(event.value["group"])] = event.value
    return final_states


def _groups_with_handlers(facts: Facts) -> list[str]:
    """Return the names of the consumer groups for which the history has a call of a message handler."""
    reads = facts.history.reads
    names = facts.history.groups
    return [names[number] for number in np.unique(reads.group[reads.kind == HANDLE]).tolist() if number >= 0]


def _final_items(final: dict[str, Any] | None, key: str) -> list[Any]:
    """Return a list from a consumer group's state after the run, such as its "topics"; [] if it was not recorded."""
    if final is None:
        return []
    return list(final.get(key) or ())


def _retried_or_dead(final_state: dict[str, Any] | None) -> list[Any]:
    """Return the values that a group's retry and dead-letter topics held in the end."""
    return _final_items(final_state, "retry") + _final_items(final_state, "dead")


def _handling_kind(history: History, group: str) -> int:
    """Return which kind of read counts as handling a message: HANDLE if the group has handlers, and else POLL."""
    plan_sets_handling_time = history.meta.handling_ns is not None
    is_handler_call = reads_of(history, group) & (history.reads.kind == HANDLE)
    return HANDLE if plan_sets_handling_time or is_handler_call.any() else POLL


def _is_handled_by_message(history: History, group: str, final_state: dict[str, Any] | None) -> Mask:
    """Return a mask by message number: the group handled the message, or gave it up after a retry."""
    handlings = occurrences(history, group, _handling_kind(history, group))
    return handlings.mask(history) | _dead_after_retry(history, group, final_state)


def _subscribed_topics(history: History, group: str, final_state: dict[str, Any] | None) -> set[str]:
    """Return the topics that a group read from, or that its state at the end of the run names."""
    queue_numbers = np.unique(history.reads.queue[reads_of(history, group)])
    queues_read = [history.queues[number] for number in queue_numbers.tolist()]
    queues_in_lag_table = _final_items(final_state, "lag")
    topics = {split_queue(str(queue)).topic for queue in queues_read + queues_in_lag_table}
    topics.update(map(str, _final_items(final_state, "topics")))
    return topics - {""}


def _subscribed_queues(facts: Facts, topics: set[str]) -> Mask:
    """Mark the queues that may hold messages for a consumer group of these topics. Retry queues never count.

    All topics count if none is given, or if the run has exact subscriptions (`routes`). Those are applied later, to
    each single message.
    """
    is_original: Mask = ~facts.logs.holds_duplicates_by_queue
    is_filtered_later = facts.history.meta.traits.routes is not None
    if not topics or is_filtered_later:
        return is_original
    is_in_topics: Mask = np.array([split_queue(name).topic in topics for name in facts.history.queues], dtype=bool)
    return is_in_topics & is_original


def _judge_group(facts: Facts, group: str, final: dict[str, Any] | None, findings: Findings) -> list[Unhandled]:
    """Return the messages that a consumer group had to handle and certainly never did.

    Counts, and reasons why the check cannot decide, go to `findings`. `final` is the group's state after the run.
    """
    is_for_group = _sends_for_group(facts, group, final)  # a mask of the sends
    queues = delivering_queues(facts.history, facts.send_queue, group)[is_for_group]
    why_behind = _why_not_caught_up(facts, group, final, queues)
    findings.coverage[group] = float(not why_behind)  # the share that can be checked: all or nothing
    _doubt_unmatched_subscriptions(facts, findings, group, is_for_group)  # if no message at all was for it
    # Some messages need not be handled, such as those that the broker lost.
    is_required = is_for_group & ~_exempt_sends(facts, _waited_until_ns(facts, group))
    unhandled_sends = _count_and_find_unhandled(facts, findings, group, final, is_required)
    _report_retries_never_sent(facts, findings, group, final)
    proven = _report_undecided_and_keep_proven(
        facts, findings, group, final, unhandled_sends, has_caught_up=not why_behind
    )
    is_violated = len(proven) > (facts.history.meta.bounds.never_handled or 0)
    if why_behind and not is_violated:  # stuck retries are proven although the group has not caught up
        findings.doubt(f"group {group}: {why_behind}")
    return proven


def _sends_for_group(facts: Facts, group: str, final_state: dict[str, Any] | None) -> Mask:
    """Mark the acknowledged and retained sends that a consumer group subscribes to."""
    queues = _subscribed_queues(facts, _subscribed_topics(facts.history, group, final_state))
    return _acknowledged_and_retained(facts, queues) & _sends_matching_subscription(facts, group)


def _waited_until_ns(facts: Facts, group: str) -> int:
    """Return when the lab stopped waiting for a group to catch up, or 0 if it never waited."""
    return max((wait.time for wait in _catch_up_waits(facts, group)), default=0)


def _count_and_find_unhandled(
    facts: Facts, findings: Findings, group: str, final_state: dict[str, Any] | None, is_required: Mask
) -> Int:
    """Return the indices of the sends that a consumer group had to handle (`is_required`) and did not.

    The group's counts go to `findings`, as do the messages whose handling has an unknown outcome. `final_state` lists
    the group's dead letters at the end of the run.
    """
    handled = _is_handled_by_message(facts.history, group, final_state)  # this mask and the next: by message number
    perhaps_handled = unknown_outcomes(facts, group, _handling_kind(facts.history, group))
    for name, count in _group_counts(facts, group, final_state, is_required, handled).items():
        findings.counts[f"{group} {name}"] = count
    return _certainly_unhandled(facts, findings, group, is_required, handled, perhaps_handled)


def _report_undecided_and_keep_proven(
    facts: Facts, findings: Findings, group: str, final: dict[str, Any] | None, send_rows: Int, *, has_caught_up: bool
) -> list[Unhandled]:
    """Return those of a group's unhandled messages that will never come, and report the others as undecided.

    A group without lag (`has_caught_up`) can get a message only by redelivery. If the lab stopped waiting before a
    redelivery was overdue, also report that the run was too short.
    """
    waited_until = _waited_until_ns(facts, group)
    values = facts.history.sends.value[send_rows]
    is_dead = _listed_messages(facts.history, final, "dead")[values]
    awaits_retry = _listed_messages(facts.history, final, "retry")[values] & ~is_dead
    others = send_rows[~is_dead & ~awaits_retry]
    never_coming, undecided = _proven_and_undecided(facts, group, others, waited_until, has_caught_up=has_caught_up)
    if not is_broken(facts.history) and (stuck := _stuck_retries(facts, group, final, undecided, waited_until)):
        never_coming += stuck
        stuck_rows = {message.row for message in stuck}
        undecided = [message for message in undecided if message.row not in stuck_rows]
    undecided += with_causes(facts, group, send_rows[awaits_retry])
    for message in with_causes(facts, group, send_rows[is_dead]):
        is_proven = has_caught_up and not _may_have_missed_retry_by_fault(facts, message)
        (never_coming if is_proven else undecided).append(replace(message, cause=DEAD_LETTER, kill=None))
    report_unhandled(facts, findings, group, undecided, Severity.UNDECIDED)
    if has_caught_up and not all(is_overdue(facts, message, waited_until) for message in undecided):
        findings.doubt(f"group {group}: the run ended before the time for a redelivery (redelivery_s) had passed")
    return never_coming


def _doubt_unmatched_subscriptions(facts: Facts, findings: Findings, group: str, is_for_group: Mask) -> None:
    """Make the check undecided if a group has subscriptions, and no send matches them."""
    has_subscriptions = facts.history.meta.traits.routes is not None
    if has_subscriptions and not is_for_group.any():
        findings.doubt(f"group {group}: no acknowledged message matches its subscriptions")


def _certainly_unhandled(
    facts: Facts, findings: Findings, group: str, is_required: Mask, handled: Mask, perhaps_handled: Mask
) -> Int:
    """Return the indices of the required sends whose message a consumer group certainly did not handle.

    Messages that it `perhaps_handled` are only counted in `findings`. `is_required` is a mask by send; the other two
    are masks by message number (`value`).
    """
    value_of_send = facts.history.sends.value
    missing = np.flatnonzero(is_required & ~handled[value_of_send])
    has_unknown_outcome = perhaps_handled[value_of_send[missing]]
    unhandled: Int = missing[~has_unknown_outcome]
    _report_perhaps_handled(facts, findings, group, len(missing) - len(unhandled))
    return unhandled


def _exempt_sends(facts: Facts, waited_until: int) -> Mask:
    """Mark the sends that a consumer group need not handle.

    These are end-of-queue markers that came after the lab stopped waiting for the group, messages that the
    broker lost, and messages that an operator's command excuses.
    """
    # `unowed` is a mask by message number, and `sends.value` has each send's message number.
    is_excused_by_command = facts.retention.by_commands.unowed[facts.history.sends.value]
    is_exempt: Mask = _is_late_end_marker(facts, waited_until) | _is_lost_by_send(facts) | is_excused_by_command
    return is_exempt


def _report_perhaps_handled(facts: Facts, findings: Findings, group: str, count: int) -> None:
    """Count, as notes, the messages that a consumer got without ever reporting success or failure.

    If the test plan makes handlers take time (`handling_ns`), they may have been interrupted, so the check is
    undecided.
    """
    findings.more("perhaps-handled", Severity.NOTE, count)
    if count and facts.history.meta.handling_ns is not None:
        findings.doubt(f"group {group}: a handling has no outcome, and its message did not come again")


def _report_retries_never_sent(facts: Facts, findings: Findings, group: str, final: dict[str, Any] | None) -> None:
    """Make the check undecided if a group's retry or dead-letter topic holds messages that nobody sent."""
    if never_sent := _never_sent(facts, _retried_or_dead(final)):
        findings.doubt(
            f"group {group}: its retry or dead-letter topic holds {names_text(never_sent)}, which nobody sent"
        )


def _sends_matching_subscription(facts: Facts, group: str) -> Mask:
    """Mark the sends that a consumer group must get according to its topics and its filter.

    A deployment may change the filter. A message must then match every filter since its send. But if the group had
    skipped it well before the first deployment, the initial filter alone decides.
    """
    matches = subscribed_sends(facts.history, group)  # by every filter since the send
    initial_routes = facts.history.meta.traits.routes
    if initial_routes is None or initial_routes.bound or not deployments(facts.faults):
        return matches  # no filters, the bindings of an exchange (`bound`), or no change of filters
    for send in _skipped_before_deployment(facts, group, is_candidate=~matches).tolist():
        topic, value = _topic_and_value(facts, send)
        matches[send] = initial_routes.is_for(group, topic, value)
    return matches


def _topic_and_value(facts: Facts, send_row: int) -> tuple[str, str]:
    """Return the topic that a send went to, and the value of its message."""
    queue = facts.queue_name(int(facts.send_queue[send_row]))
    value_number = facts.history.sends.value[send_row]
    return split_queue(queue).topic, str(facts.history.values[value_number])


def _skipped_before_deployment(facts: Facts, group: str, is_candidate: Mask) -> Int:
    """Return the indices of the candidate sends that a group skipped well before the first deployment.

    A message is skipped if it was acknowledged, the group read beyond it, and the group never received it.
    """
    send_rows: Int = np.flatnonzero(is_candidate & _is_never_received(facts, group))
    read_past_ns = passed_by_consumers(facts.history, facts.send_queue, send_rows, group)  # a time for each send
    # A message may still come within the redelivery timeout, which counts as at least one second.
    margin_ns = max(1.0, facts.history.meta.claims.redelivery_s or 0) * 1e9
    overdue_ns = read_past_ns + margin_ns
    for fault in facts.faults:  # one that begins before that time delays the redelivery
        if fault.may_disturb_service():
            delayed_ns = np.maximum(overdue_ns, end_of(fault) + facts.history.meta.recovery_ns + margin_ns)
            overdue_ns = np.where(fault.inject_begin <= overdue_ns, delayed_ns, overdue_ns)
    return send_rows[overdue_ns < deployments(facts.faults)[0].inject_begin]


def _is_never_received(facts: Facts, group: str) -> Mask:
    """Mark the acknowledged sends to a known queue whose message a group never received."""
    is_received_by_value = deliveries_to(facts.history, group).mask(facts.history)
    is_received = is_received_by_value[facts.history.sends.value]
    has_queue: Mask = facts.send_queue >= 0
    return facts.is_acknowledged_by_send & has_queue & ~is_received


def _acknowledged_and_retained(facts: Facts, is_queue_subscribed: Mask) -> Mask:
    """Mark the acknowledged sends to subscribed queues, except those that retention deleted while the group lagged."""
    is_subscribed = np.isin(facts.send_queue, np.flatnonzero(is_queue_subscribed))
    return facts.is_acknowledged_by_send & is_subscribed & ~_is_before_queue_begin(facts)


def _is_before_queue_begin(facts: Facts) -> Mask:
    """Mark the sends whose offset is known to be below the first offset that their queue retained."""
    sends = facts.history.sends
    first_offset_by_queue = facts.begins()
    known = np.flatnonzero((facts.send_queue >= 0) & (sends.offset >= 0))
    is_below = sends.offset[known] < first_offset_by_queue[facts.send_queue[known]]
    return mask_of(known[is_below], len(sends))


def _catch_up_waits(facts: Facts, group: str) -> list[Step]:
    """Return the records of the lab's waits, at the end of the run (`drain`), for a consumer group to catch up.

    A wait counts if it was for (`scope`) the whole run, this group, or any queue.
    """
    whole_run = ("*", "")
    waits = (step for step in facts.drain.steps.values() if step.rule == DrainRule.CONSUMED)
    return [step for step in waits if step.scope in (*whole_run, group) or step.scope in facts.history.queues]


def _why_not_caught_up(facts: Facts, group: str, final_state: dict[str, Any] | None, queues: Int) -> str:
    """Return why it is not proven that a group read to the end of each of the `queues`; "" if it is."""
    if is_broken(facts.history):
        return "the history is broken, and may lack what the group handled"
    if final_state is None:
        return "nothing was recorded of it after the final read"
    queue_names = {facts.queue_name(queue) for queue in np.unique(queues).tolist()}
    return _why_lag_may_remain(final_state, queue_names) or _why_wait_is_incomplete(facts, group)


def _why_lag_may_remain(final_state: dict[str, Any], queues: set[str]) -> str:
    """Return why a group's final state does not show a lag of 0 in all `queues`; "" if it does."""
    lag_by_queue: dict[str, Any] = final_state.get("lag") or {}
    lagging = [queue for queue, lag in lag_by_queue.items() if not isinstance(lag, int) or lag != 0]
    if lagging:
        return f"it still lags, or is beyond the end, in {names_text(lagging)}"
    if final_state.get("ok") is not True:
        return "the lab could not read its final state"
    unreported = queues - set(lag_by_queue)
    return f"nobody knows how far it has read {names_text(sorted(unreported))}" if unreported else ""


def _why_wait_is_incomplete(facts: Facts, group: str) -> str:
    """Return a reason if the lab's final wait for a group to catch up (rule D9) is missing or failed; else ""."""
    waits = _catch_up_waits(facts, group)
    if waits and all(wait.ok for wait in waits):
        return ""
    return "it was not waited for until it had caught up (D9)"


def _is_late_end_marker(facts: Facts, until_ns: int) -> Mask:
    """Mark the sends of end-of-queue markers that had no answer yet at `until_ns`."""
    sends = facts.history.sends
    is_answered = (sends.returned >= 0) & (facts.history.events.time[sends.returned] <= until_ns)
    late: Mask = sends.is_end_marker & ~is_answered
    return late


def _is_lost_by_send(facts: Facts) -> Mask:
    """Mark the sends that count as lost: all certain losses, and the possible losses that nobody ever read."""
    lost = facts.lost
    sends = facts.history.sends
    is_lost = np.zeros(len(sends), dtype=bool)
    is_lost[lost.never_read_sends] = True
    is_lost[lost.read_then_lost_sends] = True
    # `undecided` has the indices of the sends that may be lost.
    was_read = facts.logs.was_read_by_value[sends.value[lost.undecided]]
    is_lost[lost.undecided] = ~was_read
    return is_lost


def _never_sent(facts: Facts, names: list[Any]) -> list[Any]:
    """Return those of the values that no client tried to send."""
    never_sent = []
    for name in names:
        number = facts.history.value_numbers.get(name, -1)
        was_sent = number >= 0 and facts.logs.attempted[number]
        if not was_sent:
            never_sent.append(name)
    return never_sent


def _proven_and_undecided(
    facts: Facts, group: str, unhandled_sends: Int, waited_until: int, *, has_caught_up: bool
) -> tuple[list[Unhandled], list[Unhandled]]:
    """Split a group's unhandled messages into (will never come, may still come).

    A message will never come if the group has no lag left and a redelivery is overdue. It must also have been
    acknowledged before the queue's end marker was sent, or it may lie behind that marker.
    """
    is_after_marker = _answered_after_end_marker(facts)
    proven: list[Unhandled] = []
    undecided: list[Unhandled] = []
    for message in with_causes(facts, group, unhandled_sends):
        is_proven = has_caught_up and not is_after_marker[message.row] and is_overdue(facts, message, waited_until)
        (proven if is_proven else undecided).append(message)
    return proven, undecided


def _answered_after_end_marker(facts: Facts) -> Mask:
    """Mark the workload's sends that were answered after the lab had sent the end marker of their queue."""
    sends = facts.history.sends
    marker_event_by_queue = facts.drain.end_marker_event_by_queue  # -1 for a queue without one
    marker_event_by_send = np.where(facts.send_queue >= 0, marker_event_by_queue[facts.send_queue], -1)
    is_ordinary: Mask = sends.is_from_workload
    return is_ordinary & (marker_event_by_send >= 0) & (sends.returned > marker_event_by_send)


def _group_counts(
    facts: Facts, group: str, final_state: dict[str, Any] | None, required: Mask, handled: Mask
) -> dict[str, int]:
    """Return a consumer group's statistics. `required` is a mask by send, and `handled` one by message number."""
    required_and_handled = required & handled[facts.history.sends.value]
    repetitions = occurrences(facts.history, group, HANDLE).repetitions()
    return {
        "required": int(np.count_nonzero(required)),
        "handled": int(np.count_nonzero(required_and_handled)),
        "retry": len(_final_items(final_state, "retry")),
        "dead": len(_final_items(final_state, "dead")),
        "duplicates": len(repetitions.value),
    }


CHECKER: Final = Checker(
    name=NAME,
    title=TITLE,
    check=check_delivery,
    question="Does each consumer group get every acknowledged message?",
    runs="every run; required with consumer groups",
    required_if=lambda meta: bool(meta.consumer_groups),
    after_restart=AfterRestart.IF_NOTHING_REMOVED,
    findings={
        "skipped": "The group caught up, and the message was neither handled nor a dead letter after a retry. "
        "It may have expired by a limit of the topic; the finding then names that limit.",
        "unfinished": "A consumer had received the message and was killed before it had handled it; the message "
        "was never redelivered. Up to the bound `never_handled`, this and `skipped` are notes.",
        STUCK: "A consumer had rejected the message, and a healthy broker still held it back long after its retry was "
        "due.",
        MISROUTED: "A group got a message of a topic that it does not subscribe to, or one that its filter rejects.",
        "redelivered-exceeded": "More messages were redelivered than the bound `redelivered` allows.",
        "perhaps-handled": "Note: a handler got the message and did not report the outcome. The run is unknown if "
        "the plan sets `load.handling`.",
    },
    phrases={
        "skipped": "message that a consumer group skipped",
        "unfinished": "message of a killed consumer that was never handled",
        "stuck": "message that the broker never released",
        "misrouted": "delivery to the wrong consumer group",
        "redelivered-exceeded": "more redeliveries than allowed",
        "perhaps-handled": "message with an unreported outcome",
    },
)


# --- Which messages became dead letters without a retry?

MIN_DELIVERIES: Final = 2
"""The lab's consumers allow each message at least one retry."""
SEND_BACK_NS: Final = 1_000_000_000
"""A client returns a rejected message to a healthy broker within this time."""


def _listed_messages(history: History, final_state: Mapping[str, Any] | None, key: str) -> Mask:
    """Mark by message number what a group's final state lists as "retry" or as "dead"."""
    numbers = np.array([history.value_numbers.get(value, -1) for value in (final_state or {}).get(key) or ()], np.int64)
    return mask_of(numbers[numbers >= 0], len(history.values))


def _dead_after_retry(history: History, group: str, final_state: Mapping[str, Any] | None) -> Mask:
    """Mark by message number the dead letters that the group had got again. Only these count as handled."""
    deliveries = np.bincount(deliveries_to(history, group).value, minlength=len(history.values))
    return _listed_messages(history, final_state, "dead") & (deliveries >= MIN_DELIVERIES)


def _may_have_missed_retry_by_fault(facts: Facts, message: Unhandled) -> bool:
    """Tell whether a fault may have kept a client from returning a rejected message. The client then sends it to the
    retry topic itself, and some releases count that send as a retry."""
    if not message.was_received:
        return False
    rejected_ns = facts.history.time_of(message.last_seen)
    faults = faults_during(facts.faults, rejected_ns - facts.history.meta.recovery_ns, rejected_ns + SEND_BACK_NS)
    return any(fault.may_disturb_service() for fault in faults)


# --- Which rejected messages did a healthy broker never deliver again?

OVERDUE_S: Final = 10
"""A retry is stuck once it has been due for so long on a healthy broker."""


def _stuck_retries(
    facts: Facts, group: str, final: Mapping[str, Any] | None, unhandled: Sequence[Unhandled], waited_until: int
) -> list[Unhandled]:
    """Return those of a group's `unhandled` messages whose retry was long overdue when the lab stopped waiting.

    The group's `final` state says for how long each broker group had lacked nothing but the release of retries, and
    the delay of the first retry, of the second, and so on.
    """
    held = (final or {}).get("held_retries")
    if not held or not is_cluster_healed(facts):
        return []
    history = facts.history
    shifts = ClockShifts(facts)
    deliveries_by_value = np.bincount(deliveries_to(history, group).value, minlength=len(history.values))
    stuck = []
    for message in unhandled:
        if message.cause != REFUSED or shifts.while_held(message.row, waited_until):
            continue
        deliveries = int(deliveries_by_value[history.sends.value[message.row]])
        due_s = (waited_until - history.time_of(message.last_seen)) / 1e9 - max(held["delays_s"][:deliveries])
        healthy_s = held["waited_s"].get(facts.group_of(int(facts.send_queue[message.row])), 0)
        overdue_s = min(due_s, healthy_s)
        stalled_s = excused_ns(facts, waited_until - round(max(0, overdue_s) * 1e9), waited_until) / 1e9
        if overdue_s - stalled_s >= OVERDUE_S:
            stuck.append(replace(message, cause=STUCK))
    return stuck
