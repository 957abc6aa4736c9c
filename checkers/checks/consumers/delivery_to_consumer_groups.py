"""The check "delivery": after the drain, had every consumer group handled every message that was promised?

A message counts as handled when a handler of the group has ended with success, or when it is in the group's retry or
dead-letter topic. Messages that are gone from the log itself are findings of C1 and not counted here. Several
deliveries of one message are legal and counted.
"""

from __future__ import annotations

from typing import Any, Final

import numpy as np

from checkers.check_names import CheckCode
from checkers.checks.consumers.redeliveries import count_redeliveries
from checkers.checks.consumers.unhandled_messages import (
    NEVER_HANDLED,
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
from checkers.drain_rules import DrainRule
from checkers.facts.bound_queues import delivering_queues
from checkers.facts.deployments import deployments
from checkers.facts.drain import Step, split_queue
from checkers.facts.facts import Facts
from checkers.facts.group_deliveries import RECEIVERS, deliveries_to, occurrences, reads_of
from checkers.facts.message_order import passed_by_consumers
from checkers.facts.subscriptions import subscribed_sends
from checkers.facts.text import names_text
from checkers.history.columns import HANDLE, POLL, Int, Mask
from checkers.verdict import Findings, Record, Severity

NAME: Final = CheckCode.DELIVERY
TITLE: Final = "consumers get every promised message"


def check_delivery(facts: Facts) -> Record:
    """Check that each consumer group handled every acknowledged message that it subscribes to, and no other one."""
    findings = Findings(NAME, TITLE)
    unhandled = _judge_groups(facts, findings)
    groups = list(unhandled)
    unhandled_count = sum(map(len, unhandled.values()))
    allowed_count = facts.history.meta.bounds.never_handled or 0
    severity = Severity.VIOLATION if unhandled_count > allowed_count else Severity.NOTE
    causes: list[dict[str, Any]] = []
    for group, messages in unhandled.items():
        report_unhandled(facts, findings, group, messages, severity)
        causes += cause_rows(group, messages)
    report_misrouted(facts, findings)
    findings.counts["groups"] = len(groups)
    if groups:
        findings.counts[NEVER_HANDLED] = unhandled_count
        findings.details[NEVER_HANDLED] = causes
    elif facts.history.meta.bounds.redelivered is None:
        findings.judged_nothing = "the run had no consumer group"
    _judge_redeliveries(facts, groups, findings)
    return findings.record()


def _judge_redeliveries(facts: Facts, groups: list[str], findings: Findings) -> None:
    """Count the redeliveries to the groups, and to consumers that call `receive`. A bound on redeliveries makes the
    check undecided in a run that has neither."""
    if facts.history.lab("receive"):
        groups = [*groups, RECEIVERS]
    if groups:
        count_redeliveries(facts, groups, findings)
    elif facts.history.meta.bounds.redelivered is not None:
        findings.doubt("the plan has the bound redelivered, and the run had no consumer group")


def never_handled(facts: Facts) -> dict[str, list[Unhandled]]:
    """Return for each consumer group the messages that it is proven never to have handled."""
    return _judge_groups(facts, Findings(NAME, TITLE))


def _judge_groups(facts: Facts, findings: Findings) -> dict[str, list[Unhandled]]:
    """Judge every consumer group of the run, and return the messages that each is proven never to have handled."""
    finals = _final_states(facts)
    observed_groups = sorted({*finals, *_groups_with_handlers(facts)})
    groups = dict.fromkeys([*facts.history.meta.consumer_groups, *observed_groups])
    return {group: _judge_group(facts, group, finals.get(group), findings) for group in groups}


def _final_states(facts: Facts) -> dict[str, dict[str, Any]]:
    """Return the last state that the lab recorded of each consumer group."""
    final_states: dict[str, dict[str, Any]] = {}
    for event in facts.history.lab("group-final"):
        if isinstance(event.value, dict) and event.value.get("group"):
            final_states[str(event.value["group"])] = event.value
    return final_states


def _groups_with_handlers(facts: Facts) -> list[str]:
    """Return the groups whose handlers took messages, whether the run names them or not."""
    reads = facts.history.reads
    names = facts.history.groups
    return [names[number] for number in np.unique(reads.group[reads.kind == HANDLE]).tolist() if number >= 0]


def _listed(final: dict[str, Any] | None, key: str) -> list[Any]:
    """Return the items under a key of a group's final state, or none if they were not recorded."""
    if final is None:
        return []
    return list(final.get(key) or ())


def _retried_or_dead(final_state: dict[str, Any] | None) -> list[Any]:
    """Return the values that a group's retry and dead-letter topics held in the end."""
    return _listed(final_state, "retry") + _listed(final_state, "dead")


def _handled_values_and_queues(
    facts: Facts, group: str, final_state: dict[str, Any] | None
) -> tuple[Mask, Mask, set[int]]:
    """Return a mask of the values that a group handled, one of those that it may have handled, and the queues it read.

    Without handlers, a poll counts as handling. So does a message's presence in the retry or dead-letter topic.
    """
    history = facts.history
    reads = history.reads
    of_group = reads_of(history, group)
    has_handlers = history.meta.handling_ns is not None or bool((of_group & (reads.kind == HANDLE)).any())
    kind = HANDLE if has_handlers else POLL
    handled = occurrences(history, group, kind).mask(history)
    perhaps_handled = unknown_outcomes(facts, group, kind)
    for name in _retried_or_dead(final_state):
        value = history.value_numbers.get(name)
        if value is not None and value >= 0:
            handled[value] = True
    return handled, perhaps_handled, set(np.unique(reads.queue[of_group]).tolist())


def _subscribed_queues(facts: Facts, used: set[int], final_state: dict[str, Any] | None) -> Mask:
    """Mark the queues that a group must read: all queues of the topics that it `used` or that its final state names."""
    names = facts.history.queues
    known_queues = [names[queue] for queue in used] + _listed(final_state, "lag")
    topics = {split_queue(str(name)).topic for name in known_queues}
    topics.update(map(str, _listed(final_state, "topics")))
    topics.discard("")
    is_original: Mask = ~facts.logs.holds_duplicates_by_queue
    if not topics or facts.history.meta.traits.routes is not None:  # recorded subscriptions decide for each send
        return is_original
    is_in_topics: Mask = np.array([split_queue(name).topic in topics for name in names], dtype=bool)
    return is_in_topics & is_original


def _judge_group(facts: Facts, group: str, final: dict[str, Any] | None, findings: Findings) -> list[Unhandled]:
    """Return the messages that a consumer group is proven never to have handled, and add its counts and all that is
    undecided to the findings. `final` is the group's state at the end of the run."""
    handled, perhaps_handled, read_queues = _handled_values_and_queues(facts, group, final)
    queues = _subscribed_queues(facts, read_queues, final)
    is_owed = _acknowledged_and_retained(facts, queues) & _sends_matching_subscription(facts, group)
    has_caught_up = _judge_catching_up(facts, findings, group, final, is_owed)
    waited_until = max((wait.time for wait in _waits_for(facts, group)), default=0)
    is_required = is_owed & ~_exempt_sends(facts, waited_until)

    unhandled = _certainly_unhandled(facts, findings, group, is_required, handled, perhaps_handled)
    _report_foreign_retries(facts, findings, group, final)
    proven, undecided = _proven_and_undecided(facts, group, unhandled, waited_until, has_caught_up=has_caught_up)
    report_unhandled(facts, findings, group, undecided, Severity.UNDECIDED)
    if has_caught_up and not all(is_overdue(facts, message, waited_until) for message in undecided):
        findings.doubt(f"group {group}: the run ended before the time for a redelivery (redelivery_s) had passed")

    for name, count in _group_counts(facts, group, final, is_required, handled).items():
        findings.counts[f"{group} {name}"] = count
    return proven


def _judge_catching_up(
    facts: Facts, findings: Findings, group: str, final_state: dict[str, Any] | None, is_owed: Mask
) -> bool:
    """Return whether a group is proven to have read its queues to the end. `is_owed` marks the sends that it must get.

    The check becomes undecided without that proof, or if the group's subscriptions match no message.
    """
    owed_queues = delivering_queues(facts.history, facts.send_queue, group)[is_owed]
    reason = _why_not_caught_up(facts, final_state, _waits_for(facts, group), owed_queues)
    if reason:
        findings.doubt(f"group {group}: {reason}")
    has_caught_up = not reason
    findings.coverage[group] = float(has_caught_up)
    has_subscriptions = facts.history.meta.traits.routes is not None
    if has_subscriptions and not is_owed.any():
        findings.doubt(f"group {group}: no acknowledged message matches its subscriptions")
    return has_caught_up


def _certainly_unhandled(
    facts: Facts, findings: Findings, group: str, is_required: Mask, handled: Mask, perhaps_handled: Mask
) -> Int:
    """Return the rows of the required sends that a group did not handle, and report how many more have an unknown
    outcome. `handled` and `perhaps_handled` are indexed by the number of a message's value."""
    value_of_send = facts.history.sends.value
    missing = np.flatnonzero(is_required & ~handled[value_of_send])
    has_unknown_outcome = perhaps_handled[value_of_send[missing]]
    unhandled: Int = missing[~has_unknown_outcome]
    _report_perhaps_handled(facts, findings, group, len(missing) - len(unhandled))
    return unhandled


def _exempt_sends(facts: Facts, waited_until: int) -> Mask:
    """Mark the sends that a group need not handle: end markers (sentinels) that came after the lab had stopped waiting
    for it, lost messages, and those that an operator's command excuses."""
    is_excused_by_command = facts.retention.by_commands.unowed[facts.history.sends.value]
    is_exempt: Mask = _late_sentinels(facts, waited_until) | _gone_from_log(facts) | is_excused_by_command
    return is_exempt


def _report_perhaps_handled(facts: Facts, findings: Findings, group: str, count: int) -> None:
    """Note `count` messages whose handling has no known outcome. If the plan sets a handling time, the work may have
    been broken off, so the check is undecided."""
    findings.more("perhaps-handled", Severity.NOTE, count)
    if count and facts.history.meta.handling_ns is not None:
        findings.doubt(f"group {group}: a handling has no outcome, and its message did not come again")


def _report_foreign_retries(facts: Facts, findings: Findings, group: str, final: dict[str, Any] | None) -> None:
    """Make the check undecided if a group's retry or dead-letter topic holds messages that nobody sent."""
    if never_sent := _never_sent(facts, _retried_or_dead(final)):
        findings.doubt(
            f"group {group}: its retry or dead-letter topic holds {names_text(never_sent)}, which nobody sent"
        )


def _sends_matching_subscription(facts: Facts, group: str) -> Mask:
    """Mark the sends that match a group's subscription.

    If a deployment changed the filter, the first filter still applies to the messages that the group had read past well
    before the run's first step.
    """
    history = facts.history
    owed = subscribed_sends(history, group)
    routes = history.meta.traits.routes
    if routes is None or routes.bound or not deployments(facts.windows):
        return owed
    for row in _passed_before_first_step(facts, group, ~owed).tolist():
        topic = split_queue(facts.queue_name(int(facts.send_queue[row])))[0]
        owed[row] = routes.is_for(group, topic, str(history.values[history.sends.value[row]]))
    return owed


def _passed_before_first_step(facts: Facts, group: str, is_candidate: Mask) -> Int:
    """Return the rows of the acknowledged sends, among the candidates, that a group never received although it had
    read past them well before the run's first fault or deployment."""
    history = facts.history
    is_received = deliveries_to(history, group).mask(history)[history.sends.value]
    has_queue = facts.send_queue >= 0
    unreceived: Int = np.flatnonzero(is_candidate & ~is_received & facts.is_acknowledged_by_send & has_queue)
    margin_ns = max(1.0, history.meta.claims.redelivery_s or 0) * 1e9
    read_past_at = passed_by_consumers(history, facts.send_queue, unreceived, group)
    first_step_ns = facts.windows[0].inject_begin
    return unreceived[read_past_at < first_step_ns - margin_ns]


def _acknowledged_and_retained(facts: Facts, is_queue_subscribed: Mask) -> Mask:
    """Mark the acknowledged sends to subscribed queues, except those that retention deleted while the group lagged."""
    offset_of_send = facts.history.sends.offset
    queue_of_send = facts.send_queue  # -1 if unknown, as for offsets
    first_retained_offset = facts.begins()  # by queue
    marked: Mask = facts.is_acknowledged_by_send & (queue_of_send >= 0)
    marked[marked] = is_queue_subscribed[queue_of_send[marked]]
    with_offset = np.flatnonzero(marked & (offset_of_send >= 0))
    marked[with_offset] = offset_of_send[with_offset] >= first_retained_offset[queue_of_send[with_offset]]
    return marked


def _waits_for(facts: Facts, group: str) -> list[Step]:
    """Return the steps at the end of the run in which the lab waited until this consumer group had caught up. The
    scope of such a step is the whole run, the group, or a queue."""
    whole_run = ("*", "")
    waits = (step for step in facts.drain.steps.values() if step.rule == DrainRule.CONSUMED)
    return [step for step in waits if step.scope in (*whole_run, group) or step.scope in facts.history.queues]


def _why_not_caught_up(facts: Facts, final_state: dict[str, Any] | None, waits: list[Step], owed_queues: Int) -> str:
    """Return why it is not proven that a group read to the end of each of the `owed_queues`; "" if it is."""
    if is_broken(facts.history):
        return "the history is broken, and may lack what the group handled"
    if final_state is None:
        return "nothing was recorded of it after the drain"
    lag: dict[str, Any] = final_state.get("lag") or {}
    if lagging := [name for name, count in lag.items() if not isinstance(count, int) or count != 0]:
        return f"it still lags, or is beyond the end, in {names_text(lagging)}"
    if final_state.get("ok") is not True:
        return "the lab could not read its final state"
    queues = {facts.queue_name(queue) for queue in np.unique(owed_queues).tolist()}
    if without_lag := queues - set(lag):
        return f"nobody knows how far it has read {names_text(sorted(without_lag))}"
    if not waits or not all(step.ok for step in waits):
        return "it was not waited for until it had caught up (D9)"
    return ""


def _late_sentinels(facts: Facts, finished: int) -> Mask:
    """Mark the sentinels (messages that mark the end of a queue) whose sends had no answer yet at the time `finished`,
    when the lab stopped waiting for a group."""
    sends = facts.history.sends
    is_answered = (sends.returned >= 0) & (facts.history.events.time[sends.returned] <= finished)
    late: Mask = sends.is_end_marker & ~is_answered
    return late


def _gone_from_log(facts: Facts) -> Mask:
    """Mark the sends that no group could handle: those that are lost, and those that may be lost and were never
    read."""
    lost = facts.lost
    sends = facts.history.sends
    gone = np.zeros(len(sends), dtype=bool)
    gone[lost.never_read_sends] = True
    gone[lost.read_then_lost_sends] = True
    was_read = facts.logs.was_read_by_value[sends.value[lost.undecided]]
    gone[lost.undecided] = ~was_read
    return gone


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
    """Divide the sends that a group did not handle into those that it will never get, and those that may still come.

    A send that was answered after the end marker (sentinel) of its queue had been sent is undecided: it may have been
    stored when the group had already caught up.
    """
    after_sentinel = _answered_after_sentinel(facts)
    proven: list[Unhandled] = []
    undecided: list[Unhandled] = []
    for message in with_causes(facts, group, unhandled_sends):
        is_proven = has_caught_up and not after_sentinel[message.row] and is_overdue(facts, message, waited_until)
        (proven if is_proven else undecided).append(message)
    return proven, undecided


def _answered_after_sentinel(facts: Facts) -> Mask:
    """Mark the ordinary sends that were answered after the end marker (sentinel) of their queue had been sent."""
    sends = facts.history.sends
    sentinel_event_by_queue = facts.drain.end_marker_event_by_queue  # -1 for a queue without one
    sentinel_event = np.where(facts.send_queue >= 0, sentinel_event_by_queue[facts.send_queue], -1)
    is_ordinary: Mask = sends.is_from_workload
    return is_ordinary & (sentinel_event >= 0) & (sends.returned > sentinel_event)


def _group_counts(
    facts: Facts, group: str, final_state: dict[str, Any] | None, required: Mask, handled: Mask
) -> dict[str, int]:
    """Return the counts of a group for the record. `required` marks sends, and `handled` marks values."""
    required_and_handled = required & handled[facts.history.sends.value]
    repetitions = occurrences(facts.history, group, HANDLE).repetitions()
    return {
        "required": int(np.count_nonzero(required)),
        "handled": int(np.count_nonzero(required_and_handled)),
        "retry": len(_listed(final_state, "retry")),
        "dead": len(_listed(final_state, "dead")),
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
        "skipped": "The group caught up, and the message was neither handled nor is it a retry or dead letter. "
        "It may have expired by a limit of the topic; the finding then names that limit.",
        "unfinished": "A consumer had received the message and was killed before it had handled it; the message "
        "was never redelivered. Up to the bound `never_handled`, this and `skipped` are notes.",
        MISROUTED: "A group got a message of a topic that it does not subscribe to, or one that its filter rejects.",
        "redelivered-exceeded": "More messages were redelivered than the bound `redelivered` allows.",
        "perhaps-handled": "Note: a handler got the message and did not report the outcome. The run is unknown if "
        "the plan sets `load.handling`.",
    },
)
